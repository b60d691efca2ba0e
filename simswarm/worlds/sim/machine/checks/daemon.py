"""List the checks that an engine makes before a task's container runs, in their order.

    VERIFY ── look up the image ── CREATE ── the container exists ── START ── it runs
    └───────────── the task is rejected ──┘                          └── the task fails

Only what every Linux machine refuses is listed. Whatever depends on the image (users, files), on
the kernel's version or on a server elsewhere (NFS, logs) is taken to succeed.

Source: moby daemon/create.go, container.go, daemon_unix.go, volumes.go, start.go; runc
libcontainer/configs/validate. `tests/data/container-checks` has the answers of real engines.
Not here: the manager's checks (`controlapi/validation.py`), the agent's (`agent/container.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from simswarm.swarm.base.engine import ContainerConfig, Failed
from simswarm.worlds.sim.machine.checks import logs, mounts, networks, process
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import Refusal

Check = Callable[[ContainerConfig, Machine], Iterator[Refusal]]

VERIFY: Sequence[Check] = (
    mounts.volumes_with_driver,
    process.working_directory,
    process.stop_signal,
    process.environment,
    mounts.mount_settings,
    networks.extra_hosts,
    networks.port_numbers,
    process.capabilities,
    process.isolation,
    process.limits,
    process.oom_score,
)
CREATE: Sequence[Check] = (
    process.command,
    logs.log_options,
    process.credential_spec,
    mounts.mount_points,
    networks.host_network_at_creation,
)
START: Sequence[Check] = (
    networks.nameservers,
    mounts.file_owners,
    mounts.volume_devices,
    process.user_numbers,
    logs.log_driver_start,
    process.ulimit_names,
    process.sysctls,
    mounts.mount_targets,
    mounts.hidden_proc,
    process.kernel_limits,
    networks.interface_sysctls,
    networks.host_network_at_start,
)


def refusals(
    checks: Sequence[Check], config: ContainerConfig, machine: Machine
) -> Iterator[Refusal]:
    """Yield what these checks refuse of a container. The engine reports only the first."""
    if machine.node.os == "linux":
        for check in checks:
            yield from check(config, machine)


def failure(checks: Sequence[Check], config: ContainerConfig, machine: Machine) -> Failed | None:
    """Return the outcome of creating a container that these checks refuse; None if they don't."""
    refusal = next(refusals(checks, config, machine), None)
    return None if refusal is None else Failed(refusal.text(machine.engine))
