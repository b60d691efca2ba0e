"""The report of a failed managers-only run shows the state in which the run ended."""

from __future__ import annotations

import re
from itertools import count

import pytest

import simswarm
from simswarm.cli.app import run as run_cli
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.operator import SentRequest, fold_requests
from simswarm.hunt.result import perform
from simswarm.report.viewer.raft_trace import extract_raft_steps
from simswarm.swarm.raft import Raft
from simswarm.testing import simulate
from simswarm.testing.failures import CheckFailed, get_runs, save_run
from simswarm.testing.raft_examples import RaftExample

pytestmark = pytest.mark.usefixtures("raft_mutants")

GROUP = """
simswarm: 1
cluster: {managers: 3, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}
"""
HEALTHY = GROUP + "x-hunt: {fault_phase: 1s, clients: 1}"
REFUSED_TRANSFER = GROUP + "x-hunt: {mutant: E34, fault_phase: 1s, transfer_to_all: true}"
TWO_CHANGES = (
    GROUP + "events: [{at: 900ms, raft: {do: add, target: m4}},"
    " {at: 900ms, raft: {do: learn, target: m5}}]\n"
    "x-hunt: {mutant: M02, fault_phase: 1s, clients: 1, spares: 2}"
)


def describe(run) -> str:
    return "\n".join(run.describe_failure())


def has_few_entries(members: dict[str, Raft]) -> bool:
    return all(raft.last_index < 5 for raft in members.values())


@pytest.mark.slow
@pytest.mark.usefixtures("without_step_rules")
def test_the_report_of_a_refused_transfer_shows_its_cause_on_one_screen():
    report = describe(simswarm.run(REFUSED_TRANSFER, set={"cluster.raft.pre_vote": True}))
    request = re.search(r"asks (m\d) to transfer leadership to (m\d) \(\d+ times, until", report)
    leader, target = request.groups()
    assert re.search(
        rf"{target}  from {leader} .*: TimeoutNow: .*\n +=> becomes precandidate .*\n.*: PreVote: "
        rf"(.|\n)* to {target}: PreVoteReply: term 1, refused",
        report,
    )
    assert re.search(rf"{leader}  leader in term 1, .*\n.*; voters m1 m2 m3.*\n +match ind", report)
    assert re.search(rf"last response to a client: .* to {leader} succeeded at index \d+", report)
    assert report.count("\n") < 40


def test_the_last_response_may_be_a_refusal_of_the_write_that_tests_recovery(monkeypatch):
    monkeypatch.setattr(HuntNode, "on_call", lambda node, call: node._redirect_to_leader(call.id))
    run = simswarm.run(HEALTHY, set={"x-hunt.clients": 0})
    response = run.outcome.last_state.response
    assert re.search(r"'write probe' to (m\d) was refused, the leader is \1", response)


def test_the_steps_end_where_a_users_invariant_failed_and_do_not_call_it_again():
    calls = []

    def invariant(members):
        calls.append(None)
        return has_few_entries(members)

    run = perform(simswarm.load_scenario(HEALTHY), invariant=invariant)
    calls.clear()
    steps, state = describe(run).split("in the end")
    assert not calls
    assert re.search(r"violating step\n.*\n +before: .*up to 4,.*\n +after: .*up to 5,", steps)
    assert re.findall(r"log: 1–(\d)", state).count("5") == 1
    assert "last response to a client: " in state


def test_the_steps_are_recorded_with_the_same_checks():
    run = perform(simswarm.load_scenario(TWO_CHANGES), checks="clients")
    assert run.outcome.at > 1  # All checks would end the run at the second change.
    assert extract_raft_steps(run._recording().records)[-1].t > 1e9


def test_a_second_run_that_differs_is_not_shown(monkeypatch):
    run = simswarm.run(HEALTHY)
    monkeypatch.setattr(HuntNode, "on_call", lambda node, call: None)
    report = describe(run)
    assert "the messages can't be shown" in report
    assert "leader in term 1" in report


def test_only_equal_requests_in_quick_succession_are_folded():
    times = count(0, 10**9)
    requests = [SentRequest(next(times), name, "campaign") for name in ("m1", "m2", "m1", "m1")]
    requests.append(SentRequest(9 * 10**9, "m1", "campaign"))
    assert fold_requests(requests, max_gap=2 * 10**9) == [
        (0, "the operator asks m1 to campaign (3 times, until 3.000s)"),
        (10**9, "the operator asks m2 to campaign"),
        (9 * 10**9, "the operator asks m1 to campaign"),
    ]


@pytest.mark.slow
def test_run_replay_and_shrink_print_the_requests_and_the_state_once(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.yaml").write_text(TWO_CHANGES)
    for command in ("run a.yaml", "replay last", "shrink last"):
        run_cli(command.split())
        output = "".join(capsys.readouterr())
        assert len(re.findall(r"the operator asks m\d to add voter m4", output)) == 1
        assert output.count("in the end\n") == 1
        assert output.count("last response to a client") == 1
    (tmp_path / "a.yaml").write_text(HEALTHY)
    assert run_cli(["run", "a.yaml"]) == 0
    assert "in the end" not in capsys.readouterr().out


@pytest.mark.slow
def test_the_look_line_opens_the_failure_of_a_users_invariant(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(CheckFailed) as failed:
        simulate(RaftExample(simswarm.run(HEALTHY).finding), invariant=has_few_entries)
    assert "in the end" in failed.value.__notes__[0]
    saved = save_run(get_runs()[-1], tmp_path, "test_logs", "pytest", by_check=True)
    label, program, *arguments = saved.lines()[2].split()
    assert (label, program, arguments[0]) == ("look", "simswarm", "view")
    assert run_cli([*arguments, "--out", "page.html"]) == 0
    page = (tmp_path / "page.html").read_text()
    assert "has_few_entries: it returned False" in page
    assert re.findall(r"appends entr[^<]*?(\d+)</li>", page)[-1] == "5"


def test_the_story_includes_the_step_that_was_judged():
    def has_no_leader(members):
        return not any(raft.leader for raft in members.values())

    run = perform(simswarm.load_scenario(HEALTHY), invariant=has_no_leader)
    assert run.story()[-1].endswith("is leader, term 1")
