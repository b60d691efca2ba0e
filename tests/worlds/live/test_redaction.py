"""Redaction removes secrets from a node's trace, and keeps what the checkers compare."""

from __future__ import annotations

from simswarm.check.raft.safety import decode_record_headers
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.model.specs import ClusterSpec
from simswarm.swarm.raft import Entry, HardState
from simswarm.swarm.store import Updated
from simswarm.swarm.wire import codec
from simswarm.worlds.live.redaction import redact_change, redact_log_records


def test_log_records_keep_their_headers_and_their_differences():
    items = (Entry(2, 8, b"secret one"), Entry(2, 8, b"secret two"), HardState(2, 1, 7))
    records = (codec.encode_log_start(7, 1), *map(codec.encode_record, items))
    redacted = redact_log_records(records)
    assert decode_record_headers(redacted) == decode_record_headers(records)
    assert redacted[1] != redacted[2]
    assert b"secret" not in b"".join(redacted)


def test_an_operators_signing_key_is_removed_from_both_versions_of_the_cluster():
    cluster = Cluster("id", ClusterSpec(signing_key=b"private"))
    assert "private" not in repr(redact_change(Updated(cluster, cluster)))
