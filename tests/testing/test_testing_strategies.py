"""Generated scenarios can run, shrink to simple ones, and find planted bugs."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from itertools import dropwhile

import pytest
from hypothesis import Phase, find, given, settings
from hypothesis import strategies as st
from hypothesis.errors import NoSuchExample

import simswarm
from simswarm.runner.faults.forms import FORMS
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError
from simswarm.swarm.raft.raft import Raft
from simswarm.testing import SETTINGS, faults, scenarios, simulate
from simswarm.testing.workload import build_final_commands, drop_updates_if_disk_is_lost
from tests.searches import scale_examples

FAULT_ACTIONS = ("crash", "pause", "partition", "link", "slow", "disk", "clock")
QUIET = settings(
    database=None,
    derandomize=True,
    deadline=None,
    max_examples=300,
    phases=[Phase.generate, Phase.shrink],
)
UNSHRUNK = settings(QUIET, phases=[Phase.generate])
FRAGILE = {
    "services": {"web": {"image": "web", "deploy": {"restart_policy": {"condition": "none"}}}}
}
SHOP = """
services:
  web:
    image: shop:${TAG}
    secrets: [key]
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1, constraints: [node.role==worker]}}
secrets:
  key: {file: key.txt}
"""


@pytest.mark.slow
@given(scenarios(managers=[1, 3, 5], workers=[0, 2]))
@settings(max_examples=scale_examples(40))
def test_generated_scenarios_run_and_converge(scenario):
    run = simulate(scenario)
    assert run.verdict == "pass"


@pytest.mark.slow
@given(st.data())
@settings(max_examples=scale_examples(15))
def test_the_text_of_a_generated_scenario_is_complete(data):
    scenario = data.draw(scenarios())
    assert simswarm.run(scenario.text).digest == simulate(scenario).digest
    assert repr(scenario) == "\n" + scenario.text


@pytest.mark.slow
def test_without_a_minimum_the_simplest_scenario_has_no_events():
    smallest = find(scenarios(managers=[3, 5], min_events=0), lambda _: True, settings=QUIET)
    assert smallest.events == []
    assert smallest.parts["cluster"] == {"managers": 3, "workers": 2}
    assert list(smallest.parts["stack"]["services"]) == ["s1"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", faults.all, ids=lambda kind: kind.name)
def test_each_kind_of_fault_is_drawn_alone_and_shrinks_to_one(kind):
    drawn = scenarios(faults=[kind], operations=False, max_services=0)
    smallest = find(drawn, lambda scenario: bool(scenario.events), settings=QUIET)
    (fault,) = [event for event in smallest.events if "for" in event]
    (healing,) = [event for event in smallest.events if "heal" in event]
    assert (fault["at"], fault["for"]) == ("0s", "2s")
    assert healing["heal"] == "all"
    assert simulate(smallest).verdict == "pass"


@pytest.mark.slow
def test_scenarios_draw_every_form_of_fault(monkeypatch):
    forms = [form for of_kind in FORMS.values() for form in of_kind]
    drawn = set()
    choice = RandomStream.choice

    def watched(form, *arguments):
        events = form(*arguments)
        if events:
            drawn.add(form)
        return events

    def watching_choice(dice, options):
        chosen = choice(dice, options)
        return partial(watched, chosen) if chosen in forms else chosen

    monkeypatch.setattr(RandomStream, "choice", watching_choice)
    strategy = scenarios(faults=faults.all, max_events=30, settle=None)
    with suppress(NoSuchExample):
        find(
            strategy,
            lambda _: len(drawn) == len(forms),
            settings=settings(UNSHRUNK, max_examples=1000),
        )
    assert drawn == set(forms)


@pytest.mark.slow
def test_a_failure_among_all_kinds_shrinks_to_its_cause():
    def has_a_full_disk(scenario):
        return any(event.get("disk", {}).get("full") for event in scenario.events)

    smallest = find(scenarios(settle=None), has_a_full_disk, settings=QUIET)
    assert smallest.events == [
        {"at": "0s", "disk": {"target": "m1", "full": True}, "for": "2s", "may_fail": True}
    ]
    assert len(smallest.parts["stack"]["services"]) == 1


@given(faults(["m1", "m2", "m3"], [faults.disk_loss]))
@settings(QUIET, max_examples=30)
def test_a_majority_of_the_managers_keeps_its_disks(events):
    targets = [event["crash"]["target"] for event in events if "crash" in event]
    assert len(set(targets)) <= 1
    assert targets.count("leader") <= 1


@pytest.mark.slow
def test_a_stack_file_is_part_of_each_scenario_and_recovers(tmp_path):
    (tmp_path / "stack.yml").write_text(SHOP)
    (tmp_path / "key.txt").write_text("hunter2")
    images = {"shop:7": {"start": "3s"}}
    strategy = scenarios(
        stack=tmp_path / "stack.yml", env={"TAG": "7"}, images=images, operations=True
    )
    (tmp_path / "stack.yml").unlink()
    (tmp_path / "key.txt").unlink()

    def has_too_many_replicas(scenario):
        return any(event.get("scale", {}).get("web", 0) > 2 for event in scenario.events)

    scenario = find(strategy, has_too_many_replicas, settings=UNSHRUNK)
    run = simulate(scenario)
    assert run.verdict == "pass"
    assert [spec.task.container.image for spec in run.scenario.services] == ["shop:7"]
    assert run.scenario.image("shop:7") != run.scenario.image("other")
    assert run.result["services"]["web"]["running"] == 2
    assert "hunter2" not in scenario.text


def test_a_stack_is_up_before_the_first_fault():
    strategy = scenarios(managers=1, workers=0, stack=FRAGILE, faults=[faults.pause], settle=None)
    run = simulate(find(strategy, lambda _: True, settings=UNSHRUNK))
    assert run.result["impact"]["web"]["lowest"] == 1


@given(scenarios(managers=1, workers=1, stack=FRAGILE, max_events=2))
@settings(UNSHRUNK, max_examples=10)
def test_a_stack_gets_no_operations_by_default(scenario):
    assert not any({"scale", "update", "drain", "docker"} & set(event) for event in scenario.events)


@pytest.mark.slow
def test_a_scaled_stack_is_not_repaired_before_the_check():
    def is_scaled(scenario):
        return any("scale" in event for event in scenario.events)

    strategy = scenarios(managers=1, workers=0, stack=FRAGILE, min_events=0, operations=True)
    scenario = find(strategy, is_scaled, settings=UNSHRUNK)
    ending = dropwhile(lambda event: event.get("id") != "healed", scenario.events)
    scenario.parts["events"] = [{"at": "1s", "crash": "m1", "for": "1s"}, *ending]
    with pytest.raises(AssertionError, match="web 0/1"):
        simulate(scenario)


def test_the_time_limit_allows_for_health_checks():
    web = {"image": "web:1", "healthcheck": {"test": "true", "interval": "3m"}}
    strategy = scenarios(managers=1, workers=0, stack={"services": {"web": web}})
    assert simulate(find(strategy, lambda _: True, settings=UNSHRUNK)).verdict == "pass"


def test_a_drain_that_arrives_after_its_undoing_is_undone_at_the_end():
    events = [{"at": "9s", "drain": "w1", "for": "5s"}, {"at": "20s", "drain": "w1", "for": "2s"}]
    assert build_final_commands([], events) == [
        {"docker": {"command": "node update --availability active w1", "retry": "1s"}}
    ]


def test_services_are_not_changed_if_a_node_is_lost_permanently():
    update = {"at": "0s", "update": {"service": "s1", "force": True}}
    killed = {"at": "9s", "crash": {"target": "m1", "lose": "nothing"}}
    erased = {"at": "9s", "crash": {"target": "m1", "lose": "disk"}}
    corrupted = {"at": "9s", "disk": {"target": "m1", "corrupt": "1%"}}
    assert drop_updates_if_disk_is_lost([update, killed]) == [update, killed]
    for lost in (erased, corrupted):
        assert drop_updates_if_disk_is_lost([update, lost]) == [lost]


@pytest.mark.slow
def test_a_stack_that_fits_no_node_fails():
    deploy = {"placement": {"constraints": ["node.labels.ssd==yes"]}}
    strategy = scenarios(stack={"services": {"db": {"image": "db:1", "deploy": deploy}}})
    with pytest.raises(AssertionError, match="db is running 0 of 1"):
        simulate(find(strategy, lambda _: True, settings=QUIET))


def test_a_container_that_keeps_exiting_fails():
    stack, images = {"services": {"web": {"image": "web"}}}, {"web": {"exit": "10s"}}
    strategy = scenarios(managers=1, workers=0, stack=stack, images=images)
    with pytest.raises(AssertionError, match="not converged"):
        simulate(find(strategy, lambda _: True, settings=UNSHRUNK))


def test_a_global_service_without_a_node_fails():
    deploy = {"mode": "global", "placement": {"constraints": ["node.labels.ssd==yes"]}}
    strategy = scenarios(stack={"services": {"log-agent": {"image": "log:1", "deploy": deploy}}})
    with pytest.raises(AssertionError, match="log-agent runs: false"):
        simulate(find(strategy, lambda _: True, settings=UNSHRUNK))


def test_a_stack_without_services_is_refused():
    with pytest.raises(ScenarioError, match="the stack has no services"):
        scenarios(stack={"services": {}})


def test_wrong_arguments_are_refused_before_anything_is_drawn(tmp_path):
    with pytest.raises(ScenarioError, match=r"^scenarios\(\): .*'zone'; did you mean 'zones'"):
        scenarios(cluster={"zone": ["a"]})
    (tmp_path / "stack.yml").write_text("services:\n  web: {image: a, deploy: {replica: 2}}\n")
    with pytest.raises(ScenarioError, match=r"stack\.yml:2:28: "):
        scenarios(stack=tmp_path / "stack.yml")
    with pytest.raises(InvalidSpec, match=r"such as \[faults\.crash"):
        scenarios(faults=["crash"])
    with pytest.raises(InvalidSpec, match="node names"):
        faults(["web"])


@given(faults(["m2", "w3"], [faults.pause]))
@settings(QUIET, max_examples=30)
def test_faults_alone_hit_only_the_given_nodes(events):
    for event in events:
        assert event["pause"] in ("m2", "w3", "leader", ["m2", "w3"])


@given(faults(["m1", "w1"], [faults.crash, faults.pause], max_events=3))
@pytest.mark.slow
def test_faults_alone_are_lists_of_events(events):
    assert len(events) <= 3
    assert all({"at", "for"} <= event.keys() for event in events)
    assert all("crash" in event or "pause" in event for event in events)


@pytest.mark.slow
def test_a_violated_invariant_fails_the_simulation(monkeypatch):
    monkeypatch.setattr(Raft, "send_durable", Raft.send)
    calm = find(scenarios(min_events=0), lambda _: True, settings=QUIET)
    with pytest.raises(AssertionError, match="durable before acknowledged"):
        simulate(calm)
    assert simulate(calm, check=False).verdict == "fail"


def test_a_failed_expectation_is_described():
    text = "simswarm: 1\nname: it\nexpect:\n  - {always: raft.term > 9}\nuntil: 5s\n"
    with pytest.raises(AssertionError, match="verdict: fail"):
        simulate(text)
    assert simulate(text, seed=4, check=False).seed == 4


@given(scenarios(managers=[1, 3], workers=[0, 2], settle=None), faults(["m1", "w1"]))
@settings(UNSHRUNK, max_examples=20)
def test_every_example_has_a_fault_by_default(scenario, events):
    for drawn in (scenario.events, events):
        assert any(action in event for event in drawn for action in FAULT_ACTIONS)


@given(scenarios(settle=None))
@settings(UNSHRUNK, max_examples=10)
def test_every_example_has_a_service_by_default(scenario):
    assert scenario.parts["stack"]["services"]


@given(faults(["m1", "w1"], [faults.operate, faults.isolate], min_events=3, max_events=3))
@settings(UNSHRUNK, max_examples=30)
def test_commands_and_partitions_that_cut_nothing_do_not_count_as_faults(events):
    assert [len(event["partition"][0]) for event in events] == [1, 1, 1]


@pytest.mark.parametrize("strategy", [scenarios, partial(faults, ["m1"])])
@pytest.mark.parametrize("minimum", [-1, 1.5, "1", 9])
def test_a_wrong_minimum_is_refused(strategy, minimum):
    with pytest.raises(InvalidSpec, match="min_events: expected"):
        strategy(min_events=minimum)


def test_the_settings_and_the_profile_skip_only_the_explain_phase():
    for chosen in (SETTINGS, settings.get_profile("simswarm")):
        assert set(Phase) - set(chosen.phases) == {Phase.explain}
