"""Hunting in the full swarm of a scenario, and shrinking its failures."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.hunt.swarm.failures import Failure, run_scenario
from simswarm.hunt.swarm.simplifications import (
    FaultFreeControl,
    build_scenario_shrinker,
)
from simswarm.hunt.swarm.target import (
    PROFILES,
    SwarmTarget,
    compute_fault_window,
    generate_fault_events,
    shrink_scenario,
)
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.runner.faults.expand import with_events
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import (
    format_event_line,
    format_locked_scenario,
    format_scenario,
)
from simswarm.scenario.recorded_digest import add_model_version
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND
from tests.paths import ROOT
from tests.searches import scale_examples

TWO = """\
simswarm: 1
name: two
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: "shop/web:1", deploy: {replicas: 2}}}}
events:
- {at: 5s, note: nothing}
- {id: grow, at: 30s, scale: {web: 4}}
expect:
- {name: it grows, converged: {after: grow, within: 20s}}
- {name: it lasts, at_end: "services.web.running == 4"}
"""


def scenario_of(text: str = TWO, **settings: object):
    return load_scenario(text, {key.replace("_", "."): value for key, value in settings.items()})


def target(text: str = TWO, **settings: object) -> SwarmTarget:
    return SwarmTarget(format_locked_scenario(load_scenario(text)), **settings)


# ── drawing ──────────────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
@settings(max_examples=scale_examples(60))
@given(st.sampled_from(sorted(PROFILES)), st.integers(0, 1 << 32), st.booleans())
def test_every_event_drawn_can_be_run_and_ends_within_its_window(profile, seed, keep_quorum):
    scenario, window = scenario_of(), (10 * SECOND, 90 * SECOND)
    drawn = generate_fault_events(scenario, seed, profile, window=window, keep_quorum=keep_quorum)
    whole = with_events(scenario, drawn, "fault")
    assert load_locked(format_locked_scenario(whole)) == whole  # which refuses what can't be run
    assert whole.events[: len(scenario.events)] == scenario.events
    assert keeps_quorum(whole) or not keep_quorum
    for event in drawn:
        assert window[0] <= event.at <= event.at + (event.undo_after or 0) <= window[1]


@pytest.mark.slow
def test_hunts_aim_at_the_leader_and_have_few_faults_or_many():
    drawn = [generate_fault_events(scenario_of(), seed, "swarm") for seed in range(60)]
    aimed = [event for events in drawn for event in events if "leader" in format_event_line(event)]
    assert len(aimed) > 60
    assert min(map(len, drawn)) <= 4
    assert max(map(len, drawn)) >= 16
    assert generate_fault_events(scenario_of(), 1, "no-faults") == []


def test_an_unknown_profile_is_refused():
    with pytest.raises(InvalidSpec, match="did you mean 'swarm'"):
        generate_fault_events(scenario_of(), 1, "swrm")


def test_faults_end_long_before_a_given_end():
    assert compute_fault_window(scenario_of())[1] == 120 * SECOND
    assert compute_fault_window(scenario_of(until="200s"))[1] == 120 * SECOND
    assert compute_fault_window(scenario_of(until="100s"))[1] == 50 * SECOND


# ── text ─────────────────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted((ROOT / "scenarios").rglob("*.yaml")), ids=lambda p: p.stem)
def test_a_written_scenario_reads_back_as_the_same_one(path):
    try:
        scenario = load_scenario(path)
    except simswarm.swarm.base.errors.ScenarioError:
        assert "services:" in path.read_text()  # a stack
        return
    text = format_scenario(scenario, "found\nsomewhere")
    assert load_scenario(text) == scenario
    assert text.startswith("# found\n# somewhere\nsimswarm: 1\n")


def test_events_are_a_short_line_each():
    scenario = load_scenario("simswarm: 1\nname: x\nevents: [{at: 1s, crash: {target: m1}}]\n")
    assert format_event_line(scenario.events[0]) == "{at: 1s, crash: m1}"
    assert "- {at: 1s, crash: m1}\n" in format_scenario(scenario)


# ── failing, and failing alike ───────────────────────────────────────────────────────────────


def test_the_most_severe_failure_comes_first(monkeypatch):
    outcome = run_scenario(scenario_of(TWO + "- {name: never so, at_end: 'false'}\n"))
    assert outcome.failure == Failure("expectation", "never so", *outcome.failure[2:])
    assert outcome.to_hunt_outcome().violated

    def broken(self):
        raise ZeroDivisionError("oh")

    monkeypatch.setattr(ScenarioRunner, "finish", broken)
    outcome = run_scenario(scenario_of())
    assert outcome.failure.kind == "bug"
    assert "ZeroDivisionError" in outcome.failure.name
    assert "broken" in outcome.failure.message


@pytest.mark.slow
def test_the_control_is_the_scenario_without_its_faults():
    faulty = TWO.replace(
        "- {at: 5s, note: nothing}", "- {id: off, at: 29s, crash: [m1, m2], for: 50s}"
    )
    scenario = load_scenario(faulty)
    failure = run_scenario(scenario).failure
    assert failure.name == "it grows"
    control = FaultFreeControl(scenario, failure)
    assert control.needs_faults
    assert not control.passes_without_faults(
        load_scenario(faulty.replace("within: 20s", "within: 1s"))
    )
    impossible = load_scenario(faulty.replace("within: 20s", "within: 1s"))
    assert not FaultFreeControl(impossible, failure).needs_faults


def test_drawn_faults_are_known_by_their_ids():
    drawn = with_events(
        scenario_of(), generate_fault_events(scenario_of(), 1, "swarm")[:1], "fault"
    )
    assert [event.is_generated for event in drawn.events] == [False, False, True]


# ── the whole ────────────────────────────────────────────────────────────────────────────────


FAILING_SEED = 5
"""Known to find a failure of `TWO`."""


def first_failure(hunted: SwarmTarget, first_seed: int = 1) -> int:
    outcomes = hunted.run_seeds(range(first_seed, 200))
    return next(seed for seed, outcome in outcomes if outcome.violated)


@pytest.fixture(scope="module")
def shrunk():
    """The first failure of `TWO`: as found, made small, and the texts on the way."""
    hunted, texts = target(), []
    seed = first_failure(hunted, FAILING_SEED)
    small = hunted.shrink(seed, lambda text, _: texts.append(text))
    return hunted.reproduce_failure(seed), small, texts


@pytest.mark.slow
def test_a_failure_is_found_shrunk_and_reproduced_by_its_file(shrunk):
    found, small, texts = shrunk
    assert small.invariant == found.invariant
    assert len(small.faults) < small.original_count == len(found.faults)
    assert all(small.necessary)
    assert add_model_version(texts[-1]) == small.text
    assert len(small.text) < len(found.text)
    assert "{after: 30s, within: 20s}" in small.text, "expectations keep their times"
    assert "scale" not in small.text, "the swarm fails to converge without it too"
    for caught in (small, found):
        run = simswarm.run(caught.text)
        assert (run.verdict, run.digest) == ("fail", caught.digest)
    # it is the faults' doing still
    scenario = load_scenario(small.text)
    convergence = tuple(event for event in scenario.events if not event.is_generated)
    outcome = run_scenario(scenario.model_copy(update={"events": convergence}))
    assert not outcome.has_matching_failure(Failure("expectation", small.invariant))


@pytest.mark.slow
def test_a_nemesis_is_shrunk_too():
    text = TWO.replace(
        "events:",
        """nemesis: {between: 10s..60s, every: 2s..4s, for: 10s..20s}
events:""",
    )
    hunted = target(text, profile="no-faults")
    seed = first_failure(hunted)
    scenario = hunted.scenario(seed)
    assert scenario.nemesis.drawn
    assert any(str(event.id).startswith("nemesis-") for event in scenario.events)
    small = hunted.shrink(seed)
    assert len(small.faults) < small.original_count
    assert simswarm.run(small.text).digest == small.digest
    assert simswarm.run(text, seed=seed).digest == hunted.reproduce_failure(seed).digest


@pytest.mark.slow
def test_shrinking_preserves_the_quorum(shrunk):
    _, small, _ = shrunk
    assert keeps_quorum(load_scenario(small.text))


@pytest.mark.slow
def test_shrinking_keeps_to_its_budget():
    hunted = target()
    scenario = hunted.scenario(first_failure(hunted, FAILING_SEED))
    shrinker = build_scenario_shrinker(scenario, run_scenario(scenario), budget=4)
    shrinker.shrink()
    assert shrinker.runs <= 4


@pytest.mark.slow
def test_events_that_only_end_a_window_are_left_out():
    text = """\
simswarm: 1
name: chain
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "a:1"}}}
events:
- {id: a, at: 5s, scale: {web: 2}}
- {id: b, after: a + 6s, note: between}
- {id: c, after: b + 6s, note: last}
expect:
- {always: services.web.running >= 2, during: a..c}
"""
    scenario = load_scenario(text)
    small = shrink_scenario(scenario, run_scenario(scenario))
    assert [event.id for event in load_scenario(small.text).events] == ["a"]


@pytest.mark.slow
def test_events_after_a_violation_are_removed(monkeypatch):
    # an invariant that breaks 12 s into the run, if somebody was paused before
    def broken(runner, *rest):
        run = finish(runner)
        paused = [record for record in run.trace if record.kind == "process.pause"]
        if paused and runner.end >= 12 * SECOND:
            run.invariants[0].clock = lambda: 12 * SECOND
            run.invariants[0].fail("made up")
            run.result["verdict"] = "fail"
        return run

    finish = ScenarioRunner.finish
    monkeypatch.setattr(ScenarioRunner, "finish", broken)
    text = TWO.replace("- {at: 5s, note: nothing}", "- {at: 3s, pause: w1, for: 1s}")
    scenario = load_scenario(text)
    on_the_way: list[str] = []
    small = shrink_scenario(
        scenario, run_scenario(scenario), lambda text, _: on_the_way.append(text)
    )
    for text in on_the_way:  # what is left when it is interrupted there
        left = load_scenario(text)
        late = [event.id for event in left.events if (event.at or 0) > (left.until or event.at)]
        assert late == [], text
        assert not (left.until and left.expect), text
    assert small.faults == ("{at: 0s, for: 1s, pause: w1}",)
    smaller = load_scenario(small.text)
    assert smaller.until == 12 * SECOND
    assert (smaller.expect, smaller.stack) == ((), ())


@pytest.mark.soak
@pytest.mark.parametrize("name", ["leader-crash", "rolling-update", "worker-crash"])
def test_hunts_in_shipped_scenarios_give_files_that_reproduce(name):
    from simswarm.scenario.shipped import find_scenario

    hunted = SwarmTarget(format_locked_scenario(load_scenario(find_scenario(name))))
    small = hunted.shrink(first_failure(hunted))
    assert {simswarm.run(small.text).digest for _ in range(20)} == {small.digest}


@pytest.mark.usefixtures("swarm_mutants")
@pytest.mark.slow
def test_a_scenario_may_ask_for_a_planted_bug_and_a_hunt_finds_it():
    update = '{at: 5s, update: {service: web, image: "w:2"}}'
    stack = '{services: {web: {image: "w:1"}}}'
    text = f"simswarm: 1\nname: shown\nuntil: 20s\nstack: {stack}\nevents: [{update}]\n"
    assert simswarm.run(text).verdict == "pass"
    planted = load_scenario(text + "x-mutant: O28\n")
    assert simswarm.run(planted).verdict == "fail"
    caught = SwarmTarget(format_locked_scenario(planted)).reproduce_failure(1)
    assert caught.invariant == "updates respect parallelism and order"
    assert "x-mutant: O28" in caught.text
    assert simswarm.run(caught.text).verdict == "fail"
    assert simswarm.run(text).verdict == "pass"
