"""The series of a service's healthy containers, its summary `impact`, and the table."""

from __future__ import annotations

from collections import Counter
from itertools import accumulate, pairwise

import pytest
from hypothesis import given, settings

import simswarm
from simswarm.cli.show import format_impact
from simswarm.report.facts.history import Impact, Period
from simswarm.report.impact import format_impact_table
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.testing import scenarios
from tests.searches import scale_examples

ON_WORKERS = {"placement": {"constraints": ["node.role == worker"]}}


def run_service(deploy, *events, workers=2, **keys):
    return simswarm.run(
        {
            "simswarm": 1,
            "begin": "converged",
            "cluster": {"managers": 1, "workers": workers},
            "stack": {"services": {"app": {"image": "app:1", "deploy": ON_WORKERS | deploy}}},
            "events": list(events),
            **keys,
        }
    )


def format_table(run):
    return format_impact({"": (run.result, run.trace)})


# ── the result ───────────────────────────────────────────────────────────────────────────────


def test_a_fault_before_the_first_convergence_starts_the_count():
    run = simswarm.run(
        {
            "simswarm": 1,
            "cluster": {"managers": 3, "workers": 2},
            "images": {"web:1": {"pull": "25s"}},
            "stack": {"services": {"web": {"image": "web:1", "deploy": {"replicas": 5}}}},
            "events": [{"id": "outage", "at": "20s", "crash": "leader"}],
            "expect": [{"converged": {"after": "outage", "within": "90s"}}],
        }
    )
    impact = run.result["impact"]["web"]
    assert (impact["lowest"], impact["nodes_before"]) == (0, {})
    assert impact["seconds_too_few"] == pytest.approx(run.expectations[0].measured, abs=1)


def test_a_service_that_is_created_after_a_fault_counts_from_its_creation():
    create = {"at": "2s", "docker": "service create --detach --name late --replicas 3 app:1"}
    run = run_service({}, {"at": "1s", "crash": "w1"}, create, until="60s")
    assert run.result["impact"]["late"]["seconds_too_few"] > 5


def test_a_dip_counts_from_the_crash_although_the_managers_notice_it_later():
    run = run_service({}, {"at": "10s", "crash": "running(app)"})
    old, new = sorted(run.result["services"]["app"]["tasks"], key=lambda task: task["created"])
    impact = run.result["impact"]["app"]
    assert (impact["lowest"], impact["highest"], impact["seconds_too_many"]) == (0, 1, 0)
    assert impact["seconds_too_few"] == pytest.approx(new["started"] - 10, abs=0.2)
    assert (impact["nodes_before"], impact["nodes_after"]) == ({old["node"]: 1}, {new["node"]: 1})


def test_a_task_behind_a_partition_counts_beside_its_replacement():
    run = run_service({}, {"at": "10s", "partition": [["running(app)"]], "for": "2m"})
    impact = run.result["impact"]["app"]
    assert (impact["lowest"], impact["highest"], impact["seconds_too_few"]) == (1, 2, 0)
    assert 100 < impact["seconds_too_many"] < 110


def test_the_first_deploy_counts_only_if_it_never_completes():
    complete = run_service({"replicas": 4}, begin=None).result["impact"]["app"]
    assert (complete["lowest"], complete["seconds_too_few"]) == (4, 0)
    limited = {"replicas": 4, "placement": {"max_replicas_per_node": 1}}
    impact = run_service(limited, begin=None, until="30s").result["impact"]["app"]
    assert (impact["lowest"], impact["highest"], impact["nodes_before"]) == (0, 3, {})
    assert impact["seconds_too_few"] == pytest.approx(30, abs=0.1)


def test_a_crash_at_time_zero_comes_after_the_initial_placement():
    run = run_service({"replicas": 2}, {"at": "0s", "crash": "w1"})
    assert run.result["impact"]["app"]["nodes_before"] == {"w1": 1, "w2": 1}


def test_the_desired_number_follows_a_scale():
    run = run_service({"replicas": 2}, {"at": "10s", "scale": {"app": 4}}, until="1m")
    impact = run.result["impact"]["app"]
    assert 0 < impact["seconds_too_few"] < 2
    assert (impact["highest"], impact["seconds_too_many"]) == (4, 0)


@pytest.mark.parametrize(
    ("event", "too_few", "too_many"),
    [
        ({"pause_node": "w1"}, 0, 0),
        ({"drain": "w1"}, 0, 3),
        ({"join": "w3"}, 3, 0),
        ({"docker": "service update -d --constraint-add node.hostname==w2 app"}, 0, 3),
        ({"remove": {"service": "app"}}, 0, 3),
    ],
    ids=str,
)
def test_a_global_service_is_desired_on_each_eligible_node(event, too_few, too_many):
    run = run_service({"mode": "global"}, {"at": "10s", **event}, until="1m")
    impact = run.result["impact"]["app"]
    assert impact["seconds_too_few"] == pytest.approx(too_few, abs=0.5)
    assert impact["seconds_too_many"] == pytest.approx(too_many, abs=0.5)


@pytest.mark.parametrize("event", [{"crash": "w1"}, {"partition": [["w1"]]}], ids=str)
def test_a_global_service_is_desired_on_a_lost_node_until_swarm_marks_it_down(event):
    run = run_service({"mode": "global"}, {"at": "10s", **event}, until="1m")
    (down,) = (record.t for record in run.trace if record.get("to", None) == "down")
    impact = run.result["impact"]["app"]
    expected = (down - 10, 0) if "crash" in event else (0, 60 - down)
    assert (impact["seconds_too_few"], impact["seconds_too_many"]) == pytest.approx(expected)


def test_a_global_service_stays_desired_on_its_nodes_through_a_start_first_rollback():
    update = {"order": "start-first", "failure_action": "rollback"}
    run = run_service(
        {"mode": "global", "update_config": update},
        {"at": "2s", "update": {"service": "app", "image": "app:2"}, "may_fail": True},
        images={"app:2": {"start": "fail"}},
        expect=[{"availability": {"service": "app", "min": "100%"}}],
        until="20s",
    )
    impact = run.result["impact"]["app"]
    assert (run.verdict, impact["seconds_too_few"], impact["seconds_too_many"]) == ("pass", 0, 0)


def test_jobs_and_one_off_commands_have_no_impact_and_no_row():
    once = {"restart_policy": {"condition": "none"}}
    job = {"mode": "replicated-job"}
    for run in (
        run_service(once, one_shot=["app"]),
        run_service(job, images={"app:1": {"job": "1s"}}),
    ):
        assert run.result["impact"] == {}
        assert format_table(run) == []


STACK = {
    "services": {
        "web": {"image": "web:1", "deploy": {"replicas": 4}},
        "db": {"image": "db:1", "healthcheck": {"test": "pg_isready", "interval": "3s"}},
    }
}


@pytest.mark.slow
@settings(max_examples=scale_examples(20))
@given(scenarios(stack=STACK, operations=False, min_events=2))
def test_the_impact_is_what_the_engines_themselves_hold(example):
    runner = ScenarioRunner(simswarm.load_scenario(example.text), RunOptions(until=150 * SECOND))
    runner.form()
    world, containers = runner.world, {}
    # Removing a container takes longer than one slice, so none escapes.
    for t in range(0, 150 * SECOND + 1, 100 * MILLISECOND):
        runner.advance(t)
        for name, host in world.hosts.items():
            containers |= dict.fromkeys(host.engine.containers.values(), name)
    runner.play()
    run = runner.finish()
    result = run.result
    faults = [record.t_ns for record in run.trace if record.kind == "fault.begin"]
    end = round(result["simulated_seconds"] * SECOND)

    for service, replicas in (("web", 4), ("db", 1)):
        changes, nodes = Counter({end: 0}), Counter()
        for container, node in containers.items():
            since = container.healthy_at if service == "db" else container.started
            if container.config.service == service and since is not None:
                changes[max(0, since - world.origin)] += 1
                if until := container.unhealthy_at or container.ended:
                    changes[max(0, until - world.origin)] -= 1
                else:
                    nodes[node] += 1
        specs = (record for record in run.trace if record.kind == "service.spec")
        created = next((spec.t_ns for spec in specs if spec.get("service") == service), 0)
        latest_start = max(faults[0], created) if faults else end
        times = sorted({*changes, latest_start})
        counts = list(accumulate(changes[t] for t in times))
        first = next(
            (
                i
                for i, count in enumerate(counts)
                if count >= replicas or (faults and times[i] == latest_start)
            ),
            None,
        )
        impact = result["impact"][service]
        assert impact["nodes_after"] == nodes
        if first is None:
            assert impact["lowest"] == 0
            continue
        spans = list(zip(pairwise(times[first:]), counts[first:], strict=False))
        too_few = sum(b - a for (a, b), count in spans if count < replicas)
        too_many = sum(b - a for (a, b), count in spans if count > replicas)
        assert (impact["lowest"], impact["highest"]) == (min(counts[first:]), max(counts[first:]))
        assert impact["seconds_too_few"] == too_few / SECOND
        assert impact["seconds_too_many"] == too_many / SECOND


# ── the table ────────────────────────────────────────────────────────────────────────────────


def build_impact(desired, counts, before, after):
    """Return an impact in which each count lasts for ten seconds."""
    periods = (
        Period(10 * SECOND * index, 10 * SECOND * (index + 1), healthy, desired)
        for index, healthy in enumerate(counts)
    )
    return Impact(tuple(periods), before, after)


def test_the_strip_shows_shares_for_one_and_for_a_hundred_replicas():
    impacts = {
        "db": build_impact(1, [1, 0, 2, 1], {"w1": 1}, {"w2": 1}),
        "web": build_impact(100, [100, 1, 99, 100], {"w1": 50, "w2": 50}, {"w1": 50, "w2": 50}),
    }
    assert format_impact_table({"": impacts}, width=98) == [
        "healthy  0s      10s     20s     30s       lowest    too few  too many         w1   w2",
        "db       ▇▇▇▇▇▇▇▇00000000++++++++▇▇▇▇▇▇▇▇  0 of 1    10.0 s   10.0 s, up to 2  1→0  0→1",
        "web      ▇▇▇▇▇▇▇▇▁▁▁▁▁▁▁▁▅▅▅▅▅▅▅▅▇▇▇▇▇▇▇▇  1 of 100  20.0 s   -                50   50",
        "(▇ as desired, ▁▅ fewer, 0 none, + more, 1→2 on that node at the start and at the end)",
    ]


def test_a_short_dip_is_visible_in_a_long_run():
    periods = (Period(0, 5, 1, 1), Period(5, 6, 0, 1), Period(6, 3600 * SECOND, 1, 1))
    lines = format_impact_table({"": {"db": Impact(periods, {}, {})}}, width=98)
    assert lines[1].split()[1] == "0" + "▇" * 31


def test_with_many_nodes_and_services_only_those_that_changed_are_shown():
    before = {f"w{number}": 1 for number in range(1, 101)}
    after = {node: 2 if node == "w3" else 1 for node in before if node != "w70"}
    impacts = {f"calm{number}": build_impact(1, [1], {"m1": 1}, {"m1": 1}) for number in range(20)}
    impacts["long-name-" * 6] = build_impact(100, [100, 99, 100], before, after)
    lines = format_impact_table({"": impacts}, width=98)
    assert max(map(len, lines)) <= 98
    assert lines[2].split() == ["on", "node", "w70", "w3"]
    assert lines[4] == "not shown: 98 nodes without a change"
    assert lines[-1] == "20 other services kept all replicas on the same nodes"
