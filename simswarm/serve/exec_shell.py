"""Add the programs that people type into a container to the simulated shell.

Programs: `cd pwd export printenv id whoami nslookup`, `getent hosts`, `hostname -i`, and `ls`
without a path. Task containers don't interpret these programs in their own commands, because the
simulation must not depend on the state of a `Daemon`.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from simswarm.worlds.sim.machine.shell import (
    Output,
    Process,
    Shell,
    lines_to_output,
    strip_system_directory,
)

DNS_SERVER = "127.0.0.11"
"""The address of Docker's embedded DNS server in every container."""
_ROOT = ("", "0", "root", "0:0", "root:root")


@dataclass(eq=False, kw_only=True)
class ExecShell(Shell):
    """The shell of `docker exec` and `docker run`."""

    resolve: Callable[[str], Sequence[str]]
    """Return the IP addresses of a host name."""
    addresses: Sequence[str]
    """The container's own IP addresses."""
    user: str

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
                addresses = self.resolve(name)
                yield lines_to_output([f"{address:15} {name}" for address in addresses])
                return 0 if addresses else 2
            case ["nslookup", name, *server] if server in ([], [DNS_SERVER]) and name[:1] != "-":
                return (yield from self._run_nslookup(name))
            case _:
                return (yield from super().run_program(words))
        return 0

    def _run_nslookup(self, name: str) -> Process:
        addresses = self.resolve(name)
        # The server's `Address:` line is left out, so that scripts can count the answers.
        yield lines_to_output([f"Server:\t\t{DNS_SERVER}", ""])
        for address in addresses:
            yield lines_to_output([f"Name:\t{name}", f"Address: {address}"])
        if not addresses:
            yield Output(f"** server can't find {name}: NXDOMAIN\n".encode(), is_error=True)
        return 0 if addresses else 1
