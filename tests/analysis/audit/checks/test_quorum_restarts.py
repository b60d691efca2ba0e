"""A deploy that restarts the members of a quorum at the same time."""

from __future__ import annotations

import pytest

from tests.analysis.audit.audited import audited
from tests.analysis.audit.test_comparison import compare

pytestmark = pytest.mark.slow

URL = "mongodb://mongo1:27017,mongo2:27017,mongo3:27017/app?replicaSet=rs0"


def replica_set(tags, nodes=("w1", "w2", "w3")):
    members = {
        f"mongo{number}": {
            "image": f"mongo:{tag}",
            "command": "mongod --replSet rs0",
            "volumes": [f"/srv/mongo{number}:/data/db"],
            "deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}},
        }
        for number, tag, node in zip((1, 2, 3), tags, nodes, strict=True)
    }
    return members | {"app": {"image": "app:1", "environment": {"MONGO_URL": URL}}}


@pytest.mark.parametrize(
    ("tags", "checks"),
    [(("7.0.21", "7.0.22", "7.0.23"), ["quorum"]), (("7.0.21", "7.0.12", "7.0.13"), [])],
)
def test_a_deploy_must_not_change_a_majority_of_the_members(tmp_path, tags, checks):
    report = compare(tmp_path, replica_set(("7.0.11", "7.0.12", "7.0.13")), replica_set(tags))

    assert [entry.finding.check for entry in report.entries if entry.is_caused_by_deploy] == checks


def test_members_on_one_node_do_not_hide_that_they_share_an_image(tmp_path):
    report = audited(tmp_path, replica_set(("7", "7", "7"), ("w1", "w1", "w3")))

    entries = [entry for entry in report.entries if entry.finding.check == "quorum"]
    assert any(entry.is_actionable and "all at once" in entry.finding.message for entry in entries)
