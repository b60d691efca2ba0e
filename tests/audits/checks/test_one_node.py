"""Without a described cluster, a deploy that gets stuck on one node is reported as a blip."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from simswarm.audits.experiments.kinds import Release
from simswarm.audits.experiments.planning import list_experiments
from tests.audits.probed import TWO_NODES, run_experiments, set_up, with_baseline

pytestmark = pytest.mark.slow
STACK = Path(__file__).parents[1] / "stacks" / "one-manager.yml"
EDGE = yaml.safe_load(STACK.read_text())["services"]["edge"]
ON_ONE_NODE = Release("edge", "one-node")
ON_WORKER = {"placement": {"constraints": ["node.role == worker"]}}


def edge(**deploy):
    return EDGE | {"deploy": EDGE["deploy"] | deploy}


@pytest.mark.parametrize(
    ("service", "swarm"),
    [
        (EDGE, "one node or one manager"),
        (edge(placement={}), "one node"),
        (edge(placement={"max_replicas_per_node": 1}) | {"ports": ["80:80"]}, "one node"),
    ],
)
def test_a_deploy_that_needs_a_second_node_is_reported(tmp_path, service, swarm):
    db = {"image": "db:1", "deploy": {"placement": {"constraints": ["node.labels.db == true"]}}}
    setup = with_baseline(set_up(tmp_path, {"edge": service, "db": db}))
    assert ON_ONE_NODE in list_experiments(setup)
    (finding,) = run_experiments(setup, [ON_ONE_NODE])
    assert (finding.check, finding.severity) == ("update-stuck", "blip")
    assert finding.message.endswith(f"never completes if the swarm has {swarm}")


@pytest.mark.parametrize(
    ("services", "scenario"),
    [
        ({"edge": edge(update_config={"order": "stop-first"})}, {}),
        ({"edge": EDGE | {"ports": ["80:80"]}}, {}),
        ({"edge": edge(replicas=2)}, {}),
        ({"edge": edge(**ON_WORKER)}, {}),
        ({"edge": EDGE, "api": {"image": "api:1", "deploy": ON_WORKER}}, {}),
        ({"edge": edge(placement={})}, {"cluster": TWO_NODES}),
    ],
)
def test_one_node_is_tried_only_where_it_can_matter(tmp_path, services, scenario):
    setup = with_baseline(set_up(tmp_path, services, **scenario))
    assert ON_ONE_NODE not in list_experiments(setup)
