"""`plan` doesn't report success for a global service that runs on no node."""

import pytest

from simswarm.analysis.plan.stack_plan import plan_change
from simswarm.scenario.loading.load import load_scenario

NOWHERE, EVERYWHERE = "node.labels.x == y", "node.labels.x != y"


def plan(folder, mode: str, old: str, new: str):
    for name, constraint in (("old", old), ("new", new)):
        deploy = f"{{mode: {mode}, placement: {{constraints: [{constraint}]}}}}"
        text = f"version: '3.9'\nservices: {{agent: {{image: 'agent:1', deploy: {deploy}}}}}"
        (folder / f"{name}.yml").write_text(text)
    on = load_scenario("simswarm: 1\ncluster: {managers: 1, workers: 0}")
    return plan_change(folder / "old.yml", folder / "new.yml", on=on)


@pytest.mark.parametrize("mode", ["global", "global-job"])
def test_a_global_service_without_an_eligible_node_does_not_converge(tmp_path, mode):
    unsettled = plan(tmp_path, mode, EVERYWHERE, NOWHERE).unsettled
    assert unsettled == "agent: no node satisfies its constraints"


def test_a_change_that_gives_a_global_service_a_node_converges(tmp_path):
    found = plan(tmp_path, "global", NOWHERE, EVERYWHERE)
    assert (found.unsettled, found.services[0].after) == ("", 1)
