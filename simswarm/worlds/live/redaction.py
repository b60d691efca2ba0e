"""Remove secrets' payloads and private keys from what a live node writes to its trace.

The trace is a plain file that autolock doesn't protect. Hashes replace what checkers compare. Join
tokens stay, because the supervisor joins nodes with them, and so do variables and configs.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Any

import msgspec

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.cluster import redact_cluster
from simswarm.swarm.model.objects import Cluster, Secret, StoredObject
from simswarm.swarm.model.secrets_configs import build_placeholder, fingerprint
from simswarm.swarm.raft import Entry, HardState, Snapshot
from simswarm.swarm.store import Change, Updated
from simswarm.swarm.wire import codec

_records: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Entry | HardState | Snapshot)


def redact_change(change: Change) -> Change:
    """Return a change of the store without its secrets and private keys."""
    if isinstance(change, Updated):
        return Updated(_redact_object(change.object), _redact_object(change.old))
    return replace(change, object=_redact_object(change.object))


def redact_log_records(records: tuple[bytes, ...]) -> tuple[bytes, ...]:
    """Return records of the write-ahead log in which each entry's data is replaced by its hash."""
    return tuple(map(_redact_log_record, records))


def _redact_log_record(encoded: bytes) -> bytes:
    record = _records.decode(encoded)
    if not isinstance(record, Entry):
        return encoded  # A hard state, or the start of a log: a snapshot without data.
    return codec.encode_record(replace(record, data=blake2b(record.data, digest_size=8).digest()))


def _redact_object(item: StoredObject) -> StoredObject:
    match item:
        case Secret(spec=spec):
            return replace(item, spec=replace(spec, data=_hide(spec.data)))
        case Cluster(spec=settings, unlock_key=key):
            settings = replace(settings, signing_key=b"")
            return replace(redact_cluster(item), spec=settings, unlock_key=_hide(key))
    return item


def _hide(data: bytes) -> bytes:
    return build_placeholder(fingerprint(data), len(data)) if data else b""
