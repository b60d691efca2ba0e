"""Predicts from a container's command and image whether it starts a server, and how it ends.

    sleep 1000, sh, ping db         no server
    sh -c 'sleep 10; ./server'      a server, 10 s later than usual
    nginx, not configured           a server on port 80 only
    any other program               a server on every port

The simulated engine, the stubs of live runs and the checks of a scenario all use this forecast.
"""

from __future__ import annotations

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.machine.images import DEFAULT_SIGTERM, ImageBehaviour, Sigterm
from simswarm.worlds.sim.machine.known_images import find_known_image
from simswarm.worlds.sim.machine.shell import (
    FOREVER,
    Output,
    Shell,
    UnknownCommand,
    is_bare_shell,
    strip_system_directory,
)

MAX_STEPS = 100
"""The number of sleeps and outputs after which a script counts as an endless loop."""
_PROGRAMS_WITHOUT_PORTS = ("cat", "ping", "sleep", "tail", "top")
_SIGNAL_NAMES = {"1": "HUP", "2": "INT", "3": "QUIT", "9": "KILL", "15": "TERM"}


class Forecast(Value, frozen=True):
    """The expected life of a container that nothing disturbs."""

    server_start: Duration | None
    """The time from the container's start until `listen` begins to count; None without a server."""
    ports: tuple[int, ...]
    """The only ports on which the server listens; empty if it may listen on any."""
    exit_code: int | None
    """The code with which the container exits by itself, or None if it keeps running."""
    sleep_time: Duration
    """The time that the command sleeps before it ends, or starts an unknown program."""
    is_interpreted: bool
    """True if the simulated shell understands the whole command."""
    sigterm: Sigterm
    """The reaction to the stop signal."""

    @property
    def is_server(self) -> bool:
        """True if the container accepts connections after it has started up."""
        return self.server_start is not None

    def listens_on(self, port: int) -> bool:
        """Return True if the server, once it listens, accepts connections on a TCP port."""
        return not self.ports or port in self.ports


def forecast_container(config: ContainerConfig, behaviour: ImageBehaviour) -> Forecast:
    """Predict the life of a container with this configuration and image."""
    config = behaviour.complete(config)
    words = config.command + config.args
    elapsed = 0
    exit = behaviour.exit
    exit_code = None
    is_interpreted = not behaviour.is_observed
    shell = Shell.of(config.task, config)
    process = shell.run(words)
    try:
        for _ in range(MAX_STEPS if is_interpreted else 0):
            if not isinstance(step := next(process), Output):
                elapsed += step
    except StopIteration as end:
        exit_code = end.value if elapsed < FOREVER else None
    except UnknownCommand:
        is_interpreted = False
    if not is_interpreted:
        exit = exit or behaviour.get_default_exit(config)
    if exit_code is None and exit is not None:
        exit_code = exit.code

    is_simple = is_interpreted or _opens_no_port(words)
    server_start: Duration | None = elapsed
    if behaviour.listen is None:
        server_start = None
    elif behaviour.is_server or behaviour.is_observed:
        server_start = 0
    elif is_simple:
        server_start = None  # None of the programs that the shell interprets is a server.

    is_ignored = is_simple and server_start is None and not _gets_stop_signal(config, shell)
    return Forecast(
        server_start=server_start,
        ports=_find_own_ports(config),
        exit_code=exit_code,
        sleep_time=elapsed,
        is_interpreted=is_interpreted,
        sigterm=behaviour.sigterm or ("ignore" if is_ignored else DEFAULT_SIGTERM),
    )


def _gets_stop_signal(config: ContainerConfig, shell: Shell) -> bool:
    """Return True if the stop signal reaches a simple command, which `shell` has interpreted.

    The kernel delivers to PID 1 only SIGKILL, and the signals for which it has a handler. With
    `init`, the command isn't PID 1. Of the simple programs, only `top` has a handler.
    """
    program = strip_system_directory(config.command + config.args)[:1]
    if config.options.init or program == ["top"]:
        return True
    delivered = {"KILL", *map(_normalize_signal, shell.trapped)}
    return _normalize_signal(config.stop_signal or "TERM") in delivered


def _normalize_signal(signal: str) -> str:
    """Return a signal's name without its prefix: `TERM` for `SIGTERM` and for `15`."""
    return _SIGNAL_NAMES.get(signal, signal.upper().removeprefix("SIG"))


def _opens_no_port(words: tuple[str, ...]) -> bool:
    program = strip_system_directory(words[:1])
    return is_bare_shell(words) or any(name in _PROGRAMS_WITHOUT_PORTS for name in program)


def _find_own_ports(config: ContainerConfig) -> tuple[int, ...]:
    """Return the ports of a well-known image, unless the container's settings could change them."""
    is_configured = config.command or config.args or config.env or config.files or config.mounts
    return () if is_configured else find_known_image(config.image).ports
