"""A managers-only scenario passes only if the faults that it requires have happened."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.hunt import planfile
from simswarm.hunt.raft.plan import Crash, Plan
from simswarm.hunt.raft.run import PASSED, play

LATE = "{at: 3s, crash: all, for: 10ms}"
EARLY = "{at: 10ms, crash: leader, for: 100ms}"
EFFECTIVE = "{at: 600ms, crash: m1, for: 200ms}"


def scenario(*events: str, settings: str = "") -> str:
    lines = "".join(f"- {event}\n" for event in events)
    return (
        "simswarm: 1\n"
        "cluster: {managers: 3, workers: 0, raft: {tick: 50ms, election_tick: 4}}\n"
        f"events:\n{lines}"
        f"x-hunt: {{fault_phase: 1s, clients: 1, {settings}}}\n"
    )


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (LATE, "the fault phase ends at 1s"),
        ("{at: 1s, pause: m2}", "the fault phase ends at 1s"),
        (EARLY, "there was no leader at 10ms"),
        ("{at: 10ms, crash: [m2, leader], for: 10ms}", "there was no leader at 10ms"),
        ("{at: 700ms, pause: m1, for: 10ms}", "already down"),
        ("{at: 700ms, slow: {target: m1, service_time: 2ms}, for: 50ms}", "m1 was down throughout"),
        ("{at: 0s, crash: {target: all, on: snapshot}}", "'snapshot' didn't occur"),
        ("{at: 0s, crash: {target: m2, at_effect: 90000}}", "never reached effect 90000"),
        ("{at: 0s, partition: m2, for: 0s}", "lasts 0s"),
        ("{at: 0s, partition: {groups: [[m1], [m2]], times: 3}, for: 250ms}", "all 3 partitions"),
        ("{at: 0s, link: {from: all, to: all, loss: 0%}}", "changes nothing"),
        ("{at: 0s, link: {from: all, to: all, duplicate: 50%}}", "streams never duplicate"),
        ("{at: 0s, link: {from: all, to: all, drop: SnapshotChunk}}", "no SnapshotChunk"),
        ("{at: 0s, replay: {message: RequestVote, delay: 5s}}", "no message was delivered again"),
        ("{at: 500ms, raft: {do: promote, target: m2}}", "needs a target that is a learner"),
        ("{at: 500ms, raft: {do: add, target: m2}}", "(voters: m1, m2, m3; learners: none)"),
    ],
)
@pytest.mark.slow
def test_a_fault_that_never_happens_leaves_the_run_undecided(event, reason):
    run = simswarm.run(scenario(EFFECTIVE, event))
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.event, premise.line) == ("undecided", 1, 5)
    assert reason in premise.message


FAULTS_OF_M1 = [
    "slow: {target: m1, service_time: 2ms}",
    "clock: {target: m1, drift: 50000ppm}",
    "partition: m1",
    "partition: {groups: [[m1], [m2, m3]]}",
    "link: {from: m2, to: m1, loss: 50%}",
]


@pytest.mark.parametrize("fault", FAULTS_OF_M1)
def test_a_fault_of_a_member_that_has_lost_its_disk_has_no_effect(fault):
    loss = "{at: 600ms, crash: {target: m1, lose: disk}}"
    run = simswarm.run(scenario(loss, f"{{at: 700ms, {fault}, for: 50ms}}"))
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.event) == ("undecided", 1)
    assert "m1 was down throughout the fault" in premise.message


@pytest.mark.parametrize("fault", FAULTS_OF_M1)
def test_a_fault_has_an_effect_if_its_member_restarts_before_it_ends(fault):
    run = simswarm.run(scenario(EFFECTIVE, f"{{at: 700ms, {fault}, for: 150ms}}"))
    assert run.verdict == "pass"


@pytest.mark.parametrize(
    "event",
    [
        "{at: 600ms, crash: leader, for: 100ms}",
        "{at: 0s, crash: {target: all, on: vote, nth: 2}, for: 10ms}",
        "{at: 0s, crash: {target: m2, at_effect: 5}, for: 10ms}",
        "{at: 0s, link: {from: all, to: all, drop: AppendEntries}}",
        "{at: 0s, replay: {message: RequestVote, delay: 10ms}}",
        "{at: 10ms, raft: {do: remove, target: leader, timeout: 900ms}}",
    ],
)
def test_a_run_whose_fault_happens_passes(event):
    run = simswarm.run(scenario(event))
    assert (run.verdict, run.result["warnings"]) == ("pass", [])


@pytest.mark.parametrize(
    "events",
    [
        ["{at: 600ms, crash: {target: m1, lose: disk}, for: 100ms}"],
        ["{at: 600ms, crash: {target: m1, lose: disk}}", "{at: 700ms, restart: m1}"],
    ],
)
def test_a_member_without_its_disk_cannot_be_restarted(events):
    with pytest.raises(ScenarioErrors, match="has lost its disk can't restart"):
        simswarm.run(scenario(*events))


@pytest.mark.parametrize(
    "fault", ["partition: [[m1], [m2], [m3]]", "link: {from: all, to: all, drop: LeaderHeartbeat}"]
)
def test_a_replay_that_bypasses_a_network_fault_leaves_the_run_undecided(fault):
    replay = "{at: 600ms, replay: {message: any, delay: 10ms, share: 100%}}"
    run = simswarm.run(scenario(f"{{at: 600ms, {fault}}}", replay))
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.event) == ("undecided", 1)
    assert "over the blocked link" in premise.message


def test_a_lost_disk_is_not_blamed_if_the_current_voters_still_have_a_quorum():
    removal = "{at: 10ms, raft: {do: remove, target: m4, timeout: 800ms}}"
    loss = "{at: 950ms, crash: {target: m2, lose: disk}}"
    run = simswarm.run(scenario(removal, loss).replace("managers: 3", "managers: 4"))
    assert run.verdict == "undecided"
    assert "no quorum of the previous" in str(run.result)


def test_a_violation_is_reported_without_the_faults_that_it_preempted():
    run = simswarm.run(
        scenario("{at: 600ms, crash: leader, for: 50ms}", LATE, settings="mutant: D01")
    )
    assert (run.verdict, run.unmet_premises) == ("fail", [])


def test_check_warns_about_an_event_after_the_fault_phase():
    (warning,) = planfile.check(scenario(EFFECTIVE, LATE))
    assert warning.code == "W203"
    assert ":5:" in warning.text()


def test_the_locked_scenario_requires_the_same_faults():
    assert simswarm.run(simswarm.run(scenario(EARLY)).lock()).verdict == "undecided"


def test_a_generated_plan_and_its_file_pass_with_a_warning_if_a_fault_has_no_target():
    plan = Plan(fault_phase=500, faults=(Crash(10, "leader", "unsynced", 100),))
    assert play(plan).verdict == PASSED
    run = simswarm.run(planfile.write(planfile.Finding(plan)))
    assert run.verdict == "pass"
    assert run.result["warnings"] == ["event 1 (crash) had no effect: there was no leader at 10ms"]


def request(action: str) -> str:
    return f"{{at: 700ms, raft: {{do: {action}}}}}"


ISOLATED = "{at: 690ms, partition: leader}"


@pytest.mark.parametrize(
    ("events", "reason"),
    [
        ([request("transfer, target: m4")], "didn't take over"),
        ([request("transfer, target: leader")], "didn't take over"),
        (["{at: 0s, crash: m2}", request("transfer, target: m2")], "didn't take over"),
        ([request("campaign, target: m4")], "started no election"),
        ([request("campaign, target: leader")], "started no election"),
        ([request("rotate_key, target: m1")], "x-hunt.encrypted"),
        (["{at: 10ms, raft: {do: write, target: m1}}"], "accepted no write"),
        ([ISOLATED, request("demote, target: leader")], "never committed"),
    ],
)
def test_a_request_that_raft_does_not_carry_out_leaves_the_run_undecided(events, reason):
    text = scenario(*events, settings="spares: 1").replace("phase: 1s", "phase: 1s500ms")
    run = simswarm.run(text)
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.event) == ("undecided", len(events) - 1)
    assert reason in premise.message


@pytest.mark.parametrize(
    "events",
    [
        ["{at: 0s, raft: {do: campaign, target: m1}}", request("transfer, target: m2")],
        [request("rotate_key, target: m1")],
        [ISOLATED, request("write, target: leader")],
    ],
)
def test_a_run_whose_request_is_carried_out_passes(events):
    run = simswarm.run(scenario(*events, settings="encrypted: true"))
    assert (run.verdict, run.result["warnings"]) == ("pass", [])


def test_a_request_without_a_target_is_refused_with_a_hint():
    with pytest.raises(ScenarioErrors, match="target: leader"):
        simswarm.run(scenario(request("rotate_key")))


def test_a_shrunken_group_is_not_said_to_have_lost_disks():
    run = simswarm.run(
        "simswarm: 1\n"
        "cluster: {managers: 2, workers: 0, raft: {tick: 20ms, election_tick: 10}}\n"
        "events: [{at: 600ms, raft: {do: remove, target: m1}}]\n"
        "x-hunt: {fault_phase: 1s, clients: 1}\n"
    )
    assert "after the membership changes" in run.why_undecided


def test_a_possible_change_without_a_leader_is_reported_as_not_accepted():
    outage = "{at: 0s, crash: [m1, m2], for: 1s}"
    run = simswarm.run(scenario(outage, "{at: 500ms, raft: {do: remove, target: m3}}"))
    (premise,) = run.unmet_premises
    assert "no leader accepted" in premise.message


@pytest.mark.parametrize(
    ("first", "reason"),
    [
        (EFFECTIVE, "restarted m1 early, at 750ms"),
        ("{at: 600ms, disk: {target: m1, slow: 5ms}, for: 300ms}", "replaced it on m1 at 700ms"),
    ],
)
def test_a_fault_that_another_fault_cuts_short_leaves_the_run_undecided(first, reason):
    run = simswarm.run(scenario(first, "{at: 700ms, disk: {target: m1, slow: 9ms}, for: 50ms}"))
    assert run.verdict == "undecided"
    assert reason in run.unmet_premises[0].message


@pytest.mark.parametrize("core", [1, 4])
def test_a_core_that_is_no_majority_of_the_members_is_refused(core):
    with pytest.raises(ScenarioErrors, match="core"):
        simswarm.run(scenario(EFFECTIVE, settings=f"core: {core}"))
