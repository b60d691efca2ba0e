"""The reason why an engine refuses a container, in the words of the engine's version.

The checks write their texts as Engine 20.10 does. `_REWORDED` has the later changes.

Source: moby at its tags; recorded on 20.10.24 (containerd 1.6, runc 1.1) and 28.5.2 (containerd
2.1, runc 1.3). The texts of containerd and runc follow the recorded engine of the same age.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.model.versions import Version, is_at_least

CANNOT_START = 127
ENGINE_FAILED = 128
"""Exit codes of a container that couldn't start: a file or folder is missing; any other reason."""
DATA_ROOT = "/var/lib/docker"
NEW_RUNTIME: Version = (28, 0)
"""The first engine that gets the texts of containerd 2.1 and runc 1.3."""

_RUNC = "failed to create shim task: OCI runtime create failed: runc create failed: "
_INIT = "unable to start container process: error during container init: "
_SHIM_CODE = "{shim}"
"""Marks the place where older versions of containerd add `: unknown`."""
_LOGGER = "failed to initialize logging driver"
_TASK = "failed to create task for container: "
_SHARING = "container sharing network namespace"
_EXEC = "unable to start container process: exec: "

_REWORDED: tuple[tuple[Version, str, str], ...] = (
    ((23, 0), "Invalid signal", "invalid signal"),
    ((24, 0), _RUNC, _TASK + _RUNC),
    ((24, 0), _LOGGER, _TASK + _LOGGER),
    ((25, 0), "No command specified", "no command specified"),
    ((27, 5), "Range of CPUs", "range of CPUs"),
    (NEW_RUNTIME, _EXEC, f"{_INIT}exec: "),
    (NEW_RUNTIME, _SHIM_CODE, ""),
    ((28, 1), _SHARING, f"failed to set up container networking: {_SHARING}"),
)
"""From a version on, one part of a text is replaced by another."""


class Refusal(NamedTuple):
    """A setting that the engine refuses."""

    key: str
    """The setting's key in a stack file, with dots between levels."""
    template: str
    """The text of Engine 20.10, with `{}` for each of `values`."""
    values: tuple[object, ...] = ()
    exit_code: int = ENGINE_FAILED
    """The container's exit code, if it was being started."""

    def text(self, engine: str) -> str:
        """Return the error as this version of the engine writes it."""
        template = self.template
        for since, before, after in _REWORDED:
            if is_at_least(engine, since):
                template = template.replace(before, after)
        return template.format(*self.values, shim=": unknown")


def refuse(key: str, template: str, *values: object) -> Refusal:
    """Return an error of dockerd itself."""
    return Refusal(key, template, values)


def logger_error(template: str, *values: object) -> Refusal:
    """Return an error of a log driver that is being started."""
    return Refusal("logging.options", f"{_LOGGER}: {template}", values)


def runc_error(key: str, template: str, *values: object) -> Refusal:
    """Return an error that runc finds in a container's configuration."""
    return Refusal(key, f"{_RUNC}{template}{_SHIM_CODE}", values)


def init_error(key: str, template: str, *values: object) -> Refusal:
    """Return an error that the kernel gives runc while it sets up a container."""
    return runc_error(key, _INIT + template, *values)


def exec_error(reason: str) -> Refusal:
    """Return runc's error for a program that it can't run."""
    return runc_error("command", _EXEC + "{}", reason)._replace(exit_code=CANNOT_START)
