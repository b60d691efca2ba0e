"""Add the programs that people type into a container to the simulated shell.

Programs: `cd pwd export printenv id whoami nslookup`, `getent hosts`, `hostname -i`, and `ls`
without a path. Task containers don't interpret these programs in their own commands, because the
simulation must not depend on the state of a `Daemon`.
"""

from __future__ import annotations

import posixpath
import re
import stat
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Protocol

from simswarm.worlds.sim.machine.shell import (
    Output,
    Process,
    Shell,
    UnknownCommand,
    lines_to_output,
    strip_system_directory,
)

DNS_SERVER = "127.0.0.11"
"""The address of Docker's embedded DNS server in every container."""
_ROOT = ("", "0", "root", "0:0", "root:root")
_IPV4_ADDRESS = re.compile(r"\d+(\.\d+){3}")


class Resolver(Protocol):
    """A container's DNS server. It raises `UnknownCommand` if an answer isn't simulated."""

    def resolve(self, name: str) -> list[str]:
        """Return the IP addresses of a host name."""

    def reverse(self, address: str) -> list[str]:
        """Return the host names of an IP address."""


@dataclass
class DelegatedCall:
    """A program that the shell's driver runs, because it has to wait for the simulation."""

    program: str
    arguments: Sequence[str]
    status: int = 0
    """The exit status, which the driver sets before it resumes the shell."""


@dataclass(eq=False, kw_only=True)
class ExecShell(Shell):
    """The shell of `docker exec` and `docker run`."""

    resolver: Resolver
    addresses: Sequence[str]
    """The container's own IP addresses."""
    user: str
    delegated_programs: Collection[str] = ()
    """The names of the programs that the driver can run."""
    pending: DelegatedCall | None = None
    """The call that the driver must run now. The last `Output` tells where its stdout goes."""

    def resolve(self, host: str) -> list[str]:
        """Return the IP addresses of a host from /etc/hosts, or else from DNS."""
        if _IPV4_ADDRESS.fullmatch(host):
            return [host]
        return [address for address, _ in self._read_hosts_file(host) or self._query_dns(host)]

    def run_line(self, line: str) -> Process:
        """Run a line of an interactive shell. Variables and the directory persist between lines."""
        self._commands = 0
        return self.run(["sh", "-c", line])

    def run_program(self, words: Sequence[str]) -> Process:
        match strip_system_directory(words):
            case ["cd", *paths] if len(paths) <= 1:
                # The image's directories are unknown, so any directory is assumed to exist.
                path = posixpath.join(self.directory, paths[0] if paths else "/root")
                self.directory = posixpath.normpath(path)
            case ["pwd"]:
                yield lines_to_output([self.directory])
            case ["ls", *options] if all(option.startswith("-") for option in options):
                return (yield from super().run_program(["ls", *options, self.directory]))
            case ["cat", *paths] if not all(map(self._may_read, paths)):
                for path in paths:
                    if self._may_read(path):
                        yield from super().run_program(["cat", path])
                    else:
                        yield Output(f"cat: {path}: Permission denied\n".encode(), is_error=True)
                return 1
            case ["export", *entries] if entries:
                assignments = (entry.partition("=") for entry in entries)
                self.variables.update((name, value) for name, sign, value in assignments if sign)
            case ["printenv"]:
                return (yield from super().run_program(["env"]))
            case ["printenv", *names]:
                values = [self.variables[name] for name in names if name in self.variables]
                yield lines_to_output(values)
                return int(len(values) < len(names))
            case ["id"] if self.user in _ROOT:
                yield lines_to_output(["uid=0(root) gid=0(root) groups=0(root)"])
            case ["whoami"]:
                yield lines_to_output(["root" if self.user in _ROOT else self.user.split(":")[0]])
            case ["hostname", "-i" | "-I"]:
                yield lines_to_output([" ".join(self.addresses)])
            case ["getent", "hosts", name]:
                hosts = self._read_hosts_file(name) or self._query_dns(name)
                yield lines_to_output([f"{address:15} {host}" for address, host in hosts])
                return 0 if hosts else 2
            case ["nslookup", name, *server] if server in ([], [DNS_SERVER]) and name[:1] != "-":
                return (yield from self._run_nslookup(name))
            case [program, *arguments] if program in self.delegated_programs:
                call = self.pending = DelegatedCall(program, arguments)
                yield Output(b"")
                return call.status
            case _:
                return (yield from super().run_program(words))
        return 0

    def _may_read(self, path: str) -> bool:
        """Return False if the mode of a secret or config denies the user access.

        Raises:
            UnknownCommand: The answer depends on the users and groups of the image.
        """
        file = self.files.get(posixpath.normpath(posixpath.join(self.directory, path)))
        user, _, group = self.user.partition(":")
        if file is None or user in _ROOT:
            return True
        if user == file.uid:
            return bool(file.mode & stat.S_IRUSR)
        if not group.isdecimal():
            permissions = [stat.S_IRGRP, stat.S_IROTH]
        else:
            permissions = [stat.S_IRGRP if group == file.gid else stat.S_IROTH]
        if not user.isdecimal() and file.uid != "0":
            permissions.append(stat.S_IRUSR)
        is_granted = [bool(file.mode & permission) for permission in permissions]
        if any(is_granted) and not all(is_granted):
            raise UnknownCommand(f"cat {path} as a user whose numeric UID:GID isn't given")
        return all(is_granted)

    def _read_hosts_file(self, query: str) -> list[tuple[str, str]]:
        """Return the pairs (address, name) that /etc/hosts has for a name or an address."""
        lines = self.files["/etc/hosts"].data.decode(errors="replace").splitlines()
        rows = (line.split() for line in lines)
        return [(row[0], row[1]) for row in rows if len(row) > 1 and query in row]

    def _query_dns(self, query: str) -> list[tuple[str, str]]:
        """Return the pairs (address, name) that the DNS server has for a name or an address."""
        if _IPV4_ADDRESS.fullmatch(query):
            return [(query, name) for name in self.resolver.reverse(query)]
        return [(address, query) for address in self.resolver.resolve(query)]

    def _run_nslookup(self, query: str) -> Process:
        entries = self._query_dns(query)
        # The server's `Address:` line is left out, so that scripts can count the answers.
        yield lines_to_output([f"Server:\t\t{DNS_SERVER}", ""])
        for address, name in entries:
            if address == query:
                reverse_name = ".".join(reversed(address.split("."))) + ".in-addr.arpa"
                yield lines_to_output([f"{reverse_name}\tname = {name}."])
            else:
                yield lines_to_output([f"Name:\t{name}", f"Address: {address}"])
        if not entries:
            yield Output(f"** server can't find {query}: NXDOMAIN\n".encode(), is_error=True)
        return 0 if entries else 1
