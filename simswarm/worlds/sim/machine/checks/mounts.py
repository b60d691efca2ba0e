"""Check a container's mounts, its volumes of the `local` driver, and its secrets and configs.

A volume that exists keeps the options that it was created with, so those of a later mount aren't
looked at. In paths, `ID` stands for the id of a container, layer or secret, and `N` for a
file descriptor.

Source: moby volume/mounts/linux_parser.go, volume/local, daemon/volumes.go, volumes_linux.go,
container_operations_unix.go (setupSecretDir); runc libcontainer/rootfs_linux.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from posixpath import normpath
from typing import NamedTuple

from simswarm.swarm.base.engine import ContainerConfig, ContainerMount
from simswarm.swarm.base.values import label, select_by_prefix
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import (
    CANNOT_START,
    DATA_ROOT,
    NEW_RUNTIME,
    Refusal,
    build_init_error,
    build_runc_error,
    refuse,
)
from simswarm.worlds.sim.machine.checks.syntax import (
    NOT_A_SIZE,
    NOT_AN_INTEGER,
    is_integer,
    is_valid_size_string,
)

_INVALID = 'invalid mount config for type "{}": '
NO_SOURCE_TEXT = "bind source path does not exist"
_NO_SOURCE = NO_SOURCE_TEXT + ": {}"
_KEY = "volumes"
_NAME = "[a-zA-Z0-9][a-zA-Z0-9_.-]"
_OPTION = "driver_opts."
_REQUIRED_OPTIONS = {"device": ("type",), "type": ("device",), "o": ("device", "type"), "size": ()}
"""The options of the `local` volume driver, each with the other options that it requires."""
_REPLACEABLE_IN_PROC = re.compile(
    r"/proc/(cpuinfo|diskstats|loadavg|meminfo|net/dev|slabinfo|stat|swaps|uptime"
    r"|sys/crypto/fips_enabled|sys/kernel/ns_last_pid)"
)
_ROOTFS = f"{DATA_ROOT}/overlay2/ID/merged"
_SECRET_FILE = f"{DATA_ROOT}/containers/ID/mounts/secrets/ID"
_FILE_OR_DIRECTORY_HINT = (
    ": Are you trying to mount a directory onto a file (or vice-versa)? "
    "Check if the specified host path exists and is the expected type"
)


class _MountError(NamedTuple):
    """The old and the new wording of a runc mount error, which changed in `NEW_RUNTIME`.

    In both templates, `{0}` is the mount source and `{1}` is the mount target.
    """

    old: str
    new: str


_MOUNT_POINT = "create mountpoint for {1} mount: "
_WRONG_TYPE = _MountError(
    "mount {0}:{1} (via /proc/self/fd/N), flags: 0x5001: not a directory",
    "mount src={0}, dst={1}, dstFd=/proc/thread-self/fd/N, flags=MS_BIND|MS_REC: not a directory",
)
_BELOW_FILE = _MountError(
    f"open o_path procfd: open {_ROOTFS}{{1}}: not a directory",
    _MOUNT_POINT
    + "lookup mountpoint target: securejoin.OpenInRoot {1}: openat2 {1}: not a directory",
)
_AT_ROOT = _MountError(
    _WRONG_TYPE.old, f'{_MOUNT_POINT}mountpoint "{_ROOTFS}" is on the top of rootfs "{_ROOTFS}"'
)

MISSING_BIND_SOURCE = refuse(_KEY, _INVALID + _NO_SOURCE, "bind", "/missing")
"""The error message used when an image is configured to fail at container creation
(`CannotCreate`).
"""


def check_mount_settings(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a mount with invalid settings, or a bind mount whose source doesn't exist."""
    for mount in config.mounts:
        for text in _find_mount_setting_errors(mount, machine):
            yield refuse(_KEY, _INVALID + text, mount.kind, mount.source)


def _find_mount_setting_errors(mount: ContainerMount, machine: Machine) -> Iterator[str]:
    if _normalize_path(mount.target.replace("\\", "/")) == "/":
        yield "invalid specification: destination can't be '/'"
    match mount.kind:
        case "npipe":
            yield "mount type unknown"
        case "bind" if not machine.folders.has(mount.source):
            yield _NO_SOURCE
        case "volume":
            subpath = label(mount.options, "volume.subpath")
            if subpath and not mount.source:
                yield "must not set Subpath when using anonymous volumes"
            if subpath and normpath(subpath).split("/")[0] in ("", ".."):
                yield "subpath must be a relative path within the volume"
            if mount.read_only and not mount.source:
                yield "must not set ReadOnly mode when using anonymous volumes"


def check_mount_points(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse duplicate mount targets, and invalid propagation modes for Docker's data root."""
    targets = set()
    for mount in config.mounts:
        source = mount.source
        propagation = label(mount.options, "bind.propagation")
        overlaps_data_root = source.startswith(DATA_ROOT) or DATA_ROOT.startswith(source)
        if (
            mount.kind == "bind"
            and overlaps_data_root
            and propagation not in (None, "rslave", "rshared")
        ):
            text = (
                'invalid mount config: must use either propagation mode "rslave" or "rshared" when '
                'mount source is within the daemon root, daemon root: "{}", '
                'bind mount source: "{}", propagation: "{}"'
            )
            yield refuse(_KEY, text, DATA_ROOT, source, propagation)
        if _normalize_path(mount.target) in targets:
            yield refuse(_KEY, "Duplicate mount point: {}", mount.target)
        targets.add(_normalize_path(mount.target))
        if not _has_volume_driver_config(mount):
            yield from _check_new_volume(mount, machine)


# ── volumes of the local driver ──────────────────────────────────────────────────────────────


def check_volumes_with_driver(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse an invalid name or option of a volume that the agent creates before the container."""
    for mount in filter(_has_volume_driver_config, config.mounts):
        yield from _check_new_volume(mount, machine)


def check_volume_devices(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a volume whose `device` option is empty, or binds a directory that doesn't exist."""
    for mount in filter(_is_local_volume, config.mounts):
        options = machine.volumes.get(mount.source, _get_driver_options(mount))
        device = options.get("device")
        path = _get_volume_path(mount)
        is_bind = "bind" in options.get("o", "").split(",")
        text = "error while mounting volume '{0}': "
        if device == "" and (options.get("type") or options.get("o")):
            yield refuse(_KEY, text + "missing device in volume options", path)
        elif is_bind and device and device.startswith("/") and not machine.folders.has(device):
            text += "failed to mount local volume: mount {1}:{0}, flags: 0x1000: {2}"
            yield refuse(_KEY, text, path, device, "no such file or directory")


def create_volumes(config: ContainerConfig, machine: Machine) -> None:
    """Add the named volumes of a new container to its machine."""
    for mount in filter(_is_local_volume, config.mounts):
        if mount.source:
            machine.volumes.setdefault(mount.source, _get_driver_options(mount))


def _check_new_volume(mount: ContainerMount, machine: Machine) -> Iterator[Refusal]:
    if _is_local_volume(mount) and mount.source not in machine.volumes:
        name = mount.source or "ID"
        for reason in _find_volume_errors(name, _get_driver_options(mount), machine):
            yield refuse(_KEY, "create {}: {}", name, reason)
            return


def _find_volume_errors(name: str, options: dict[str, str], machine: Machine) -> Iterator[str]:
    if len(name) == 1:
        yield "volume name is too short, names should be at least two alphanumeric characters"
    if not re.fullmatch(f"{_NAME}+", name):
        yield (
            f'"{name}" includes invalid characters for a local volume name, only "{_NAME}" are '
            "allowed. If you intended to pass a host directory, use absolute path"
        )
    yield from (f'invalid option: "{key}"' for key in options if key not in _REQUIRED_OPTIONS)
    has_port = re.match(r"//[^/]*:\d+(/|$)", options.get("device", ""))
    if options.get("type") == "cifs" and has_port and machine.rules.cifs_port_is_refused:
        yield "port not allowed in CIFS device URL, include 'port' in 'o='"
    if not is_valid_size_string(options.get("size", "0")):
        yield NOT_A_SIZE.format(options["size"])
    needed = (other for key in options for other in _REQUIRED_OPTIONS.get(key, ()))
    yield from (f'missing required option: "{key}"' for key in needed if key not in options)


def _is_local_volume(mount: ContainerMount) -> bool:
    return mount.kind == "volume" and label(mount.options, "driver") in (None, "local")


def _has_volume_driver_config(mount: ContainerMount) -> bool:
    return any(key == "driver" or key.startswith(_OPTION) for key, _ in mount.options)


def _get_driver_options(mount: ContainerMount) -> dict[str, str]:
    return select_by_prefix(mount.options, _OPTION)


def _get_volume_path(mount: ContainerMount) -> str:
    return f"{DATA_ROOT}/volumes/{mount.source or 'ID'}/_data"


# ── secrets, configs, and the places of mounts ───────────────────────────────────────────────


def check_file_owners(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a secret or config whose owner or group isn't a number."""
    for file in config.files:
        for owner in (file.uid, file.gid):
            if not is_integer(owner):
                yield refuse("secrets", NOT_AN_INTEGER, owner)


def check_mount_targets(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a mount in `/proc`, and a secret or config at a path that must be a directory."""
    is_new = machine.has_engine_at_least(NEW_RUNTIME)
    for key, source, target, error in _find_invalid_targets(config, has_new_runtime=is_new):
        reason = (error.new if is_new else error.old).format(source, target)
        text = 'error mounting "{}" to rootfs at "{}": {}'
        refusal = build_init_error(key, text, source, target, reason)
        if reason.endswith("not a directory"):
            template = refusal.template + _FILE_OR_DIRECTORY_HINT
            refusal = refusal._replace(template=template, exit_code=CANNOT_START)
        yield refusal


def check_tmpfs_over_proc(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a tmpfs that hides files in `/proc` that runc needs.

    Before `NEW_RUNTIME`, runc doesn't validate the target of a tmpfs, and fails only when it can't
    open those files.
    """
    if machine.has_engine_at_least(NEW_RUNTIME):
        return
    targets = {_normalize_path(mount.target) for mount in config.mounts if mount.kind == "tmpfs"}
    missing = "open /proc/{}: no such file or directory"
    if config.networks[:1] != ("host",) and targets & {"/proc", "/proc/sys"}:
        refusal = build_init_error(_KEY, missing, "sys/net/ipv4/ip_unprivileged_port_start")
        yield refusal._replace(exit_code=CANNOT_START)
    elif "/proc" in targets:
        text = f"unable to start container process: error closing exec fds: {missing}"
        yield build_runc_error(_KEY, text, "self/fd")._replace(exit_code=CANNOT_START)


def _find_invalid_targets(
    config: ContainerConfig, *, has_new_runtime: bool
) -> Iterator[tuple[str, str, str, _MountError]]:
    """Yield the key, source, target and error of each mount that runc fails to create."""
    files = [_normalize_path(file.path) for file in config.files]
    for path in files:
        if path == "/" or _has_file_as_ancestor(path, files):
            yield "secrets", _SECRET_FILE, path, _AT_ROOT if path == "/" else _BELOW_FILE
    for mount in config.mounts:
        target = _normalize_path(mount.target)
        source = {"volume": _get_volume_path(mount), "tmpfs": "tmpfs"}.get(mount.kind, mount.source)
        is_volume = mount.kind == "volume" and not label(mount.options, "volume.subpath")
        if _has_file_as_ancestor(target, files):
            yield _KEY, source, target, _BELOW_FILE
        elif target in files and (is_volume or mount.kind == "tmpfs"):
            later = source if is_volume and has_new_runtime else _SECRET_FILE
            yield _KEY, later, target, _WRONG_TYPE
        elif mount.kind == "tmpfs" and not has_new_runtime:
            continue  # see `check_tmpfs_over_proc`
        elif _normalize_path(source).split("/")[1:2] == ["proc"]:
            continue
        elif target == "/proc":
            yield _KEY, source, target, _build_proc_mount_error("it is not of type proc")
        elif target.startswith("/proc/") and not _REPLACEABLE_IN_PROC.fullmatch(target):
            yield _KEY, source, target, _build_proc_mount_error("it is inside /proc")


def _build_proc_mount_error(reason: str) -> _MountError:
    text = f'"{_ROOTFS}{{1}}" cannot be mounted because {reason}'
    return _MountError(text, _MOUNT_POINT + "check proc-safety of {1} mount: " + text)


def _has_file_as_ancestor(path: str, files: list[str]) -> bool:
    return any(path.startswith(f"{file}/") for file in files)


def _normalize_path(path: str) -> str:
    return normpath(re.sub("^/+", "/", path))
