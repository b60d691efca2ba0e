"""Make the stand-in image from the host's own busybox and Python, as an archive for `docker load`.

    first layer     the runtime; the Dockerfile builds it by running this module
    second layer    one script under the name of each entrypoint and health check

The script is the stand-in (`live/stand_in/`) if it is the container's first process. Otherwise it
is a health check, which asks the stand-in.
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
from simswarm.worlds.live.stand_in.role import PROBE_FILE

RUNTIME = Path("/opt/simswarm/stand-in.tar")
HOME = "/.stand-in"
BUSYBOX = f"{HOME}/bin/busybox"
ENTRYPOINT = f"{HOME}/run"
FOLDER = "/dev/shm"
"""The stand-in's files. Any user can write here, also in a container that is read-only."""
LABEL = "simswarm.stand-in"
CHECK_TEST = ("CMD", ENTRYPOINT)
CHECK_INTERVAL = 101 * MILLISECOND
"""Of the image's own health check. No service has this value, so it shows whose interval holds."""

Variant = Literal["plain", "checked", "cannot-create", "cannot-start"]

_PACKAGE = "simswarm.worlds.live.stand_in"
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
"""For `CMD-SHELL`, and for the first line of a script that a service mounts."""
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


def variant_name(programs: Sequence[str], variant: Variant) -> str:
    """Return the name that `image_archive` gives to a variant."""
    return f"simswarm-stand-in:{variant}-{_digest(repr(list(programs)).encode())[:12]}"


def image_archive(runtime: bytes, program_lists: Sequence[Sequence[str]]) -> bytes:
    """Return an archive with all variants of the stand-in, for each list of paths of programs."""
    files, manifest = {}, []
    runtime_digest = _digest(runtime)
    for programs in program_lists:
        layers = {runtime_digest: runtime}
        if programs:
            scripts = _archive(dict.fromkeys(programs, _SCRIPT))
            layers[_digest(scripts)] = scripts
        files.update(layers)
        for variant in get_args(Variant):
            digests = list(layers) if variant in ("plain", "checked") else []
            config = json.dumps(_config(variant, digests)).encode()
            files[f"{_digest(config)}.json"] = config
            tags = [variant_name(programs, variant)]
            manifest.append(
                {"Config": f"{_digest(config)}.json", "RepoTags": tags, "Layers": digests}
            )
    return _archive({**files, "manifest.json": json.dumps(manifest).encode()})


def _config(variant: Variant, layers: Sequence[str]) -> dict[str, object]:
    settings: dict[str, object] = {"Entrypoint": [ENTRYPOINT], "Labels": {LABEL: variant}}
    if variant == "checked":
        check = {"Test": CHECK_TEST, "Interval": CHECK_INTERVAL, "Timeout": 24 * HOUR}
        settings["Healthcheck"] = check
    if variant == "cannot-create":
        settings["Volumes"] = {"/.dockerenv": {}}  # The engine mounts no volume over a file.
    return {
        "architecture": _ARCHITECTURES.get(platform.machine(), platform.machine()),
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in layers]},
    }


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _archive(files: Mapping[str, bytes]) -> bytes:
    """Pack files with their folders; everybody may read and run them."""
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
    return packed.getvalue()


# ── the runtime ──────────────────────────────────────────────────────────────────────────────


def _runtime_files() -> Iterator[tuple[str, bytes]]:
    python = Path(sys.executable).resolve()
    library = f"{HOME}/lib/python{sys.version_info.major}.{sys.version_info.minor}"
    binaries = [str(python)]
    for text in _output(*python_command("-S", "-c", _LIST_MODULES)).splitlines():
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
    for path in sorted(set(re.findall(r"(/\S+) \(0x", _output("ldd", *binaries)))):
        yield path, Path(path).read_bytes()
    yield f"{HOME}/bin/python", python.read_bytes()
    yield BUSYBOX, Path("/bin/busybox").read_bytes()
    yield "/etc/nsswitch.conf", b"hosts: files dns\n"
    yield from ((path, _SCRIPT) for path in (ENTRYPOINT, *_SHELLS))


def _output(*words: str) -> str:
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    write_file(RUNTIME, _archive(dict(_runtime_files())))
