"""A scenario sets the availability of its nodes, and the nodes of its tasks, at the start."""

import pytest

import simswarm
from simswarm.scenario.loading.load import check, load_scenario


def build_scenario(nodes: str = "", rest: str = "", deploy: str = "replicas: 3") -> str:
    return f"""simswarm: 1
cluster: {{managers: 1, workers: 2, nodes: {{{nodes}}}}}
stack: {{services: {{web: {{image: 'web:1', deploy: {{{deploy}}}}}}}}}
{rest}
"""


def list_task_nodes(run: simswarm.Run) -> list[str]:
    """Return the node of every task that the service has ever had."""
    assert run.verdict == "pass"
    return sorted(task["node"] for task in run.result["services"]["web"]["tasks"])


@pytest.mark.parametrize("begin", ["", "begin: converged"])
@pytest.mark.parametrize("availability", ["drain", "pause"])
@pytest.mark.parametrize("section", ["cluster", "copy"])
@pytest.mark.slow
def test_an_unavailable_node_never_gets_a_task(begin, availability, section):
    nodes = f"m1: {{availability: {availability}}}"
    if section == "cluster":
        run = simswarm.run(build_scenario(nodes, begin))
    else:
        run = simswarm.run(build_scenario(rest=f"{begin}\ncopy: {{nodes: {{{nodes}}}}}"))
    assert set(list_task_nodes(run)) == {"w1", "w2"}
    assert run.result["nodes"]["m1"]["availability"] == availability


def test_the_cluster_overrides_the_availability_in_a_copy():
    copy = "copy: {nodes: {m1: {availability: drain}}}"
    run = simswarm.run(build_scenario("m1: {availability: active}", copy))
    assert list_task_nodes(run) == ["m1", "w1", "w2"]


def test_a_paused_node_gets_the_tasks_that_the_copy_lists():
    rest = "begin: converged\ncopy: {services: {web: {tasks: [w1, w1, w2]}}}"
    run = simswarm.run(build_scenario("w1: {availability: pause}", rest))
    assert list_task_nodes(run) == ["w1", "w1", "w2"]
    assert run.result["nodes"]["w1"]["availability"] == "pause"


@pytest.mark.parametrize(
    "cluster",
    [
        "{formed: false, nodes: {m1: {availability: drain}}}",
        "{workers: 1, nodes: {w2: {availability: drain}}}",
    ],
)
def test_a_node_outside_the_initial_swarm_has_no_availability(cluster):
    with pytest.raises(simswarm.ScenarioError, match="isn't in the swarm at the start"):
        load_scenario(f"simswarm: 1\ncluster: {cluster}\n")


def test_a_drained_node_does_not_count_as_capacity():
    deploy = "replicas: 3, placement: {max_replicas_per_node: 1}"
    assert not check(build_scenario(deploy=deploy))
    (problem,) = check(build_scenario("m1: {availability: drain}", deploy=deploy))
    assert "2 nodes may run 2 tasks" in problem.message


@pytest.mark.parametrize("seed", range(1, 5))
@pytest.mark.slow
def test_an_uneven_placement_in_a_copy_is_not_blamed_on_the_scheduler(seed):
    rest = "begin: converged\ncopy: {services: {web: {tasks: [m1, w2, m1]}}}"
    run = simswarm.run(build_scenario(rest=rest), seed=seed)
    assert list_task_nodes(run) == ["m1", "m1", "w2"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("nodes", [["w1", "w1"], ["w2", "m1"], ["w1", "w2", "w2"]])
def test_a_task_that_exits_before_time_0_still_begins_on_its_listed_node(nodes, seed):
    text = f"""simswarm: 1
begin: converged
until: 1s
cluster: {{managers: 1, workers: 2}}
stack:
  services:
    db: {{image: 'db:1', healthcheck: {{test: check, interval: 10s}}}}
    web: {{image: 'web:1', deploy: {{replicas: {len(nodes)}}}}}
applications: {{web: {{needs: {{db: exit}}}}}}
copy: {{services: {{web: {{tasks: {nodes}}}}}}}
"""
    run = simswarm.run(text, seed=seed)
    tasks = run.result["services"]["web"]["tasks"]
    assert run.verdict == "pass"
    assert any(task["state"] == "failed" for task in tasks)
    assert sorted(task["node"] for task in tasks if task["state"] == "running") == sorted(nodes)
