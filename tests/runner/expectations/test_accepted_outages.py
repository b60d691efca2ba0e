"""`unless_down` accepts the outages of the listed services, and nothing else."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import load_data
from simswarm.swarm.base.time import SECOND
from tests.runner.expectations.harness import Stage
from tests.searches import scale_examples

Document = dict[str, Any]

CRASH = {"id": "e", "at": "5s", "crash": "w1", "for": "20s"}
REQUESTS = {"flow": "users", "failed_requests": 0}
DOWNTIME = {"service": "web", "max_downtime": "3s"}


def on(constraint: str) -> Document:
    return {"placement": {"constraints": [f"node.{constraint}"]}}


def restart(service: str, at: str) -> Document:
    return {"at": at, "update": {"service": service, "force": True}}


def build(events: list[Document], limit: Document = REQUESTS, **keys: Any) -> Document:
    """Return a scenario in which `web` on the manager calls `db`, which is pinned to w1."""
    web = {"image": "web:1", "ports": ["80:80"], "deploy": on("hostname == m1")}
    db = {"image": "db:1", "volumes": ["data:/data"], "deploy": on("hostname == w1")}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": web, "db": db}, "volumes": {"data": {}}},
        "applications": {"web": {"calls": ["db"]}},
        "events": events,
        "expect": [{"availability": {"unless_down": ["db"], **limit}}],
    }
    if "flow" in limit:
        scenario["traffic"] = [{"name": "users", "to": "web", "rate": "1/s", "entry": ["m1"]}]
    return scenario | keys


def evaluate(scenario: Document) -> tuple[str, str]:
    (result,) = simswarm.run(scenario).expectations
    return result.verdict, result.message


slow = pytest.mark.slow


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME, DOWNTIME | {"flow": "users"}])
@pytest.mark.parametrize(
    "event",
    [CRASH, restart("db", "5s")],
    ids=["crash", "update"],
)
def test_an_outage_of_a_listed_service_passes_and_is_reported(event, limit):
    verdict, message = evaluate(build([event], limit))
    assert verdict == "pass"
    happened = r"db was down for \d+\.\d s( and \d+ requests failed then or in the 30 s after)?"
    assert re.match(rf"{happened} \(accepted\); apart from that, ", message)
    assert evaluate(build([event], limit | {"unless_down": [], "max_downtime": "2s"}))[0] == "fail"


def test_requests_in_flight_are_accepted_but_earlier_failures_are_not():
    scenario = build([CRASH], applications={"web": {"calls": ["db"]}, "db": {"takes": "3s"}})
    assert evaluate(scenario)[0] == "pass"
    # These requests fail after a slow one was sent, but before the outage begins.
    scenario["traffic"][0]["entry"] = ["m1", "w2"]
    scenario["traffic"][0] |= {"balancer": "dns", "timeout": "4s"}
    scenario["events"] = [{"at": "0s", "crash": "w2", "for": "6s"}, CRASH | {"at": "12s"}]
    assert evaluate(scenario)[0] == "fail"


def test_a_row_counts_the_accepted_failures_and_a_percentage_refers_to_all_requests():
    limit = REQUESTS | {"failed_requests": "1%", "during": "0s..70s"}
    run = simswarm.run(build([CRASH], limit))
    failed = len(list(run.trace.records("request.failed")))
    accepted = f" s and {failed} requests failed then or in the 30 s after (accepted)"
    expected = f"{accepted}; apart from that, 0 of 70 requests"
    assert expected in run.expectations[0].message


@slow
@settings(max_examples=scale_examples(15))
@given(
    events=st.lists(
        st.sampled_from([CRASH, restart("db", "9s"), restart("web", "2s")]), max_size=2
    ),
    late_event=st.sampled_from([restart("web", "20s"), restart("db", "3s")]),
    rates=st.lists(st.integers(1, 2), min_size=1, max_size=2),
    start=st.integers(0, 25),
    limit=st.sampled_from([0, "1%", "90%"]),
)
def test_the_accepted_and_the_counted_failures_add_up_to_those_of_the_window(
    events, late_event, rates, start, limit
):
    events = [{key: event[key] for key in event.keys() - {"id"}} for event in (*events, late_event)]
    check = {"service": "web", "failed_requests": limit, "during": f"{start}s..75s"}
    traffic = [
        {"name": f"flow{index}", "to": "web", "rate": f"{rate}/s", "entry": ["m1"]}
        for index, rate in enumerate(rates)
    ]
    run = simswarm.run(build(events, check, traffic=traffic, until="85s"))
    records = run.trace.records("request.failed")
    failed = sum(start <= record.t - record.duration < 75 for record in records)
    message = run.expectations[0].message
    accepted = re.search(r"(\d+) requests? failed then or in the 30 s after \(accepted\)", message)
    counted = re.findall(r"(\d+) (?:failed request|of \d+ requests|in all flows)", message)
    assert int(accepted[1] if accepted else 0) + int(counted[-1]) == failed, message


@slow
@pytest.mark.parametrize(
    ("limit", "entry"),
    [
        (
            REQUESTS | {"failed_requests": "1%"},
            r"\d+ failed requests, accepted; apart from that, 0% failed requests",
        ),
        (DOWNTIME, r"[\d.]+ s down, accepted; apart from that, 0 s down"),
    ],
)
def test_a_sweep_shows_what_was_accepted(limit, entry, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "outage.yaml").write_text(json.dumps(build([CRASH], limit)))
    run_command(["sweep", "outage.yaml", "--seeds", "1", "-j", "1", "--format", "junit"])
    assert re.search(entry, capsys.readouterr().out)


@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
def test_a_database_that_never_returns_does_not_pass(limit):
    verdict, message = evaluate(build([{"at": "5s", "crash": "w1"}], limit, until="40s"))
    assert verdict == "undecided"
    assert message.startswith("db was still down when the window ended; the window must last")


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
def test_a_caller_that_never_recovers_does_not_pass(limit):
    scenario = build([CRASH, {"at": "10s", "scale": {"web": 0}}], limit)
    assert evaluate(scenario)[0] == "fail"
    scenario["expect"][0]["availability"] |= {"max_downtime": "1m", "during": "0s..70s"}
    scenario["expect"][0]["availability"].pop("failed_requests", None)
    verdict, message = evaluate(scenario)
    assert (verdict, message.endswith("after db had returned")) == ("undecided", True)


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
@pytest.mark.parametrize("is_deployed_later", [False, True])
def test_a_first_start_is_no_outage(limit, is_deployed_later):
    scenario = build([restart("web", "10s")], limit | {"max_downtime": "1s", "during": "9s..end"})
    del scenario["begin"]
    if is_deployed_later:
        scenario["expect"][0]["availability"]["unless_down"] = ["late"]
        late = {"services": {"late": {"image": "late:1"}}}
        scenario["events"].append({"at": "30s", "deploy": {"stack": late}})
    verdict, message = evaluate(scenario)
    assert (verdict, "accepted" in message) == ("fail", False)


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME, {"flow": "users", "max_downtime": "3s"}])
@pytest.mark.parametrize(
    ("needs", "verdict"),
    [
        ({}, "fail"),
        ({"web": "idle"}, "fail"),
        ({"web": "db"}, "pass"),
        ({"web": "idle", "idle": "db"}, "pass"),
    ],
)
def test_the_recovery_exempts_only_callers_whose_needs_lead_to_the_outage(needs, verdict, limit):
    release = {"at": "12s", "update": {"service": "web", "image": "web:2"}}
    limit = limit | {"unless_down": ["db", "idle"]}
    scenario = build([restart("db", "1s"), release], limit, images={"web:2": {"listen": "8s"}})
    scenario["stack"]["services"]["idle"] = {"image": "idle:1"}
    for caller, needed in needs.items():
        scenario["applications"].setdefault(caller, {})["needs"] = {needed: "exit"}
    assert evaluate(scenario)[0] == verdict


@slow
def test_an_exempt_callee_does_not_hide_another_callee_that_is_down():
    events = [restart("db", "1s"), {"at": "10s", "scale": {"api": 0, "cache": 0}}]
    scenario = build([*events, {"at": "25s", "scale": {"api": 1, "cache": 1}}], DOWNTIME)
    scenario["stack"]["services"] |= {"api": {"image": "api:1"}, "cache": {"image": "cache:1"}}
    scenario["applications"] = {
        "web": {"calls": ["api"]},
        "api": {"needs": {"db": "exit"}, "calls": []},
    }
    assert evaluate(scenario)[0] == "pass"
    scenario["applications"]["api"]["calls"] = ["cache"]
    verdict, message = evaluate(scenario)
    assert (verdict, "because cache is down" in message) == ("fail", True)


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
def test_a_short_window_is_undecided_and_names_the_length_that_passes(limit):
    def evaluate_window(length: int) -> tuple[str, str]:
        return evaluate(build([CRASH], limit | {"during": f"e..e + {length}s"}, until="70s"))

    (needed,) = map(int, re.findall(r"at least (\d+) s instead of 10.0 s", evaluate_window(10)[1]))
    assert evaluate_window(needed - 1)[0] == "undecided"
    assert evaluate_window(needed)[0] == "pass"


@slow
@pytest.mark.parametrize(
    ("fault", "verdict"),
    [
        ({"pause": "w1"}, "pass"),
        ({"crash": {"target": "w1", "containers": "run"}}, "pass"),
        ({"partition": [["w1"]]}, "pass"),
        ({"partition": {"groups": [["w1"]], "only": "gossip"}}, "pass"),
        ({"partition": {"groups": [["w1"]], "only": "overlay"}}, "pass"),
        ({"partition": [["m1"], ["w1"], ["w2"]]}, "fail"),
    ],
)
def test_a_task_that_the_majority_cannot_reach_does_not_serve(fault, verdict):
    assert evaluate(build([{"at": "0s", "for": "30s", **fault}]))[0] == verdict


@slow
def test_an_outage_lasts_exactly_while_no_replica_is_within_reach():
    events = [{"at": "1s", "pause": "w2", "for": "6s"}]
    events.append({"at": "3s", "partition": [["w1"]], "for": "2500ms"})
    scenario = build(events, DOWNTIME)
    scenario["stack"]["services"]["db"]["deploy"] = {"replicas": 2, **on("role == worker")}
    assert evaluate(scenario)[1].startswith("db was down for 2.5 s (accepted);")


@slow
def test_a_proxy_may_take_its_time_to_find_the_listed_service():
    events = [{"at": "1s", "scale": {"db": 0}}, {"at": "22s", "scale": {"db": 1}}]
    scenario = build(events, applications={"proxy": {"resolve": "20s"}})
    services = scenario["stack"]["services"]
    services["proxy"] = services.pop("web") | {"image": "proxy:1"}
    services["db"]["deploy"]["labels"] = {"role": "db"}
    for to in ("db", "labels.role==db"):
        scenario["traffic"][0] |= {"to": to, "through": "proxy"}
        assert evaluate(scenario)[0] == "pass"


@slow
def test_a_caller_that_keeps_the_old_address_fails():
    scenario = build([CRASH], applications={"web": {"calls": ["db"], "resolve": "once"}})
    assert evaluate(scenario)[0] == "pass"
    scenario["stack"]["services"]["db"]["deploy"]["endpoint_mode"] = "dnsrr"
    assert evaluate(scenario)[0] == "fail"


def test_a_run_lasts_until_failures_count_again():
    scenario = build([CRASH], DOWNTIME)
    run = simswarm.run(scenario)
    downtime = float(re.findall(r"db was down for ([\d.]+)", run.expectations[0].message)[0])
    assert run.result["simulated_seconds"] >= 5 + downtime + 30


def test_data_that_is_left_behind_still_fails():
    scenario = build([CRASH | {"crash": "running(db)", "for": "30s"}], DOWNTIME)
    scenario["stack"]["services"]["db"]["deploy"] = on("role == worker")
    scenario["expect"].append({"data_kept": "db"})
    run = simswarm.run(scenario)
    assert [result.verdict for result in run.expectations] == ["pass", "fail"]
    assert run.verdict == "fail"


@slow
def test_a_single_replica_that_could_be_doubled_still_fails():
    scenario = build([CRASH, {"at": "80s", "crash": "running(web)", "for": "20s"}])
    scenario["stack"]["services"]["web"]["deploy"] = on("hostname != w1")
    scenario["stack"]["services"]["web"]["deploy"]["placement"]["constraints"] += [
        "node.role == worker"
    ]
    scenario["cluster"]["workers"] = 3
    verdict, message = evaluate(scenario)
    assert (verdict, message.startswith("db was down")) == ("fail", True)


@slow
def test_the_stale_list_of_a_proxy_still_fails():
    release = {"service": "web", "force": True}
    scenario = build([CRASH, {"at": "80s", "update": release}])
    services = scenario["stack"]["services"]
    services["web"] = {"image": "web:1", "deploy": {"replicas": 2, **on("hostname == w2")}}
    services["proxy"] = {"image": "proxy:1", "ports": ["80:80"], "deploy": on("hostname == m1")}
    scenario["traffic"][0]["through"] = "proxy"
    scenario["applications"]["proxy"] = {"resolve": "15s"}
    assert evaluate(scenario)[0] == "fail"
    scenario["events"].pop()
    assert evaluate(scenario)[0] == "pass"


def test_each_occurrence_of_an_event_knows_the_earlier_outages():
    """The second occurrence's checker is created after the outage, but during the recovery."""
    events = [
        {"at": "1s", "update": {"service": "db", "force": True}},
        {"id": "tick", "every": {"period": "4s", "start": "12s", "times": 2}, "note": "tick"},
        restart("web", "16s"),
    ]
    limit = DOWNTIME | {"max_downtime": "1s", "during": "tick..tick + 30s"}
    scenario = build(events, limit)
    scenario["applications"]["web"]["needs"] = {"db": "exit"}
    assert evaluate(scenario)[1].endswith("2 of 2 occurrences passed")


@given(st.lists(st.integers(1, 50), min_size=2, max_size=8), st.integers(0, 200))
def test_the_downtime_of_another_service_counts_whenever_the_listed_one_serves(lengths, limit):
    """The checked service is down throughout, while the listed one alternates."""
    check = {"service": "other", "max_downtime": f"{limit}s", "unless_down": ["web"]}
    stage = Stage()
    checker = stage.expect(availability=check)
    stage.deploy(1)
    now = 0
    for index, length in enumerate(lengths):
        if index % 2:
            stage.die(index - 1)
        else:
            stage.up(index)
        checker.observe(now * SECOND)
        now += length
    checker.observe(now * SECOND)
    assert checker.is_broken() == (max(lengths[::2]) > limit)


def test_a_misspelt_name_is_reported_and_does_not_pass(tmp_path, capsys):
    scenario = build([CRASH], DOWNTIME | {"unless_down": ["db", "dbb"]})
    assert evaluate(scenario)[0] == "undecided"
    (tmp_path / "file.yaml").write_text(json.dumps(scenario, indent=1))
    run_command(["check", str(tmp_path / "file.yaml")])
    assert "there is no service 'dbb'" in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    "other", [{"min": 1}, {"latency": {"p99": "1s"}}, {"broken_connections": 0}]
)
def test_the_key_is_refused_with_limits_to_which_it_cannot_apply(other):
    with pytest.raises(ScenarioErrors, match="'unless_down' applies only to"):
        load_data(build([CRASH], REQUESTS | other))


def test_the_key_is_refused_without_a_limit():
    with pytest.raises(ScenarioErrors, match="requires 'failed_requests' or 'max_downtime'"):
        load_data(build([CRASH], {"flow": "users"}))


@slow
@pytest.mark.parametrize("command", [["run"], ["sweep", "--seeds", "1..2", "--jobs", "1"]])
def test_a_pass_names_the_listed_services_once(command, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    scenario = build([CRASH], DOWNTIME | {"unless_down": ["web", "db"]})
    (tmp_path / "file.yaml").write_text(json.dumps(scenario, indent=1))
    assert run_command([*command, "file.yaml"]) == 0
    assert "".join(capsys.readouterr()).count("as long as db or web is down") == 1
