"""Two Docker engines that stand for two machines, with a Docker context for each. Needs root.

    near   198.18.7.1   reached by a Unix socket      its monotonic clock is 1,000 s ahead
    far    198.18.7.2   reached by TCP with TLS       3,000 s ahead

Each has its own network, mounts and processes, and a veth pair connects them. This machine's own
network isn't changed, and everything ends with an engine's first process.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

START_SECONDS = 120
_BOOT = """
mount -t tmpfs tmpfs /run
if [ -d /etc/docker ]; then mount -t tmpfs tmpfs /etc/docker; fi
hostname "$0"
ip link set lo up
if [ -n "${LISTEN_FDS:-}" ]; then exec 3<&0 </dev/null; fi
LISTEN_PID=$$ exec dockerd --exec-opt native.cgroupdriver=cgroupfs --log-level warn "$@"
"""


@dataclass(frozen=True)
class Engine:
    name: str
    address: str
    folder: Path
    process: subprocess.Popen[bytes]

    @property
    def url(self) -> str:
        return f"unix://{self.folder}/sock"

    @property
    def pid(self) -> int:
        return int(run("pgrep", "-P", str(self.process.pid)))

    def docker(self, *words: str) -> str:
        return run("docker", "--host", self.url, *words)

    def shell(self, script: str) -> str:
        """Run a script in the machine's network."""
        return run("nsenter", f"--net=/proc/{self.process.pid}/ns/net", "sh", "-ec", script)


def run(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == 0, f"{words}: {done.stderr}"
    return done.stdout


@contextlib.contextmanager
def two_machines(folder: Path, images: Sequence[str]) -> Iterator[tuple[Engine, Engine]]:
    """Start both with images of the local engine; `folder` is their `DOCKER_CONFIG`."""
    with socket.create_server(("127.0.0.1", 0)) as listener, contextlib.ExitStack() as engines:
        url = "tcp://{}:{}".format(*listener.getsockname())
        tls = _make_certificate(folder / "contexts/tls" / sha256(b"far").hexdigest() / "docker")
        near = engines.enter_context(_engine(folder, "near", 1, 1000))
        far = engines.enter_context(_engine(folder, "far", 2, 3000, listener, *tls))
        write_context(folder, "near", near.url)
        write_context(folder, "far", url)
        near.shell(f"ip link add eth0 type veth peer name eth0 netns {far.process.pid}")
        for engine in (near, far):
            engine.shell(f"ip address add {engine.address}/24 dev eth0; ip link set eth0 up")
            run("sh", "-c", f"docker save {' '.join(images)} | docker --host {engine.url} load")
        yield near, far


@contextlib.contextmanager
def _engine(
    root: Path, name: str, number: int, ahead: int, listener: socket.socket | None = None, *tls: str
) -> Iterator[Engine]:
    folder = root / name
    folder.mkdir()
    command = ["unshare", "--net", "--mount", "--uts", "--pid", "--mount-proc", "--fork"]
    command += ["--kill-child", "--time", f"--monotonic={ahead}", "sh", "-ec", _BOOT, name]
    command += [f"--data-root={folder}/data", f"--host=unix://{folder}/sock", *tls]
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL if listener is None else listener.fileno(),
            stdout=log,
            stderr=log,
            env=os.environ | ({} if listener is None else {"LISTEN_FDS": "1"}),
        )
    engine = Engine(name, f"198.18.7.{number}", folder, process)
    try:
        limit = time.monotonic() + START_SECONDS
        while subprocess.run(["docker", "-H", engine.url, "ps"], capture_output=True).returncode:
            assert process.poll() is None, (folder / "log").read_text()
            assert time.monotonic() < limit
            time.sleep(0.2)
        yield engine
    finally:
        if process.poll() is None:
            os.kill(engine.pid, signal.SIGTERM)
        process.wait()
        shutil.rmtree(folder)


def _make_certificate(folder: Path) -> list[str]:
    """Make one certificate for the CA, the engine and the client; return the engine's options."""
    folder.mkdir(parents=True)
    key, certificate = folder / "key.pem", folder / "cert.pem"
    run(
        *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=far"),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(key), "-out", str(certificate)),
    )
    shutil.copy(certificate, folder / "ca.pem")
    files = [f"--tlscacert={certificate}", f"--tlscert={certificate}", f"--tlskey={key}"]
    return ["--host=fd://", "--tlsverify", *files]


def write_context(config: Path, name: str, url: str) -> None:
    folder = config / "contexts/meta" / sha256(name.encode()).hexdigest()
    folder.mkdir(parents=True)
    description = {"Name": name, "Metadata": {}, "Endpoints": {"docker": {"Host": url}}}
    (folder / "meta.json").write_text(json.dumps(description))
