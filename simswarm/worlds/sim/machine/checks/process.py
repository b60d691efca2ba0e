"""Check the settings of a container's process: command, environment, privileges and limits.

Source: moby daemon/container.go, daemon_unix.go, oci/caps; moby/sys signal and user; runc
libcontainer/configs/validate, libcontainer/specconv; setrlimit(2), sethostname(2).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import (
    Refusal,
    build_init_error,
    build_runc_error,
    refuse,
)

MIN_MEMORY = 6 << 20
CPU = 10**9
# In microseconds.
CPU_PERIOD = 100_000
MIN_CPU_QUOTA = 1000
MAX_HOSTNAME = 64
MAX_OOM_SCORE = 1000
MAX_USER_ID = 2**31 - 1
MAX_OPEN_FILES = 2**31 - 64
"""The largest value of `fs.nr_open`."""

_SIGNAL = re.compile(
    r"[-+]?0*[1-9][0-9]*|(SIG)?(ABRT|ALRM|BUS|CHLD|CLD|CONT|FPE|HUP|ILL|INT|IO|IOT|KILL|PIPE|POLL"
    r"|PROF|PWR|QUIT|SEGV|STKFLT|STOP|SYS|TERM|TRAP|TSTP|TTIN|TTOU|URG|USR1|USR2|VTALRM|WINCH|XCPU"
    r"|XFSZ|RTMIN(\+([1-9]|1[0-5]))?|RTMAX(-([1-9]|1[0-4]))?)"
)
_CAPABILITY = re.compile(
    r"CAP_(AUDIT_(CONTROL|READ|WRITE)|BLOCK_SUSPEND|CHOWN|DAC_(OVERRIDE|READ_SEARCH)|FOWNER|FSETID"
    r"|IPC_(LOCK|OWNER)|KILL|LEASE|LINUX_IMMUTABLE|MAC_(ADMIN|OVERRIDE)|MKNOD"
    r"|NET_(ADMIN|BIND_SERVICE|BROADCAST|RAW)|SET(FCAP|GID|PCAP|UID)|SYSLOG|WAKE_ALARM"
    r"|SYS_(ADMIN|BOOT|CHROOT|MODULE|NICE|PACCT|PTRACE|RAWIO|RESOURCE|TIME|TTY_CONFIG))"
)
_NEW_CAPABILITIES = ("CAP_BPF", "CAP_CHECKPOINT_RESTORE", "CAP_PERFMON")
_ULIMITS = (
    "cpu", "fsize", "data", "stack", "core", "rss", "nproc", "nofile", "memlock", "as",
    "locks", "sigpending", "msgqueue", "nice", "rtprio", "rttime",
)  # fmt: skip
"""The ulimit names, ordered by their `RLIMIT_*` numbers."""
_NAMESPACED_SYSCTL = re.compile(
    r"net\..*|fs\.mqueue\..*"
    r"|kernel\.(domainname|msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced)"
)
_LIMITS = "deploy.resources.limits"
TOO_MANY_CPUS_TEXT = "CPUs available"
"""The end of the error, which is the same in all engine versions."""


def check_working_directory(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a working directory that is a relative path."""
    path = config.options.directory
    if path and not path.startswith("/"):
        text = "the working directory '{}' is invalid, it needs to be an absolute path"
        yield refuse("working_dir", text, path)


def check_stop_signal(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a stop signal that is an unknown name or 0. Any other number is accepted."""
    if config.stop_signal and not _SIGNAL.fullmatch(config.stop_signal.upper()):
        yield refuse("stop_signal", "Invalid signal: {}", config.stop_signal)


def check_environment(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse an environment variable without a name."""
    for entry in config.env:
        if entry[:1] in ("", "="):
            yield refuse("environment", "invalid environment variable: {}", entry)


def check_capabilities(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse unknown capability names in `cap_add` and `cap_drop`."""
    for key, field, names in (
        ("cap_add", "CapAdd", config.options.capabilities_add),
        ("cap_drop", "CapDrop", config.options.capabilities_drop),
    ):
        for name in map(str.upper, names):
            full = f"CAP_{name.removeprefix('CAP_')}"
            is_new = full in _NEW_CAPABILITIES and machine.rules.new_capabilities
            if not (name == "ALL" or is_new or _CAPABILITY.fullmatch(full)):
                yield refuse(key, 'invalid {}: unknown capability: "{}"', field, full)


def check_isolation(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse the kinds of isolation that only Windows has."""
    if (kind := config.options.isolation.lower()) in ("process", "hyperv"):
        yield refuse("isolation", "invalid isolation '{}' on linux", kind)


def check_resource_limits(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse too little memory, and more CPUs than the machine has.

    Reservations never reach the engine, so they may exceed the limits.
    """
    if 0 < config.memory_bytes < MIN_MEMORY:
        yield refuse(f"{_LIMITS}.memory", "Minimum memory limit allowed is 6MB")
    cpus = -(-machine.node.resources.nano_cpus // CPU)
    if 0 < cpus * CPU < config.nano_cpus:
        text = "Range of CPUs is from 0.01 to {0}.00, as there are only {0} " + TOO_MANY_CPUS_TEXT
        yield refuse(f"{_LIMITS}.cpus", text, cpus)


def check_oom_score(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse an `oom_score_adj` outside the kernel's range."""
    if abs(score := config.options.oom_score_adj) > MAX_OOM_SCORE:
        text = "Invalid value {}, range for oom score adj is [-1000, 1000]"
        yield refuse("oom_score_adj", text, score)


def check_command(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a container that has an empty entrypoint and no command.

    An empty entrypoint also discards the image's `CMD`, so there is nothing to run.
    """
    if config.command == ("",) and not config.args:
        yield refuse("entrypoint", "No command specified")


def check_credential_spec(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a credential spec, which only Windows supports."""
    if (spec := config.options.credential_spec) is not None:
        text = 'invalid --security-opt 2: "credentialspec={}://{}"'
        yield refuse("credential_spec", text, spec.source, spec.location)


def check_user_ids(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse ids of users and groups that are out of range."""
    for name in (*config.options.user.split(":")[:2], *config.options.groups):
        if re.fullmatch(r"[-+]?[0-9]{1,18}", name) and not 0 <= int(name) <= MAX_USER_ID:
            yield refuse("user", "uids and gids must be in range 0-{}", MAX_USER_ID)


def check_ulimit_names(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a ulimit whose name is unknown to the kernel."""
    for limit in config.options.ulimits:
        if limit.name.lower() not in _ULIMITS:
            yield build_runc_error("ulimits", "wrong rlimit value: RLIMIT_{}", limit.name.upper())


def check_sysctls(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a sysctl that would affect the host instead of only the container."""
    for raw_name, _value in config.options.sysctls:
        name = raw_name.replace("/", ".") if re.match(r"[^.]*/", raw_name) else raw_name
        if name.startswith("net.") and config.networks[:1] == ("host",):
            yield build_runc_error(
                "sysctls", 'sysctl "{}" not allowed in host network namespace', name
            )
        elif name == "kernel.hostname":
            text = 'sysctl "{}" is not allowed as it conflicts with the OCI "hostname" field'
            yield build_runc_error("sysctls", text, name)
        elif not _NAMESPACED_SYSCTL.fullmatch(name):
            yield build_runc_error(
                "sysctls", 'sysctl "{}" is not in a separate kernel namespace', name
            )


def check_kernel_limits(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a CPU quota, hostname or ulimit that dockerd accepts but the kernel does not."""
    quota = config.nano_cpus * CPU_PERIOD // CPU
    if 0 < quota < MIN_CPU_QUOTA:
        text = (
            'error setting cgroup config for procHooks process: failed to write "{}": '
            "write /sys/fs/cgroup/cpu/docker/ID/cpu.cfs_quota_us: invalid argument"
        )
        yield build_init_error(f"{_LIMITS}.cpus", text, quota)
    if len(config.hostname.encode(errors="replace")) > MAX_HOSTNAME:
        yield build_init_error("hostname", "sethostname: invalid argument")
    text = "error setting rlimits for ready process: error setting rlimit type {}: {}"
    for limit in config.options.ulimits:
        name = limit.name.lower()
        soft = limit.soft % 2**64
        hard = limit.hard % 2**64
        if name in _ULIMITS and soft > hard:
            yield build_init_error("ulimits", text, _ULIMITS.index(name), "invalid argument")
        elif name == "nofile" and hard > MAX_OPEN_FILES:
            yield build_init_error("ulimits", text, _ULIMITS.index(name), "operation not permitted")
