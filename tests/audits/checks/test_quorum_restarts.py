"""A deploy that restarts the members of a quorum at the same time."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.findings import build_findings
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from tests.audits.audited import diagnosed
from tests.audits.probed import with_baseline
from tests.audits.test_comparison import write_stack
from tests.audits.test_deploy_over_old_stack import deploy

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
    old, new = replica_set(("7.0.11", "7.0.12", "7.0.13")), replica_set(tags)

    outcome = deploy(tmp_path, {"services": old}, {"services": new})

    assert [finding.check for finding in outcome.findings] == checks


def test_members_on_one_node_do_not_hide_that_they_share_an_image(tmp_path):
    services = replica_set(("7", "7", "7"), ("m1", "m1", "m3"))

    report = diagnosed(tmp_path, services, cluster={"managers": 3, "workers": 0})

    entries = [entry for entry in report.entries if entry.finding.check == "quorum"]
    assert any(entry.is_actionable and "all at once" in entry.finding.message for entry in entries)
    assert all("no quorum while m1 is down" in entry.finding.cause for entry in entries)


def test_members_that_share_a_node_only_by_assumption_get_no_quorum_finding(tmp_path):
    file = write_stack(tmp_path / "stack.yml", replica_set(("7", "7", "7")))
    setup = with_baseline(build_setup(read_audit_input([file], InputOptions(nodes=2))))
    nodes = [setup.get_baseline_nodes(f"mongo{number}")[0] for number in (1, 2, 3)]
    crash = Crash((max(nodes, key=nodes.count),))

    observation = observe(build_job(setup, crash))

    assert observation.services["mongo1"].is_down
    assert "quorum" not in [item.check for item in build_findings(setup, {crash: observation})]
