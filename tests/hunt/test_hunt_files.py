"""A hunt that is saved as a scenario file reads back as the same plan, and gives the same run."""

from __future__ import annotations

import contextlib
from typing import get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm import lab
from simswarm.files.problems import ScenarioErrors
from simswarm.hunt import determinism
from simswarm.hunt.planfile import Finding, check, read, write
from simswarm.hunt.raft.draw import PROFILES, generate_plan
from simswarm.hunt.raft.plan import (
    BadClock,
    Crash,
    CrashOnEvent,
    Fault,
    Isolate,
    Late,
    Link,
    Partition,
    Pause,
    Plan,
    PowerLoss,
    Slow,
)
from simswarm.hunt.raft.run import play
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import check as check_scenario
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError
from simswarm.swarm.base.values import replace
from tests.paths import ROOT
from tests.searches import sample, scale_examples, sizes

HEAD = (
    "simswarm: 1\n"
    "cluster: {managers: 3, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}\n"
)


def read_plan(events: str, hunt: str = "{}") -> Plan:
    return read(f"{HEAD}events: [{events}]\nx-hunt: {hunt}\n").plan


def canonical(fault):
    """Return a power loss of one member as the crash that it is."""
    if isinstance(fault, PowerLoss) and len(fault.nodes) == 1:
        return Crash(fault.at, fault.nodes[0], "unsynced", fault.down)
    return fault


@pytest.mark.slow
@settings(max_examples=scale_examples(80))
@given(
    st.builds(generate_plan, st.integers(0), st.sampled_from(sorted(PROFILES))),
    st.text(max_size=20),
)
def test_a_written_plan_reads_back_unchanged(plan, title):
    finding = Finding(plan, "log matching", "R06", "a-name", title.strip() and f"on {title}")
    faults = tuple(map(canonical, plan.faults))
    assert read(write(finding)) == replace(finding, plan=replace(plan, faults=faults))


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample([1, 2, 3]))
@pytest.mark.parametrize("profile", sorted(PROFILES))
def test_a_file_runs_like_the_plan_it_was_written_from(profile, seed):
    plan = generate_plan(seed, profile)
    run = simswarm.run(write(Finding(plan)))
    played = play(plan)
    assert (run.digest, run.outcome.verdict) == (played.digest, played.verdict)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", sizes(40))
def test_a_file_is_a_scenario_of_the_public_format(seeds):
    for seed in range(seeds):
        text = write(Finding(generate_plan(seed, "swarm")))
        assert simswarm.load_scenario(text).hunt is not None
        assert [problem for problem in check_scenario(text) if problem.is_error] == []
        assert check(text) == []


def test_faults_that_fit_an_event_are_written_as_that_event():
    faults = (
        Crash(100, "leader", "unsynced", 600),
        Crash(110, "m2", "disk", 0),
        CrashOnEvent(115, "leader", "effect", "nothing", 50, 3),
        PowerLoss(120, ("m1", "m2"), 50),
        Partition(130, 500, (("m1",), ("m2", "m3"))),
        Isolate(140, 500, "leader"),
        Isolate(150, 500, "m1", "out"),
        Isolate(160, 500, "m1", "in"),
        Link(170, 500, "any", "m3", latency=5, loss=10),
        BadClock(180, 500, "m1", -50, -2000),
        Pause(190, "any", 500),
        Slow(200, 500, "any", 3),
        Late(210, 500, "m2", 20),
        Link(220, 500, "m1", "any", hold=True, bandwidth=1000),
        Link(230, 500, "m1", "m2", loss=10, burst=5, drop=("RequestVote",)),
    )
    text = write(Finding(replace(Plan(), faults=faults)))
    assert "faults:" not in text
    assert read(text).plan.faults == faults


@pytest.mark.slow
def test_every_kind_of_fault_is_written_as_an_event():
    kinds = set()
    for seed in range(12):
        plan = generate_plan(seed, "uniform")
        text = write(Finding(plan))
        assert "faults:" not in text
        assert read(text).plan.faults == tuple(map(canonical, plan.faults))
        kinds.update(map(type, plan.faults))
    assert kinds == set(get_args(Fault))


def documented_events() -> list[str]:
    page = (ROOT / "docs/how-to/hunting.md").read_text()
    table = page.split("## Faults as events")[1].split("\n## ")[0]
    return [line.split("`")[1] for line in table.splitlines() if line.startswith("| `")]


@pytest.mark.parametrize("action", documented_events())
def test_a_full_swarm_refuses_raft_only_events(action):
    event = f"{{at: 1s, {action}}}"
    assert len(read_plan(event, "{spares: 1}").faults) == 1
    (error,) = (found for found in check_scenario(f"{HEAD}events: [{event}]") if found.is_error)
    assert "full swarm" in error.message
    assert error.line == 3


def test_a_cluster_refuses_raft_only_events():
    with pytest.raises(InvalidSpec, match="'on' is supported only in a Raft-only hunt"):
        simswarm.Cluster(managers=1, workers=0).act(crash={"target": "m1", "on": "vote"})


def test_the_lab_reads_the_same_events():
    text = HEAD + "events: [{at: 1s, %s}]\nx-hunt: {}\n"
    assert lab.read_plan(text % "crash: m1").faults == (Crash(1000, "m1", "unsynced", 2000),)
    with pytest.raises(InvalidSpec, match="own Raft"):
        lab.read_plan(text % "raft: {do: campaign, target: m1}")


@pytest.mark.parametrize(
    ("event", "fault"),
    [
        ("{at: 1s, crash: m1}", Crash(1000, "m1", "unsynced", 2000)),
        ("{at: 1s, crash: all, for: 1s}", PowerLoss(1000, ("m1", "m2", "m3"), 1000)),
        ("{at: 1s, partition: [[m1]], for: 1s}", Isolate(1000, 1000, "m1")),
        (
            "{at: 1s, partition: [[m1, m2]], for: 1s}",
            Partition(1000, 1000, (("m1", "m2"), ("m3",))),
        ),
        ("{id: x, at: 1s, note: hello}, {after: x + 1s, crash: m1}", None),
    ],
)
def test_events_written_by_hand_are_understood(event, fault):
    expected = fault or Crash(2000, "m1", "unsynced", 1000)
    assert read_plan(event).faults == (expected,)


@pytest.mark.parametrize(
    ("events", "fault"),
    [
        ("{at: 1s, crash: m1}, {at: 2500ms, restart: m1}", Crash(1000, "m1", "unsynced", 1500)),
        ("{at: 2s, restart: all}, {at: 1s, crash: m1}", Crash(1000, "m1", "unsynced", 1000)),
        ("{at: 1s, crash: [m1, m2]}, {at: 2s, restart: all}", PowerLoss(1000, ("m1", "m2"), 1000)),
        ("{at: 1s, pause: m1}, {at: 2s, resume: m1}", Pause(1000, "m1", 1000)),
        ("{at: 1s, partition: leader}, {at: 2s, heal: all}", Isolate(1000, 1000, "leader")),
        (
            "{id: cut, at: 1s, partition: leader}, {at: 2s, heal: cut}",
            Isolate(1000, 1000, "leader"),
        ),
        ("{at: 1s, link: {loss: 10%, oneway: true}}, {at: 2s, heal: all}",
         Link(1000, 1000, "any", "any", loss=10)),
    ],
)  # fmt: skip
def test_a_later_event_ends_a_fault_like_its_for_key(events, fault):
    assert read_plan(events).faults == (fault,)


def test_links_both_ways_are_two_faults():
    faults = read_plan("{at: 1s, link: {from: m1, to: m2, loss: 40%}, for: 1s}").faults
    assert [(fault.source, fault.target) for fault in faults] == [("m1", "m2"), ("m2", "m1")]


def test_leaving_an_event_out_leaves_the_others_as_they_are():
    text = f"{HEAD}events:\n- {{at: 1s, crash: m1}}\n- {{at: 2s, pause: m2, for: 1s}}\nx-hunt: {{}}"
    fewer = "\n".join(line for line in text.splitlines() if "crash" not in line)
    assert read(fewer).plan.faults == read(text).plan.faults[1:]


WRONG = [
    ("events: [{at: 1s, crash: m7}]", 3, 26, "members: m1, m2, m3"),
    ("events: [{at: 1s, scale: {web: 3}}]", 3, 19, "crash, restart"),
    ("events: [{at: 1s, restart: m1}]", 3, 19, "matches no active fault"),
    ("events: [{at: 1s, crash: m1, for: 1s}, {at: 2s, restart: m1}]", 3, 49, "`for`"),
    ("events: [{at: 1s, crash: all}, {at: 2s, restart: m1}]", 3, 41, "matches no active fault"),
    ("events: [{at: 1us, pause: m1}]", 3, 15, "multiples of 1ms"),
    ("events: [{every: 1s, pause: m1}]", 3, 22, "fixed time"),
    ("events: [{at: 1s, pause: followers}]", 3, 26, "kind of target"),
    ("events: [{at: 1s, disk: {target: m1, corrupt: 1%}}]", 3, 47, "'corrupt'"),
    ("events: [{at: 1s, partition: [[leader, m1]]}]", 3, 30, "leader"),
    ("events: [{at: 1s, partition: {groups: m1, only: raft}}]", 3, 49, "'only'"),
    ("events: [{at: 1s, raft: {do: add, target: m1, count: 2}}]", 3, 54, "'count'"),
    ("events: [{at: 1s, crash: {target: m1, nth: 2}}]", 3, 26, "requires 'on'"),
    ("expect: [{at_end: 'true'}]", 3, 1, "'expect'"),
    ("events: [{at: 1s, crsh: m1}]", 3, 19, "did you mean 'crash'"),
    ("x-hunt: {fault_phase: 3}", 3, 23, "3s"),
    ("x-hunt: {cliens: 3}", 3, 10, "'clients'"),
    ("x-hunt: {clients: many}", 3, 19, "'many'"),
    ("x-hunt: {clients: 99}", 3, 19, "expected a value between 0 and 64"),
    ("x-hunt: {members: 5}", 3, 10, "top-level key"),
    ("x-hunt: {mutant: R99}", 3, 18, "planted bug"),
    ("x-hunt: {violated: [1]}", 3, 20, "expected a string"),
    ("x-hunt:", 3, 1, "x-hunt: {}"),
    ("x-hunt: [clients]", 3, 9, "expected a mapping"),
    ("x-mutant: D03", 3, 1, "x-hunt: {mutant"),
    ("until: 0s", 3, 1, "'until'"),
    ("x-hunt: {faults: []}", 3, 10, "'faults'"),
]


@pytest.mark.parametrize(("line", "row", "column", "said"), WRONG)
def test_errors_are_reported_with_their_location(line, row, column, said):
    rest = "" if line.startswith("x-hunt") else "x-hunt: {}\n"
    text = f"{HEAD}{line}\n{rest}"
    found = [problem for problem in check(text) if problem.is_error]
    assert found
    assert (found[0].line, found[0].column) == (row, column)
    assert said in found[0].message + found[0].hint
    with pytest.raises(ScenarioErrors):
        read(text)


@pytest.mark.parametrize(
    ("cluster", "said"),
    [
        ("{workers: 2}", "can't have workers"),
        ("{workers: 0, zones: [a]}", "'zones'"),
        ("{workers: 0, network: wan}", "network"),
        ("{workers: 0, network: {profile: lan, loss: 1%}}", "network"),
        ("{workers: 0, raft: {snapshot_interval: 2}}", "'snapshot_interval'"),
        ("{workers: 0, managers: 11}", "members"),
    ],
)
def test_a_cluster_that_cannot_be_hunted_is_refused(cluster, said):
    found = check(f"simswarm: 1\ncluster: {cluster}\nx-hunt: {{}}\n")
    assert any(said in problem.message for problem in found)


@given(st.text(max_size=60))
def test_any_string_is_a_plan_or_errors(text):
    with contextlib.suppress(ScenarioErrors):
        assert read(f"{HEAD}x-hunt: {{}}\n{text}\n").plan.members == 3


def test_settings_change_a_file():
    text = f"{HEAD}events: [{{at: 1s, crash: m1}}]\nx-hunt: {{}}\n"
    plan = read(text, {"cluster.managers": 5, "x-hunt.clients": 0, "events.0.crash": "m4"}).plan
    assert (plan.members, plan.clients, plan.faults[0].node) == (5, 0, "m4")


def test_runs_have_the_shape_of_all_results_and_bundles_replay(tmp_path):
    text = f"{HEAD}name: d03\nx-hunt: {{mutant: D03, violated: something else}}\n"
    run = simswarm.run(text, seed=3)
    assert run.verdict == "fail"
    result = run.result
    for key in ("scenario", "seed", "digest", "verdict", "invariants", "nodes", "raft", "timing"):
        assert key in result
    broken = [invariant["name"] for invariant in result["invariants"] if invariant["violations"]]
    assert broken == [result["hunt"]["invariant"]]
    assert not result["hunt"]["as_recorded"]
    bundle = Bundle(run.save(tmp_path / "x.swrun"))
    assert bundle.result["digest"] == simswarm.run(bundle.lock).digest == run.digest


def test_a_hunt_ends_by_itself():
    with pytest.raises(ScenarioError, match="fault_phase"):
        simswarm.run(f"{HEAD}x-hunt: {{}}\n", until="3s")


@pytest.mark.slow
def test_a_fresh_process_with_another_hash_seed_gives_the_same_run():
    run = simswarm.run(write(Finding(generate_plan(11, "swarm"))))
    assert determinism.verify_determinism(run, run.lock()) is None
    other = simswarm.run(write(Finding(generate_plan(12, "swarm"))))
    assert determinism.verify_determinism(other, run.lock()) is not None


def test_the_file_in_the_docs_shows_what_it_says():
    page = ROOT / "docs/how-to/hunting.md"
    text = page.read_text().split("# r02.yaml\n")[1].split("```")[0]
    run = simswarm.run(text)
    assert run.outcome.invariant == read(text).violated
    assert run.verdict == "fail"
