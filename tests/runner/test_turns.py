"""`crash: each(…)` takes one node at a time, and every turn is judged."""

from __future__ import annotations

from itertools import pairwise

import pytest

import simswarm
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.recovery import CONVERGED, check_recovery, spell_out_turns
from simswarm.runner.faults.budget import find_outages, keeps_quorum
from simswarm.runner.faults.expand import expand
from simswarm.runner.interactive import InteractiveRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_scenario
from simswarm.scenario.model import Event
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError
from tests.searches import sample


def on(*constraints, **deploy):
    return {"placement": {"constraints": list(constraints)}, **deploy}


def build(target, services=None, *, events=(), expect=(), managers=1, workers=3, **keys):
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": managers, "workers": workers},
        "stack": {"services": services or {"web": {"image": "web:1"}}},
        "events": [{"id": "outage", "at": "5s", "crash": target, "for": "30s"}, *events],
        "expect": list(expect),
        **keys,
    }


def list_turns(run):
    """Return the time and the node of each turn."""
    fired = (record for record in run._records if record.kind == "event" and not record.undone)
    return [(record.t, *record.targets) for record in fired if record.id == "outage"]


def list_nodes(run):
    return [node for _, node in list_turns(run)]


def limit_downtime(service, limit="12s", **keys):
    return {"availability": {"service": service, "max_downtime": limit, "during": "outage", **keys}}


@pytest.mark.parametrize("target", ["each(needed)", "each(all)", "each(labels.zone==a)"])
def test_the_target_is_saved_as_it_was_written(target):
    scenario = build(target)
    scenario["cluster"]["zones"] = ["a", "b"]
    assert f"crash: {target}" in format_scenario(load_scenario(scenario)).replace('"', "")


@pytest.mark.parametrize(
    ("event", "message"),
    [
        ({"at": "1s", "pause": "each(all)", "for": "1s"}, "only target of a crash"),
        ({"at": "1s", "crash": ["each(all)", "w1"], "for": "1s"}, "only target of a crash"),
        ({"at": "1s", "crash": "random(each(all))", "for": "1s"}, "only target of a crash"),
        ({"at": "1s", "crash": "each(random(all))", "for": "1s"}, "fixed group"),
        ({"at": "1s", "crash": "each(all)"}, "needs 'for'"),
        ({"every": "1m", "crash": "each(all)", "for": "1s"}, "without 'every'"),
    ],
)
def test_a_misplaced_target_is_refused(event, message):
    with pytest.raises(ScenarioError, match=message):
        load_scenario(build("w1", events=[event]))


def test_an_injected_event_is_refused_and_not_recorded():
    runner = InteractiveRunner(load_scenario(build("w1")))
    runner.form()
    event = Event.model_validate({"at": "0s", "crash": "each(all)", "for": "1s"})
    with pytest.raises(InvalidSpec, match="only in a scenario's events"):
        runner.inject(event)
    assert "each(" not in runner.recording()


def test_all_nodes_take_turns_from_the_leader_on_and_never_overlap():
    run = simswarm.run(build("each(all)", managers=3, workers=1), seed=2)
    leader = run.scenario.cluster.choose_first_leader(2)
    assert list_nodes(run)[0] == leader
    assert sorted(list_nodes(run)) == ["m1", "m2", "m3", "w1"]
    assert all(later - earlier > 35 for (earlier, _), (later, _) in pairwise(list_turns(run)))


def test_needed_takes_only_nodes_that_test_a_service():
    services = {
        "a": {"image": "a:1", "deploy": on("node.hostname == w2")},
        "b": {"image": "b:1", "deploy": on("node.hostname == w3")},
        "agent": {"image": "agent:1", "deploy": on("node.role == worker", mode="global")},
    }
    assert list_nodes(simswarm.run(build("each(needed)", services))) == ["w2", "w3"]


def test_a_target_without_nodes_leaves_the_run_undecided():
    run = simswarm.run(build("each(workers)", workers=0, expect=[limit_downtime("web")]))
    assert run.verdict == "undecided"
    assert "matches no node" in run.unmet_premises[0].message


def test_a_turn_waits_for_a_slow_start():
    services = {"db": {"image": "db:1", "deploy": on("node.hostname == w1")}}
    scenario = build(
        "each(workers)",
        services,
        workers=2,
        images={"db:1": {"listen": "4m"}},
        expect=[limit_downtime("db", unless_down=["db"])],
    )
    run = simswarm.run(scenario)
    (first, _), (second, _) = list_turns(run)
    assert run.verdict == "pass"
    assert second - first > 30 + 240 + 30


def test_the_worst_turn_counts_and_is_named():
    services = {"db": {"image": "db:1", "deploy": on("node.hostname == w2")}}
    run = simswarm.run(build("each(workers)", services, expect=[limit_downtime("db")]))
    (result,) = run.expectations
    assert result.message.startswith("without w2, at ")
    assert result.message.endswith("1 of 3 outages failed")
    verdicts = [turn["services"]["db"]["verdict"] for turn in run.result["turns"]]
    assert verdicts == ["pass", "fail", "pass"]


def test_another_event_does_not_end_the_window_of_a_turn():
    services = {"web": {"image": "web:1", "deploy": on("node.role == manager")}}
    events = [{"at": "36s", "scale": {"web": 0}}, {"at": "56s", "scale": {"web": 1}}]
    scenario = build("each(workers)", services, events=events, expect=[limit_downtime("web")])
    assert simswarm.run(scenario).verdict == "fail"


@pytest.mark.parametrize("until", ["20s", "60s"])
def test_a_run_that_ends_before_the_last_turn_cannot_pass(until):
    services = {"web": {"image": "web:1", "deploy": on("node.role == manager")}}
    expect = [limit_downtime("web"), {"converged": {"after": "outage", "within": "5s"}}]
    scenario = build("each(workers)", services, expect=expect)
    scenario["events"][0]["may_fail"] = True
    assert simswarm.run(scenario).verdict == "pass"
    run = simswarm.run(scenario, until=until)
    assert [result.verdict for result in run.expectations] == ["undecided"] * 2
    assert "remove `until`" in run.unmet_premises[0].message


def build_shared_node(web, db, workers=2):
    services = {
        "web": {"image": "web:1", "environment": {"DB_HOST": "db"}, "deploy": on(web)},
        "db": {"image": "db:1", "deploy": on(db)},
    }
    expect = [limit_downtime("web", unless_down=["db"])]
    return build("each(workers)", services, workers=workers, expect=expect)


@pytest.mark.parametrize("seed", range(1, 5))
@pytest.mark.parametrize("node", ["w1", "w2"])
def test_a_loss_that_an_accepted_outage_hides_is_repeated(node, seed):
    scenario = build_shared_node("node.role == worker", f"node.hostname == {node}")
    assert simswarm.run(scenario, seed=seed).verdict == "fail"


def test_a_service_that_must_share_the_node_of_an_accepted_one_needs_no_second_turn():
    run = simswarm.run(build_shared_node("node.hostname == w1", "node.hostname == w1"))
    assert (run.verdict, list_nodes(run)) == ("pass", ["w1", "w2"])


def test_a_loss_that_is_always_hidden_leaves_the_run_undecided():
    # With two workers, both services move to the other one in every turn.
    scenario = build_shared_node("node.role == worker", "node.role == worker")
    scenario["events"][0]["at"] = "100s"
    scenario["events"].append({"at": "1s", "drain": "w2", "for": "30s"})
    run = simswarm.run(scenario)
    (premise,) = run.unmet_premises
    assert run.verdict == "undecided"
    assert "unless_down: [db, web]" in premise.message


NEMESIS = {"between": "0s..200s", "every": "20s", "for": "10s", "pick": ["crash", "pause"]}


def test_random_faults_still_hit_managers():
    scenario = load_scenario(build("each(all)", managers=3, nemesis=NEMESIS))
    drawn = [expand(scenario, seed) for seed in range(10)]
    faults = sum(len(run.drawn_events) for run in drawn)
    assert sum(len(find_outages(run, run.drawn_events)) for run in drawn) > faults / 4
    assert all(map(keeps_quorum, drawn))


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample(range(1, 6)))
def test_turns_and_random_faults_never_take_two_managers_at_once(seed):
    run = simswarm.run(build("each(all)", managers=3, workers=1, nemesis=NEMESIS), seed=seed)
    faulty = set()
    for record in run._records:
        if record.kind == "event" and record.action in ("crash", "pause"):
            managers = {node for node in record.targets if node.startswith("m")}
            faulty = faulty - managers if record.undone else faulty | managers
            assert len(faulty) <= 1
    assert set(list_nodes(run)) == {"m1", "m2", "m3", "w1"}


def test_the_recovery_check_of_a_hunt_repeats_the_same_turns():
    scenario = load_scenario(build_shared_node("node.role == worker", "node.hostname == w1", 3))
    outcome = run_scenario(scenario)
    fixed = spell_out_turns(scenario, outcome)
    recovery = check_recovery(fixed, outcome.at, [CONVERGED], outcome.services)

    def list_crashes(run):
        return [(item.t, item.node) for item in run._records if item.kind == "process.crash"]

    assert list_crashes(recovery.outcome.run) == list_crashes(outcome.run)
    assert recovery.verdicts == {CONVERGED: "pass"}


@pytest.mark.parametrize(
    ("entry", "accepted", "nodes"),
    [
        (None, [], {"w1", "w2"}),
        ("w3", [], {"w1", "w2", "w3"}),
        (["w2", "w3"], [], {"w1", "w2"}),
        (["w2", "w3"], ["db"], {"w1", "w2", "w3"}),
    ],
)
def test_a_flow_loses_one_of_its_entry_nodes(entry, accepted, nodes):
    services = {
        "web": {"image": "web:1", "ports": ["80:80"], "deploy": on("node.hostname == w1")},
        "db": {"image": "app:1", "deploy": on("node.hostname == w2")},
    }
    flow = {"name": "users", "to": "web", "rate": "6/m"} | ({"entry": entry} if entry else {})
    limit = {"flow": "users", "failed_requests": 0, "unless_down": accepted}
    limit = {key: value for key, value in limit.items() if value != []}
    run = simswarm.run(
        build("each(needed)", services, traffic=[flow], expect=[{"availability": limit}])
    )
    assert {node for _, node in list_turns(run)} == nodes
