"""The errors with which Docker Engine refuses a container, worded for each engine version.

The checks use the messages of Engine 20.10. `_REWORDED` lists the changes in later versions.

Source: moby at its tags; recorded on 20.10.24 (containerd 1.6, runc 1.1) and 28.5.2 (containerd
2.1, runc 1.3). The messages of containerd and runc follow the recorded engine of the same age.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.model.versions import Version, is_at_least

CANNOT_START = 127
ENGINE_FAILED = 128
"""Exit codes of a failed start: 127 if a file or directory is missing, otherwise 128."""
DATA_ROOT = "/var/lib/docker"
NEW_RUNTIME: Version = (28, 0)
"""The first engine version that uses the error messages of containerd 2.1 and runc 1.3."""

_RUNC = "failed to create shim task: OCI runtime create failed: runc create failed: "
_INIT = "unable to start container process: error during container init: "
_SHIM_CODE = "{shim}"
"""Marks the place where older versions of containerd add `: unknown`."""
_LOGGER = "failed to initialize logging driver"
_TASK = "failed to create task for container: "
_SHARING = "container sharing network namespace"
_CONNECTIVITY = "driver failed programming external connectivity"
_EXEC = "unable to start container process: exec: "

_REWORDED: tuple[tuple[Version, str, str], ...] = (
    ((23, 0), "Invalid signal", "invalid signal"),
    ((24, 0), _RUNC, _TASK + _RUNC),
    ((24, 0), _LOGGER, _TASK + _LOGGER),
    ((25, 0), "No command specified", "no command specified"),
    ((27, 5), "Range of CPUs", "range of CPUs"),
    (NEW_RUNTIME, _EXEC, f"{_INIT}exec: "),
    (NEW_RUNTIME, _SHIM_CODE, ""),
    ((28, 1), _CONNECTIVITY, f"failed to set up container networking: {_CONNECTIVITY}"),
    ((28, 1), _SHARING, f"failed to set up container networking: {_SHARING}"),
)
"""Changes of error messages, as (first engine version, old substring, new substring)."""


class Refusal(NamedTuple):
    """An error with which the engine refuses a container setting."""

    key: str
    """The setting's key in a stack file, with dots between levels."""
    template: str
    """The error message of Engine 20.10, with `{}` for each of `values`."""
    values: tuple[object, ...] = ()
    exit_code: int = ENGINE_FAILED
    """The container's exit code, if it was being started."""

    def text(self, engine: str) -> str:
        """Return the error message as worded by the given engine version."""
        template = self.template
        for since, before, after in _REWORDED:
            if is_at_least(engine, since):
                template = template.replace(before, after)
        return template.format(*self.values, shim=": unknown")


def refuse(key: str, template: str, *values: object) -> Refusal:
    """Build the error with which dockerd rejects the container setting `key`."""
    return Refusal(key, template, values)


def build_port_error(container: str, reason: str) -> Refusal:
    """Build the error that Docker reports when it can't publish a port of the named container."""
    return refuse("ports", _CONNECTIVITY + " on endpoint {}: {}", container, reason)


def build_allocated_port_error(container: str, port: int) -> Refusal:
    """Build the error that Docker reports when another container already publishes a port."""
    return build_port_error(container, f"Bind for 0.0.0.0:{port} failed: port is already allocated")


def build_logger_error(template: str, *values: object) -> Refusal:
    """Build the error that Docker reports when a log driver fails to initialize."""
    return Refusal("logging.options", f"{_LOGGER}: {template}", values)


def build_runc_error(key: str, template: str, *values: object) -> Refusal:
    """Build the error that runc reports for an invalid container configuration."""
    return Refusal(key, f"{_RUNC}{template}{_SHIM_CODE}", values)


def build_init_error(key: str, template: str, *values: object) -> Refusal:
    """Build the error that runc reports when a system call fails during container init."""
    return build_runc_error(key, _INIT + template, *values)


def build_exec_error(reason: str) -> Refusal:
    """Build the error that runc reports when it can't execute the container's program."""
    return build_runc_error("command", _EXEC + "{}", reason)._replace(exit_code=CANNOT_START)
