"""Checks whether the new settings of a well-known server still make it load and keep its data."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.analysis.audit.checks.data_risks import Caveat, DataRisk, Doubt, Loss
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.swarm.model.image_names import repository

_STARTS_EMPTY = "starts without its data"
_IN_MEMORY = re.compile(
    r"(?<!\S)(-dev|--storageEngine[= ](inMemory|ephemeralForTest)|--object-store[= ]memory"
    r"|(--store|-s)[= ]type=mem\S*|INFLUXDB3_OBJECT_STORE=memory|REGISTRY_STORAGE=inmemory)(?!\S)"
)
"""The settings with which Vault, Consul, MongoDB, InfluxDB, CockroachDB or a registry use no disk.
"""
_NOT_CRASH_SAFE = re.compile(
    r"\b(fsync|full_page_writes)=(off|false|0)\b|--(nojournal|skip-innodb[-_]doublewrite)\b"
)
_SELECTS_DATA = re.compile(
    r"(?<!\S)(REDIS_AOF_ENABLED|REGISTRY_STORAGE|RABBITMQ_NODENAME|(?:KAFKA_(?:KRAFT_)?)?CLUSTER_ID"
    r"|KAFKA_(?:CFG_)?(?:BROKER|NODE)_ID|--storageEngine|--replSet)[= ](\S+)"
)
"""The settings that must match the files of a server, or that select which files it reads."""
_COMPUTED_PERSISTENCE = re.compile(r"""--(appendonly|save)\s+["']?(\$|unset-)""")
"""A flag of Redis whose value comes from a shell, or from a variable that is not set."""
_REPLICA = re.compile(r"--(replicaof|slaveof)\b|REDIS_REPLICATION_MODE=(slave|replica)")
_EVICTION = re.compile(r"--maxmemory-policy\s+allkeys")
_JETSTREAM = re.compile(r"(?<!\S)--?(js|jetstream)(?!\S)")
_FIRST_START_VARIABLE = re.compile(r"(ROOT_)?(DB|DATABASE|USER|USERNAME|PASSWORD)")
"""The variables, without the image's prefix, that only set up an empty data directory."""
_RETENTION = re.compile(r"--storage\.tsdb\.retention(?:\.time)?[= ](\d+)([hdwy])(?!\S)")
_HOURS = {"h": 1, "d": 24, "w": 7 * 24, "y": 365 * 24}
_DEFAULT_RETENTION = 15 * _HOURS["d"]


def check_persistence(change: Change) -> Iterator[DataRisk]:
    """Yield the changes to a server's settings that make it ignore, or stop keeping, its data."""
    before, after = change.before.storage, change.after.storage
    are_servers = before.data.runs_server and after.data.runs_server
    if not (are_servers and before.has_data_mount and change.kept_directories):
        return
    yield from _check_database_choice(change)
    if not after.is_store:
        return
    old, new = _join_settings(change.before), _join_settings(change.after)
    if _IN_MEMORY.search(old):
        return
    if switch := _IN_MEMORY.search(new):
        yield _report_no_persistence(f"with {switch[0]}, it keeps its data only in memory")
        return
    if {"redis-server", "keydb-server"} & set(after.data.image.server):
        yield from _check_redis(change)
        yield from _check_redis_deletions(change.after.name, old, new)
    is_nats = "nats-server" in after.data.image.server
    if is_nats and _JETSTREAM.search(old) and not _JETSTREAM.search(new):
        yield Doubt("its command no longer enables JetStream, which stores its streams")
    if "prometheus" in after.data.image.server:
        yield from _check_prometheus(change)
    if "postgres" in after.data.image.server:
        yield from _check_collation(change)
    if (switch := _NOT_CRASH_SAFE.search(new)) and switch[0] not in old:
        cause = f"with {switch[0]}, it doesn't write its files safely"
        yield Loss("can lose its data in a node failure", cause, "command", "remove that setting")
    yield from _check_selecting_settings(old, new)
    yield from _check_first_start_variables(change)


def _join_command(profile: Profile) -> str:
    container = profile.spec.task.container
    return " ".join(word or '""' for word in (*container.command, *container.args))


def _join_settings(profile: Profile) -> str:
    return " ".join((_join_command(profile), *profile.spec.task.container.env))


def _report_no_persistence(cause: str) -> Loss:
    advice = "keep persistence on, or accept the finding if the data is disposable"
    return Loss("loses its data with every new task", cause, "command", advice)


def _check_database_choice(change: Change) -> Iterator[DataRisk]:
    """Yield a doubt if a program switches between its embedded database and a server."""
    if (pattern := change.after.storage.data.image.external_database) is None:
        return
    was_external, is_external = (
        any(re.match(pattern, variable) for variable in profile.spec.task.container.env)
        for profile in (change.before, change.after)
    )
    if was_external != is_external:
        target = "an external" if is_external else "its embedded"
        yield Doubt(f"it switches to {target} database, and doesn't copy its data there")


def _check_selecting_settings(old: str, new: str) -> Iterator[DataRisk]:
    defaults = {
        "REDIS_AOF_ENABLED": "yes",
        "REGISTRY_STORAGE": "filesystem",
        "--storageEngine": "wiredTiger",
    }
    before, after = (defaults | dict(_SELECTS_DATA.findall(text)) for text in (old, new))
    # A standalone MongoDB server keeps its data when it gets its first replica set.
    before.setdefault("--replSet", after.get("--replSet", ""))
    after.setdefault("--replSet", before["--replSet"])
    for name in before | after:
        if before.get(name) != after.get(name):
            yield Doubt(f"{name} changes, so the server may ignore or refuse its files")


def _check_first_start_variables(change: Change) -> Iterator[DataRisk]:
    if (prefix := change.after.storage.data.image.variable_prefix) is None:
        return
    old, new = (
        dict(variable.partition("=")[::2] for variable in profile.spec.task.container.env)
        for profile in (change.before, change.after)
    )
    if names := [
        name
        for name, value in new.items()
        if name.startswith(prefix) and _FIRST_START_VARIABLE.fullmatch(name.removeprefix(prefix))
        if old.get(name, value) != value
    ]:
        yield Caveat(
            f"you also apply the new {' and '.join(names)} inside {change.after.name}, whose image "
            "uses such variables only on an empty data directory"
        )


def _check_collation(change: Change) -> Iterator[DataRisk]:
    was_alpine, is_alpine = (
        "alpine" in profile.spec.task.container.image for profile in (change.before, change.after)
    )
    images = change.before.spec.task.container.image, change.after.spec.task.container.image
    if was_alpine != is_alpine and repository(images[0]) == repository(images[1]):
        yield Doubt(
            "Alpine and Debian sort text differently, so queries can miss rows until a REINDEX"
        )


def _check_prometheus(change: Change) -> Iterator[DataRisk]:
    old, new = _join_command(change.before), _join_command(change.after)
    if _parse_retention(new) < _parse_retention(old):
        yield Caveat(f"{change.after.name} may delete the samples beyond its shorter retention")
    # Known directories are compared elsewhere, but a relative path or a script's is unknown.
    are_paths_known = any(directory.is_exact for directory in change.kept_directories)
    had_path, has_path = (not text or "storage.tsdb.path" in text for text in (old, new))
    has_script = any(
        profile.spec.task.container.command for profile in (change.before, change.after)
    )
    if had_path != has_path and (has_script or not are_paths_known):
        yield Doubt("only one version sets --storage.tsdb.path, as the image's own command does")


def _parse_retention(settings: str) -> int:
    """Return the number of hours for which Prometheus keeps its samples."""
    match = _RETENTION.search(settings)
    return int(match[1]) * _HOURS[match[2]] if match else _DEFAULT_RETENTION


# ── Redis ────────────────────────────────────────────────────────────────────────────────────


class _RedisFiles(NamedTuple):
    """The files that a Redis server writes, according to its flags."""

    has_log: bool
    """True if it writes an append-only file. It then loads that file, and never the snapshot."""
    has_snapshots: bool
    log_name: str
    snapshot_name: str

    @property
    def loaded_name(self) -> str:
        """The name of the file that the server loads when it starts."""
        return self.log_name if self.has_log else self.snapshot_name


def _parse_redis_files(profile: Profile) -> _RedisFiles:
    text = _join_settings(profile)
    flags = {
        name: value.strip("\\\"'")
        for name, value in re.findall(r"--(\w+)(?:\s+(?!--)(\S+))?", text)
    }
    return _RedisFiles(
        has_log=flags.get("appendonly", "no").lower() == "yes",
        has_snapshots=flags.get("save") != "",
        log_name=flags.get("appenddirname", "appendonlydir")
        + f"/{flags.get('appendfilename', 'appendonly.aof')}",
        snapshot_name=flags.get("dbfilename", "dump.rdb"),
    )


def _check_redis_deletions(name: str, old: str, new: str) -> Iterator[DataRisk]:
    if _REPLICA.search(new) and not _REPLICA.search(old):
        yield Doubt("it becomes a replica, and replaces its data with that of the primary")
    if _EVICTION.search(new) and not _EVICTION.search(old):
        yield Caveat(f"{name} may evict any key when it reaches its memory limit")


def _check_redis(change: Change) -> Iterator[DataRisk]:
    old, new = _parse_redis_files(change.before), _parse_redis_files(change.after)
    name, profiles = change.after.name, (change.before, change.after)
    had_file, has_file = (".conf" in _join_command(profile) for profile in profiles)
    has_start_script = "run.sh" in change.after.storage.data.image.server
    is_computed = any(_COMPUTED_PERSISTENCE.search(_join_command(profile)) for profile in profiles)
    if had_file or has_file or has_start_script or is_computed:
        if old != new or had_file != has_file:
            yield Doubt("its persistence may change, but the audit can't read all its settings")
    elif not (old.has_log or old.has_snapshots):
        return
    elif not (new.has_log or new.has_snapshots):
        yield _report_no_persistence("its command turns persistence off, despite its volume")
    elif new.has_log and not old.has_log:
        yield Loss(
            _STARTS_EMPTY,
            "with --appendonly yes, it loads only the append-only file, which doesn't exist yet",
            "command",
            "run CONFIG SET appendonly yes before the deploy, and wait for the rewrite to finish",
            ("nobody has enabled the append-only file on the running server",),
        )
    elif not (new.has_log or old.has_snapshots):
        cause = "it no longer loads the append-only file, and the old version wrote no snapshots"
        advice = "keep --appendonly yes, or stop all writes and run SAVE before the deploy"
        yield Loss(_STARTS_EMPTY, cause, "command", advice, ("nobody has saved a snapshot",))
    elif new.loaded_name not in (old.log_name, old.snapshot_name):
        cause = f"it now loads {new.loaded_name}, which doesn't exist yet"
        advice = "keep the old file name"
        yield Loss(_STARTS_EMPTY, cause, "command", advice, ("nobody has renamed the file",))
    elif old.has_log and not new.has_log:
        yield Caveat(
            f"{name} may lose the writes since its last snapshot, now that it has no append-only "
            "file"
        )
