"""Two machines, each with its own `dockerd` and `sshd`, made of namespaces. Needs root.

    ssh (198.18.7.254) ── switch ─┬─ near (198.18.7.1)   its monotonic clock is 1,000 s ahead
                                  └─ far  (198.18.7.2)   3,000 s ahead

The Docker contexts `near` and `far` use SSH, and `far-jump` has `near` as its ProxyJump.
`near-socket` and `far-tls` lead to the same engines without passing the switch. An `ssh` on the
PATH runs the real one in the switch's namespace, with its own configuration. Nothing outside the
namespaces and one directory is changed, and a machine ends with its `dockerd`, or with the process
that started it.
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
PROGRAMS = ("dockerd", "ip", "iptables", "nft", "openssl", "ssh", "sshd", "unshare")
_UNSHARE = ("setpriv", "--pdeathsig=KILL", "unshare", "--net")
_BOOT = """
mount -t tmpfs tmpfs /run
if [ -d /etc/docker ]; then mount -t tmpfs tmpfs /etc/docker; fi
hostname "$0"
ip link set lo up
if [ -n "${LISTEN_FDS:-}" ]; then exec 3<&0 </dev/null; fi
mkdir /run/sshd
"$(command -v sshd)" -f "$PWD/sshd_config" -E "$PWD/$0/sshd.log" 3<&-
LISTEN_PID=$$ exec dockerd --exec-opt native.cgroupdriver=cgroupfs --log-level warn "$@"
"""
_SSHD_CONFIG = """
HostKey {folder}/key
AuthorizedKeysFile {folder}/key.pub
StrictModes no
UsePAM no
PermitUserRC no
SetEnv DOCKER_CONFIG=/run/docker-client
"""
_SSH_CONFIG = """
IdentityFile {folder}/key
IdentitiesOnly yes
UserKnownHostsFile {folder}/known_hosts
KexAlgorithms curve25519-sha256
Host behind-near
  HostName 198.18.7.2
  User root
  ProxyJump root@198.18.7.1
"""


@dataclass(frozen=True)
class Engine:
    """One machine."""

    name: str
    address: str
    folder: Path
    process: subprocess.Popen[bytes]
    switch: int
    """The ID of a process in the switch's namespace."""

    @property
    def url(self) -> str:
        return f"unix://{self.folder}/sock"

    @property
    def pid(self) -> int:
        """The process ID of `dockerd`."""
        return int(run("pgrep", "-P", str(self.process.pid)))

    def docker(self, *words: str) -> str:
        """Run a Docker command, even while the machine is unplugged."""
        return run("docker", "--host", self.url, *words)

    def shell(self, script: str) -> str:
        """Run a script in the machine's network."""
        return _run_in_network(self.process.pid, script)

    @contextlib.contextmanager
    def unplugged(self) -> Iterator[None]:
        """Silently drop all packets from and to the machine, including those of SSH."""
        _run_in_network(self.switch, f"ip link set {self.name} nomaster")
        try:
            yield
        finally:
            _run_in_network(self.switch, f"ip link set {self.name} master switch")

    @contextlib.contextmanager
    def dropping(self, match: str = "-p udp") -> Iterator[None]:
        """Drop the incoming packets that match these options of `iptables`."""
        rule = f"PREROUTING -t mangle -i eth0 {match} -j DROP"
        self.shell(f"iptables -I {rule}")
        try:
            yield
        finally:
            self.shell(f"iptables -D {rule}")


def run(*words: str) -> str:
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == 0, f"{words}: {done.stderr}"
    return done.stdout


def _run_in_network(pid: int, script: str) -> str:
    return run("nsenter", f"--net=/proc/{pid}/ns/net", "sh", "-ec", script)


def find_missing_requirement() -> str:
    """Return the reason why the machines can't be started here, or ""."""
    if os.geteuid():
        return "engines in namespaces need root"
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    return f"two machines need these programs: {', '.join(missing)}" if missing else ""


def get_environment(folder: Path) -> dict[str, str]:
    """Return the variables with which a client reaches the machines in `folder`."""
    return {"DOCKER_CONFIG": str(folder), "PATH": f"{folder}/bin:{os.environ['PATH']}"}


@contextlib.contextmanager
def two_machines(folder: Path, images: Sequence[str]) -> Iterator[tuple[Engine, Engine]]:
    """Start both machines with images of the local engine, and keep their files in `folder`."""
    with socket.create_server(("127.0.0.1", 0)) as listener, contextlib.ExitStack() as started:
        switch = started.enter_context(_switch())
        _configure_ssh(folder, switch)
        tls = _make_certificate(folder / "contexts/tls" / sha256(b"far-tls").hexdigest() / "docker")
        near = started.enter_context(_engine(folder, switch, "near", 1, 1000))
        run("sh", "-c", f"docker save {' '.join(images)} | docker --host {near.url} load")
        # Hard links to the images are much faster than loading them again.
        (folder / "far/data").mkdir(parents=True)
        for part in ("image", near.docker("info", "--format", "{{.Driver}}").strip()):
            run("cp", "-al", f"{near.folder}/data/{part}", f"{folder}/far/data")
        far = started.enter_context(_engine(folder, switch, "far", 2, 3000, listener, *tls))
        for engine in (near, far):
            write_context(folder, engine.name, f"ssh://root@{engine.address}")
        write_context(folder, "far-jump", "ssh://behind-near")
        write_context(folder, "near-socket", near.url)
        write_context(folder, "far-tls", "tcp://{}:{}".format(*listener.getsockname()))
        yield near, far


@contextlib.contextmanager
def _switch() -> Iterator[int]:
    """Create a namespace with a bridge, and yield the ID of the process that holds it."""
    script = (
        "ip link add switch address 02:00:00:00:07:fe type bridge; ip link set switch up\n"
        "ip address add 198.18.7.254/24 dev switch; echo ready; exec cat"
    )
    command = [*_UNSHARE, "sh", "-ec", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        yield process.pid


def _configure_ssh(folder: Path, switch: int) -> None:
    """Write one key for the client and both servers, their settings, and the `ssh` wrapper."""
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{folder}/key")
    (folder / "known_hosts").write_text("* " + (folder / "key.pub").read_text())
    (folder / "sshd_config").write_text(_SSHD_CONFIG.format(folder=folder))
    (folder / "ssh_config").write_text(_SSH_CONFIG.format(folder=folder))
    ssh = f"nsenter --net=/proc/{switch}/ns/net {shutil.which('ssh')} -F {folder}/ssh_config"
    (folder / "bin").mkdir()
    (folder / "bin/ssh").write_text(f'#!/bin/sh\nexec {ssh} "$@"\n')
    (folder / "bin/ssh").chmod(0o755)


@contextlib.contextmanager
def _engine(
    root: Path,
    switch: int,
    name: str,
    number: int,
    ahead: int,
    listener: socket.socket | None = None,
    *tls: str,
) -> Iterator[Engine]:
    folder = root / name
    folder.mkdir(exist_ok=True)
    command = [*_UNSHARE, "--mount", "--uts", "--pid", "--mount-proc", "--fork", "--kill-child"]
    command += ["--time", f"--monotonic={ahead}", "sh", "-ec", _BOOT, name]
    command += [f"--data-root={folder}/data", f"--host=unix://{folder}/sock", *tls]
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(
            [*command, "--host=unix:///run/docker.sock"],
            cwd=root,
            stdin=subprocess.DEVNULL if listener is None else listener.fileno(),
            stdout=log,
            stderr=log,
            env=os.environ | ({} if listener is None else {"LISTEN_FDS": "1"}),
        )
    engine = Engine(name, f"198.18.7.{number}", folder, process, switch)
    try:
        limit = time.monotonic() + START_SECONDS
        while subprocess.run(["docker", "-H", engine.url, "ps"], capture_output=True).returncode:
            assert process.poll() is None, (folder / "log").read_text()
            assert time.monotonic() < limit
            time.sleep(0.1)
        cable = f"{name} up master switch type veth peer name eth0 netns {process.pid}"
        _run_in_network(switch, f"ip link add {cable}")
        engine.shell(f"ip address add {engine.address}/24 dev eth0; ip link set eth0 up")
        with engine.dropping():  # Its table remains, and must not look like a run's leftover.
            pass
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
