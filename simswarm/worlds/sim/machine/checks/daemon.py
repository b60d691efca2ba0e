"""Lists, in order, the validation checks that Docker Engine runs before starting a container.

    VERIFY ── look up the image ── CREATE ── the container exists ── START ── it runs
    └───────────── the task is rejected ──┘                          └── the task fails

Only settings that every Linux machine refuses are checked. Anything that depends on the image
(users, files), the kernel version or a remote server (NFS, logs) is assumed to succeed.

Source: moby daemon/create.go, container.go, daemon_unix.go, volumes.go, start.go; runc
libcontainer/configs/validate. `tests/data/container-checks` has the responses of real engines.
The manager's checks are in `controlapi/validation.py`, and the agent's in `agent/container.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from simswarm.swarm.base.engine import ContainerConfig, Failed
from simswarm.worlds.sim.machine.checks import logs, mounts, networks, process, space
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import Refusal

Check = Callable[[ContainerConfig, Machine], Iterator[Refusal]]

VERIFY: Sequence[Check] = (
    mounts.check_volumes_with_driver,
    process.check_working_directory,
    process.check_stop_signal,
    process.check_environment,
    mounts.check_mount_settings,
    networks.check_extra_hosts,
    networks.check_port_numbers,
    process.check_capabilities,
    process.check_isolation,
    process.check_resource_limits,
    process.check_oom_score,
)
CREATE: Sequence[Check] = (
    process.check_command,
    logs.check_log_options,
    space.check_space_to_create,
    process.check_credential_spec,
    mounts.check_mount_points,
    networks.check_host_network_at_creation,
)
START: Sequence[Check] = (
    space.check_space_to_start,
    networks.check_nameservers,
    networks.check_free_ports,
    mounts.check_file_owners,
    mounts.check_volume_devices,
    process.check_user_ids,
    logs.check_log_driver_start,
    process.check_ulimit_names,
    process.check_sysctls,
    mounts.check_mount_targets,
    mounts.check_tmpfs_over_proc,
    process.check_kernel_limits,
    networks.check_interface_sysctls,
    networks.check_host_network_at_start,
)


def find_refusals(
    checks: Sequence[Check], config: ContainerConfig, machine: Machine
) -> Iterator[Refusal]:
    """Yield every error that the checks find in a container. The engine reports only the first."""
    if machine.node.os == "linux":
        for check in checks:
            yield from check(config, machine)


def find_first_failure(
    checks: Sequence[Check], config: ContainerConfig, machine: Machine
) -> Failed | None:
    """Return the first error of the checks as a `Failed` outcome, or None if all checks pass."""
    refusal = next(find_refusals(checks, config, machine), None)
    return None if refusal is None else Failed(refusal.text(machine.engine))
