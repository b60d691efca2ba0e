"""Build the stub image from the host's busybox and Python, as an archive for `docker load`.

    first layer     the runtime; the Dockerfile builds it by running this module
    second layer    the same script, at the path of each entrypoint and health check

As the container's main process, the script runs the stub (`live/stub/`). Otherwise it acts as a
health check, which queries the stub.
"""

from __future__ import annotations

import hashlib
import io
import json
import platform
import py_compile
import re
import subprocess
import sys
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from importlib.util import cache_from_source
from pathlib import Path, PurePosixPath
from typing import Literal, get_args

from simswarm.files.userfiles import write_file
from simswarm.interpreter import python_command
from simswarm.swarm.base.time import HOUR, MILLISECOND
from simswarm.worlds.live.stub.role import PROBE_FILE

RUNTIME = Path("/opt/simswarm/stub.tar")
HOME = "/.stub"
BUSYBOX = f"{HOME}/bin/busybox"
ENTRYPOINT = f"{HOME}/run"
FOLDER = "/dev/shm"
"""The directory for the stub's files. Any user can write to it, even in a read-only container."""
LABEL = "simswarm.stub"
CHECK_TEST = ("CMD", ENTRYPOINT)
CHECK_INTERVAL = 101 * MILLISECOND
"""The interval of the stub image's built-in health check.

The value is deliberately unusual, to distinguish it from an interval that a service sets.
"""

Variant = Literal["plain", "checked", "cannot-create", "cannot-start"]

_PACKAGE = "simswarm.worlds.live.stub"
_SCRIPT = f"""#!{BUSYBOX} sh
if [ $$ = 1 ] || [ $PPID = 1 ]; then
  exec {HOME}/bin/python -IS -X utf8 -m {_PACKAGE} {FOLDER} 0.0.0.0
fi
if [ -t 0 ]; then exec {BUSYBOX} sh; fi
until [ -s {FOLDER}/{PROBE_FILE} ]; do {BUSYBOX} sleep 0.05; done
read -r port <{FOLDER}/{PROBE_FILE}
[ "$({BUSYBOX} nc 127.0.0.1 "$port" </dev/null)" = healthy ]
""".encode()
_SHELLS = ("/bin/sh", "/bin/bash", "/usr/bin/env")
"""Interpreter paths, needed by `CMD-SHELL` checks and by the shebangs of mounted scripts."""
_LIST_MODULES = f"""
import sys
sys.modules["ssl"] = None
import {_PACKAGE}.__main__, {_PACKAGE}.process
import encodings.idna, encodings.latin_1, encodings.ascii, runpy
for name, module in list(sys.modules.items()):
    if getattr(module, "__file__", None) and module.__spec__.name == name:
        print(name, module.__file__)
"""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def format_variant_name(programs: Sequence[str], variant: Variant) -> str:
    """Return the image name of a stub image variant that contains the given programs."""
    return f"simswarm-stub:{variant}-{_sha256_hex(repr(list(programs)).encode())[:12]}"


def build_image_archive(runtime: bytes, program_lists: Sequence[Sequence[str]]) -> bytes:
    """Return an archive with every variant of the stub image, for each list of program paths."""
    files = {}
    manifest = []
    runtime_digest = _sha256_hex(runtime)
    for programs in program_lists:
        layers = {runtime_digest: runtime}
        if programs:
            scripts = _build_tar_archive(dict.fromkeys(programs, _SCRIPT))
            layers[_sha256_hex(scripts)] = scripts
        files.update(layers)
        for variant in get_args(Variant):
            digests = list(layers) if variant in ("plain", "checked") else []
            config = json.dumps(_build_image_config(variant, digests)).encode()
            files[f"{_sha256_hex(config)}.json"] = config
            tags = [format_variant_name(programs, variant)]
            manifest.append(
                {"Config": f"{_sha256_hex(config)}.json", "RepoTags": tags, "Layers": digests}
            )
    return _build_tar_archive({**files, "manifest.json": json.dumps(manifest).encode()})


def _build_image_config(variant: Variant, layers: Sequence[str]) -> dict[str, object]:
    settings: dict[str, object] = {"Entrypoint": [ENTRYPOINT], "Labels": {LABEL: variant}}
    if variant == "checked":
        check = {"Test": CHECK_TEST, "Interval": CHECK_INTERVAL, "Timeout": 24 * HOUR}
        settings["Healthcheck"] = check
    if variant == "cannot-create":
        settings["Volumes"] = {"/.dockerenv": {}}  # Mounting a volume over a file fails.
    return {
        "architecture": _ARCHITECTURES.get(platform.machine(), platform.machine()),
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in layers]},
    }


def _sha256_hex(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _build_tar_archive(files: Mapping[str, bytes]) -> bytes:
    """Return a tar archive of the files and their parent directories, all with mode 0755."""
    paths = {PurePosixPath(name.lstrip("/")): content for name, content in files.items()}
    folders = {folder for path in paths for folder in path.parents[:-1]}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path in sorted({*folders, *paths}):
            entry = tarfile.TarInfo(str(path))
            entry.mode = 0o755
            if path in folders:
                entry.type = tarfile.DIRTYPE
                archive.addfile(entry)
            else:
                entry.size = len(paths[path])
                archive.addfile(entry, io.BytesIO(paths[path]))
        end = packed.tell() + 2 * tarfile.BLOCKSIZE
    # dockerd doesn't read the padding after the two blocks that end an archive. A socket that is
    # closed with unread data resets its peer, which can then lose the response.
    return packed.getvalue()[:end]


# ── the runtime ──────────────────────────────────────────────────────────────────────────────


def _collect_runtime_files() -> Iterator[tuple[str, bytes]]:
    python = Path(sys.executable).resolve()
    library = f"{HOME}/lib/python{sys.version_info.major}.{sys.version_info.minor}"
    binaries = [str(python)]
    for text in _capture_stdout(*python_command("-S", "-c", _LIST_MODULES)).splitlines():
        name, source = text.split()
        if source.endswith(".so"):
            binaries.append(source)
            yield f"{library}/lib-dynload/{Path(source).name}", Path(source).read_bytes()
            continue
        place = name.replace(".", "/") + ("/__init__" if source.endswith("__init__.py") else "")
        compiled = Path(cache_from_source(source))
        if not compiled.exists():
            py_compile.compile(source, doraise=True)
        yield f"{library}/{place}.pyc", compiled.read_bytes()
    for path in sorted(set(re.findall(r"(/\S+) \(0x", _capture_stdout("ldd", *binaries)))):
        yield path, Path(path).read_bytes()
    yield f"{HOME}/bin/python", python.read_bytes()
    yield BUSYBOX, Path("/bin/busybox").read_bytes()
    yield "/etc/nsswitch.conf", b"hosts: files dns\n"
    yield from ((path, _SCRIPT) for path in (ENTRYPOINT, *_SHELLS))


def _capture_stdout(*words: str) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    write_file(RUNTIME, _build_tar_archive(dict(_collect_runtime_files())))
