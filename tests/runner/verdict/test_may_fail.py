"""A run passes only if its events took effect, and every way to run a scenario says so."""

from __future__ import annotations

import shlex

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.hunt.raft.run import PASSED, UNKNOWN
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.target import SwarmTarget, build_counterexample
from simswarm.live.validate.runs import simulate_in_process
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.runner.progress import waiting
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.testing import simulate
from simswarm.testing.items import _describe_failures

HEAD = """simswarm: 1
cluster: {managers: 1, workers: 1, network: perfect}
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
until: 6s
"""
TYPO = "{id: up, at: 1s, docker: service update --image web:2 shop_web}"
CREATE = "{at: 3s, docker: service create --name api web:1}"
ERROR = "nodes.m1.last_command.error"


def write_scenario(*events: str, expect: str = "at_end: time > 1") -> str:
    return f"{HEAD}events: [{', '.join(events)}]\nexpect: [{{{expect}}}]\n"


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        ("at: 1s, docker: service update --force api", "service api not found"),
        ("at: 1s, docker: {command: service scale api=2, retry: 1s}", "failed"),
        ("at: 1s, scale: {web: 2, api: 2}", "failed"),
        ("every: 2s, rollback: web", "does not have a previous spec"),
        ("at: 1s, leave: all", "'docker swarm leave' failed"),
        ("at: 1s, join: w1", "already part of a swarm"),
        ("at: 6s, scale: {web: 2}", "had not finished"),
        ("at: 1s, patch: w1", "'patch w1' had not finished"),
        ("at: 1s, drain: zone=x", "matched no node"),
        ("at: 1s, crash: [random(workers), followers]", "'followers' matched no node"),
        ("at: 1s, partition: [[w1], [running(api)]]", "'running(api)' matched no node"),
        ("at: 1s, partition: [[all]]", "all nodes are in the same group"),
        ("at: 1s, crash: 'random(2, workers)'", "matched only 1 node"),
        ("at: 1s, image: {'wbe:1': {start: fail}}", "no service uses the image 'wbe:1'"),
        ("at: 1s, push: {web: {healthy: never}}", "no service uses the image 'web'"),
        ("at: 1s, docker: stack rm shop", "Nothing found in stack: shop"),
        ("at: 1s, link: {from: leader, to: m1, loss: 50%}", "both ends are m1"),
        ("at: 1s, crash: {target: w1, at_effect: 9999}", "never reached effect 9999"),
        ("at: 1s, container: web.7", "the container web.7 is not running"),
        ("at: 7s, crash: w1", "the run ended before the event was due"),
        ("when: raft.members > 1, crash: w1", "never became true"),
        ("when: raft.members == 1, crash: w1", "true from the start"),
    ],
)
@pytest.mark.slow
def test_an_event_without_effect_leaves_a_run_undecided_unless_it_may_fail(event, reason):
    run = simswarm.run(write_scenario(f"{{id: it, {event}}}"))
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.name, premise.line) == ("undecided", "event 'it'", 5)
    assert reason in premise.message
    assert simswarm.run(run.lock()).verdict == "undecided"
    allowed = simswarm.run(write_scenario(f"{{id: it, {event}, may_fail: true}}"))
    assert (allowed.verdict, allowed.digest) == ("pass", run.digest)


@pytest.mark.parametrize(
    "event",
    [
        "{at: 1s, docker: {command: service scale api=2, retry: 1s}}",
        "{every: 2s, remove: api}",
        "{at: 1s, restart: all}",
        "{at: 1s, docker: stack services shop}",
        "{at: 0s, crash: {target: w1, at_effect: 1}}",
        "{at: 1s, image: {'docker.io/library/web:1': {pull: 1s}}}",
        "{at: 1s, push: {'web:2': {}}}, {at: 2s, update: {service: web, image: 'web:2'}}",
        "{at: 1s, push: {'web:2': {}}}, {at: 2s, docker: '--host w1 pull web:2'}",
        "{at: 1s, drain: w1, for: 5s}",
    ],
)
@pytest.mark.slow
def test_one_success_is_enough(event):
    assert simswarm.run(write_scenario(event, CREATE)).verdict == "pass"


@pytest.mark.parametrize(
    ("expect", "unmet"),
    [
        (f"eventually: \"{ERROR}.contains('shop_web')\"", ["event 2 (rollback)"]),
        (f"at_end: \"{ERROR} != ''\"", ["event 'up'"]),
        ("at_end: \"events.up.error != ''\"", ["event 2 (rollback)"]),
        ("never: \"nodes.w1.last_command.error == 'x'\"", ["event 'up'", "event 2 (rollback)"]),
    ],
)
def test_an_expectation_allows_only_the_failure_that_it_has_read(expect, unmet):
    run = simswarm.run(write_scenario(TYPO, "{at: 3s, rollback: web}", expect=expect))
    assert run.expectations[0].verdict == "pass"
    assert [premise.name for premise in run.unmet_premises] == unmet


@pytest.mark.parametrize(
    ("fault", "verdict"),
    [
        ("crash: w1", "pass"),
        ("crash: {target: w1, lose: disk}", "undecided"),
        ("pause: w1", "undecided"),
        ("pause: all, for: 1s", "pass"),
        ("clock: {target: w1, jump: 1s}, for: 1s", "undecided"),
        ("clock: {target: w1, jump: 1s}, for: 3s", "pass"),
    ],
)
def test_a_fault_on_a_node_that_is_down_counts_only_if_the_node_gets_it(fault, verdict):
    crash = "{at: 1s, crash: {target: w1, lose: nothing}, for: 3s}"
    assert simswarm.run(write_scenario(crash, f"{{at: 2s, {fault}}}")).verdict == verdict


@pytest.mark.parametrize("target", ["zone=x", "running(wbe)", "random(labels.disk==sdd)"])
def test_a_cluster_refuses_a_selector_that_matches_no_node(target):
    cluster = simswarm.Cluster(managers=1, workers=0)
    with pytest.raises(NotFound, match="matched no node"):
        cluster.crash(target)
    cluster.act(crash=target, may_fail=True)


@pytest.mark.parametrize("target", ["web.9", "wbe.1"])
def test_a_cluster_refuses_a_fault_of_a_container_that_does_not_run(target):
    cluster = simswarm.Cluster(managers=1, workers=0)
    cluster.docker("service create --name web nginx")
    cluster.advance(until="converged")
    with pytest.raises(NotFound, match=f"the container {target} is not running"):
        cluster.act(container=target)
    with pytest.raises(InvalidSpec, match="'target' is missing"):
        cluster.act(container={"task": target})
    cluster.act(container=target, may_fail=True)
    cluster.act(container="web.m1")


def test_an_image_counts_as_used_if_a_later_command_uses_it():
    cluster = Cluster(managers=1, workers=0)
    cluster.act(image={"web:1": {"start": "1s"}})
    assert "may_fail" in cluster.scenario()
    cluster.docker("service create --detach --name web web:1")
    cluster.advance("4s")
    assert "may_fail" not in cluster.scenario()


def test_a_failing_run_still_fails():
    assert simswarm.run(write_scenario(TYPO, expect="at_end: time < 1")).verdict == "fail"


@pytest.mark.parametrize("action", ["rollback: web", "crash: followers"])
def test_an_expectation_can_count_from_an_event_that_may_fail(action):
    event = f"{{id: it, at: 1s, {action}, may_fail: true}}"
    text = write_scenario(event, expect="eventually: time > 2, after: it")
    assert simswarm.run(text).verdict == "pass"


@pytest.mark.parametrize(
    ("event", "window", "unmet"),
    [
        (TYPO, "1s..5s", ["event 'up'"]),
        (TYPO.replace("}", ", may_fail: true}"), "1s..5s", []),
        ("{at: 1s, crash: followers}", "1s..5s", ["event 1 (crash)"]),
        ("{after: nemesis, note: over}", "7s..9s", ["event 1 (note)", "nemesis"]),
    ],
)
def test_a_nemesis_allows_no_event_of_the_scenario_to_fail(event, window, unmet):
    nemesis = f"nemesis: {{between: {window}, every: 1s, for: 1s}}"
    run = simswarm.run(write_scenario(event) + nemesis)
    assert [premise.name for premise in run.unmet_premises] == unmet


@pytest.mark.parametrize(
    ("events", "is_excused"),
    [
        # The deploy creates its network before Docker refuses the service.
        ("{at: 1s, deploy: {b: {services: {b: {image: 'b:1', ports: ['80:80']}}}}}", False),
        ("{at: 1s, pause: m1}, {at: 2s, scale: {web: 2}}", True),
    ],
    ids=["refused after some output", "no response"],
)
def test_a_nemesis_excuses_only_a_command_whose_outcome_is_unknown(events, is_excused):
    nemesis = "nemesis: {between: 3s..5s, every: 1s, for: 1s, pick: [partition]}"
    run = simswarm.run(write_scenario(events) + nemesis)
    assert run.failed_events
    assert ("command" not in [premise.cause for premise in run.unmet_premises]) == is_excused


def test_gossip_that_never_settles_is_reported(monkeypatch):
    monkeypatch.setattr(waiting, "describe_missed_join", lambda view: "m1 doesn't know w1")
    run = simswarm.run(f"{HEAD}traffic: [{{to: web, rate: 1/s}}]")
    assert run.verdict == "undecided"
    assert "m1 doesn't know w1" in run.unmet_premises[0].message


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("run s.yaml", "UNDECIDED  event 'up'"),
        ("run s.yaml --format json", "event 'up'"),
        ("run s.yaml --format junit", 'errors="1"'),
        ("run s.yaml --format github", "::error file=s.yaml,line=5"),
        ("run s.yaml --fork-at 2s --with 'crash: followers'", "UNDECIDED  event 'fork'"),
        pytest.param("sweep s.yaml --seeds 1..1 -j 1", "event 'up'", marks=pytest.mark.slow),
    ],
)
def test_commands_name_the_event(command, text, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "s.yaml").write_text(write_scenario(TYPO, expect="leader_elected: 5s"))
    assert run_command(shlex.split(command)) == 3
    assert text in capsys.readouterr().out


def test_a_test_fails_if_an_expectation_is_undecided():
    with pytest.raises(AssertionError, match="the run ended before"):
        simulate(write_scenario(expect="eventually: time > 20, within: 1m"))


def test_tests_pages_and_validations_name_the_event():
    text = write_scenario(TYPO)
    with pytest.raises(AssertionError, match="event 'up'"):
        simulate(text)
    run = simswarm.run(text)
    assert next(_describe_failures(run)).startswith("undecided  event 'up'")
    assert "event 'up'" in run._recording().heading().summary
    (sample,) = simulate_in_process(run.lock(), [1])
    assert [outcome.verdict for outcome in sample.outcomes.values()] == ["undecided"]


@pytest.mark.parametrize(("listen", "verdict"), [("0s", PASSED), ("never", UNKNOWN)])
def test_a_hunt_allows_failed_commands_but_needs_a_successful_request(listen, verdict):
    traffic = f'traffic: [{{to: web, rate: 2/s}}]\nimages: {{"web:1": {{listen: {listen}}}}}'
    hunt = SwarmTarget(
        format_locked_scenario(load_scenario(write_scenario(TYPO) + traffic)),
        "no-faults",
        recovery=("a leader after the faults",),
    )
    ((_, outcome),) = hunt.run_seeds([1])
    assert outcome.verdict == verdict


def test_a_counterexample_marks_the_events_that_failed():
    scenario = load_scenario(write_scenario(TYPO, CREATE, expect="at_end: time < 1"))
    saved = load_scenario(build_counterexample(1, scenario, run_scenario(scenario), 2).text)
    assert [event.may_fail for event in saved.events] == [True, None]


def test_a_recorded_cluster_marks_the_events_that_failed():
    swarm = Cluster(1, 1)
    with pytest.raises(CommandFailed):
        swarm.docker("service rm web")
    swarm.crash("w1")
    swarm.crash("followers")
    swarm.advance("1s")
    run, is_same = swarm.replay(swarm.scenario())
    assert (run.verdict, is_same) == ("pass", True)
    assert [event.may_fail for event in run.scenario.events] == [True, None, True]


@pytest.mark.parametrize(
    ("expect", "may_fail", "verdict"),
    [
        ('never: "has(services.api)"', "true", "pass"),
        ('never: "has(services.api)"', "false", "pass"),
        ("running: {service: api, at_most: 0}", "true", "undecided"),
        ("running: {service: api, at_most: 0}", "false", "fail"),
    ],
)
def test_an_intended_refusal_to_create_a_service_fails_no_expectation(expect, may_fail, verdict):
    command = "service create --name api --secret missing nginx"
    event = f"{{at: 1s, docker: {command}, may_fail: {may_fail}}}"
    scenario = f"simswarm: 1\nevents: [{event}]\nexpect: [{expect}]\nuntil: 5s\n"

    [result] = simswarm.run(scenario).expectations

    assert result.verdict == verdict
