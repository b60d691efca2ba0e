"""Reach the Docker engine of an `ssh://` URL with the system's `ssh`, as the docker client does.

    Docker SDK ── socket pair ── ssh ── sshd ── docker system dial-stdio ── the engine's socket

Invariant: each connection has its own `ssh` process, which ends when the connection is closed.

Source: docker/cli cli/connhelper.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import signal
import socket
import subprocess
import tempfile
import weakref
from collections.abc import Callable, Sequence
from typing import IO, Any
from urllib.parse import unquote

from docker.transport import UnixHTTPAdapter
from urllib3.connection import HTTPConnection
from urllib3.connectionpool import HTTPConnectionPool

from simswarm.swarm.base.errors import Unavailable

# The docker client has no keepalive. Without one, a call that has no timeout, or an `ssh` that
# outlives a killed simswarm, could wait forever for an unplugged machine.
_OPTIONS = ("-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=10", "-T")
# `ssh` may paste the user and the host into a `ProxyCommand`, so they have no shell syntax.
_URL = re.compile(
    r"ssh://(?:(?P<user>\w[\w.@+-]*)@)?(?:(?P<name>\w[\w.+-]*)|\[(?P<ipv6>[\w:.%]+)\])"
    r"(?::(?P<port>[0-9]+))?(?P<path>/[^?#\0]*)?"
)
_ERROR_BYTES = 2000
"""The maximum length of the quoted end of ssh's error output, which may begin with a banner."""


def build_ssh_command(url: str) -> list[str]:
    """Return the command whose input and output are connected to the engine of an `ssh://` URL.

    Raises:
        Unavailable: The URL is invalid.
    """
    parts = _URL.fullmatch(unquote(url))
    if parts is None:  # The message doesn't quote the URL, which may contain a password.
        raise Unavailable(
            "invalid SSH address: write ssh://[USER@]HOST[:PORT][/SOCKET], without a password; "
            "other settings belong in ~/.ssh/config"
        )
    user = ["-l", parts["user"]] if parts["user"] else []
    port = ["-p", parts["port"]] if parts["port"] else []
    path = (parts["path"] or "").rstrip("/")
    engine = ["--host", shlex.quote(f"unix://{path}")] if path else []  # The remote shell reads it.
    remote = ["docker", *engine, "system", "dial-stdio"]
    return ["ssh", *_OPTIONS, *user, *port, "--", parts["name"] or parts["ipv6"], *remote]


class SshSocket(socket.socket):
    """A socket that is connected to the input and output of an `ssh` process."""

    def __init__(self, command: Sequence[str]) -> None:
        """Start the process.

        Raises:
            Unavailable: `ssh` can't be started.
        """
        ours, theirs = socket.socketpair()
        with ours, theirs, contextlib.ExitStack() as resources:
            # Unlike a pipe, a file never makes `ssh` wait for a reader.
            self._errors = resources.enter_context(tempfile.TemporaryFile())
            try:
                # In its own session, `ssh` survives Ctrl-C, so the cleanup can still use it.
                process = subprocess.Popen(
                    command,
                    stdin=theirs.fileno(),
                    stdout=theirs.fileno(),
                    stderr=self._errors,
                    start_new_session=True,
                )
            except OSError as error:
                raise Unavailable(
                    f"can't run ssh: {error.strerror}. An ssh:// engine needs an OpenSSH client "
                    f"on the PATH, such as Debian's package openssh-client"
                ) from None
            resources.pop_all()
            self.end_process = weakref.finalize(self, _end_process, process, self._errors)
            """Ends `ssh`. It also runs when Python exits, and does nothing the second time."""
            super().__init__(fileno=ours.detach())

    def read_errors(self) -> str:
        """Return the end of the error output of `ssh` and the remote command, as one line."""
        with contextlib.suppress(ValueError):  # The process was ended, and the file is closed.
            file = self._errors.fileno()
            start = max(0, os.fstat(file).st_size - _ERROR_BYTES)
            return " ".join(os.pread(file, _ERROR_BYTES, start).decode(errors="replace").split())
        return ""

    def close(self) -> None:
        super().close()
        if self.fileno() < 0:  # Otherwise a response is still being read, and calls this again.
            self.end_process()


def _end_process(process: subprocess.Popen[bytes], errors: IO[bytes]) -> None:
    # The process group includes the `ssh` of a ProxyJump. macOS refuses a group of zombies.
    with errors, contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class _Connection(HTTPConnection):
    def __init__(self, *, dial: Callable[[], SshSocket], **settings: Any) -> None:
        super().__init__(**settings)
        self._dial = dial

    def connect(self) -> None:
        self.sock = self._dial()
        self.sock.settimeout(self.timeout if isinstance(self.timeout, int | float) else None)

    def getresponse(self) -> Any:
        # A second reference to the socket keeps its errors readable when a failure closes it.
        ssh: Any = self.sock
        with ssh.makefile("rb"):
            try:
                return super().getresponse()
            except ConnectionError as error:
                raise Unavailable(f"ssh failed: {ssh.read_errors() or error}") from None


class _Pool(HTTPConnectionPool):
    ConnectionCls = _Connection


class SshAdapter(UnixHTTPAdapter):  # type: ignore[misc]  # The SDK has no types.
    """The Docker SDK's transport for an `ssh://` URL. Requests raise `Unavailable` if ssh fails."""

    def __init__(self, url: str) -> None:
        """Create the transport, without connecting.

        Raises:
            Unavailable: The URL is invalid.
        """
        super().__init__("")
        self._command = build_ssh_command(url)
        self._sockets: list[SshSocket] = []
        # The SDK keeps a pool for each path, which would mean a new login for most requests.
        self._pool = _Pool("docker", maxsize=self.max_pool_size, dial=self._dial)

    def _dial(self) -> SshSocket:
        self._sockets.append(ssh := SshSocket(self._command))
        return ssh

    def get_connection(self, url: str, proxies: object = None) -> HTTPConnectionPool:
        """Return the pool of connections, which all requests share."""
        return self._pool

    def close(self) -> None:
        """End all `ssh` processes, including those that other threads are waiting for."""
        self._pool.close()
        for ssh in self._sockets:
            ssh.end_process()
