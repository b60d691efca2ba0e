"""Expectations can't pass on an assumption that the scenario itself contradicts."""

from __future__ import annotations

from contextlib import closing

import pytest

import simswarm
from simswarm.runner.runner import play
from simswarm.runner.verdict.contradictions import find_doubtful_assumptions
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.programs.inference import infer_applications
from simswarm.serve.session import MANUAL, Session, load_served_scenario
from simswarm.swarm.base.time import SECOND
from tests.integration.traffic.traefik import (
    NAMED,
    PORT,
    SOCKET,
    SWARM,
    app,
    build,
    flags,
    load,
    on,
    portless_app,
)

HEAD = """simswarm: 1
cluster: {managers: 1, workers: 0, network: perfect}
until: 12s
traffic: [{to: web, rate: 1/s}]
"""
EXPECT = "expect: [{availability: {service: web, failed_requests: 0, during: 9s..12s}}]\n"


def write_events(variable: str) -> str:
    return f"""events:
  - {{at: 0s, docker: network create -d overlay n}}
  - {{at: 1s, docker: service create -d --name db --network n postgres:16}}
  - {{at: 2s, docker: service create -d --name web --network n -p 80:80 -e {variable} app:1}}
"""


def test_a_limit_that_hides_a_call_leaves_expectations_undecided():
    run = simswarm.run(f"{HEAD}{EXPECT}{write_events('DB_HOST=db')}x-inference-limit: 0\n")
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.name, premise.cause) == (
        "undecided",
        "x-inference-limit",
        "assumption",
    )
    assert "web" in premise.message


@pytest.mark.parametrize(("variable", "limit"), [("DB_HOST=db", 3), ("COLOR=red", 0)])
def test_a_limit_that_hides_nothing_from_the_requests_is_harmless(variable, limit):
    run = simswarm.run(f"{HEAD}{EXPECT}{write_events(variable)}x-inference-limit: {limit}\n")
    assert run.verdict == "pass"


def test_a_recording_infers_no_calls_from_injected_commands(tmp_path):
    served = f"{HEAD}{write_events('COLOR=red')}"
    (tmp_path / "served.yaml").write_text(served)
    update = "{at: 0s, docker: service update -d --env-add DB_HOST=db web}"
    injected = load_scenario(f"{served}  - {update}\n").events[-1]

    with closing(
        Session(load_served_scenario(str(tmp_path / "served.yaml"), {}), MANUAL)
    ) as session:
        session.runner.advance(8 * SECOND)
        session.inject(injected)
        session.runner.advance(20 * SECOND)
        replay = simswarm.run(session.recording())
        assert (replay.verdict, replay.digest) == ("pass", session.world.digest)


@pytest.mark.parametrize(
    ("host", "resolve", "verdict"),
    [
        ("sokc", "1s", "undecided"),
        ("docker-api", "1s", "undecided"),
        ("sock", "1s", "pass"),
        ("manager.example.org", "1s", "pass"),
        ("sokc", {"every": "1s", "asks": "managers"}, "pass"),
    ],
)
@pytest.mark.slow
def test_a_misspelled_socket_proxy_leaves_expectations_undecided(host, resolve, verdict):
    sock = {"image": "socket:1", "volumes": SOCKET, "networks": ["front"], **on("manager")}
    data = build(
        flags(f"{SWARM}.endpoint=tcp://{host}:2375") | {"volumes": []},
        app(NAMED),
        services={"sock": sock},
        applications={"traefik": {"resolve": resolve}},
        expect=[{"availability": {"service": "app", "failed_requests": 0}}],
        until="2s",
    )
    run = play(load(data))
    assert run.verdict == verdict
    hint = "did you mean 'sock'?" if host == "sokc" else "check its spelling"
    assert all(hint in premise.message for premise in run.unmet_premises)


@pytest.mark.parametrize(
    ("labels", "applications", "verdict"),
    [
        ([], {}, "undecided"),
        ([PORT], {}, "pass"),
        (["traefik.port=80"], {}, "pass"),
        ([], {"traefik": {"resolve": "always"}}, "pass"),
    ],
)
@pytest.mark.slow
def test_a_missing_port_label_is_undecided_if_traefiks_settings_are_unknown(
    labels, applications, verdict
):
    data = build(
        {"volumes": ["/t.yml:/etc/traefik/traefik.yml"]},
        portless_app(NAMED, *labels),
        applications=applications,
        expect=[{"at_end": "time > 1"}],
        until="2s",
    )
    run = play(load(data))
    assert run.verdict == verdict
    assert all("no port label" in premise.message for premise in run.unmet_premises)


def test_nothing_is_assumed_about_the_settings_of_a_real_traefik():
    volumes = ["/t.yml:/etc/traefik/traefik.yml"]
    data = build({"volumes": volumes}, portless_app(NAMED), applications={})
    scenario = load(data)
    arguments = scenario, infer_applications(scenario), ["traefik", "app"]
    assert list(find_doubtful_assumptions(*arguments, []))
    image = data["stack"]["services"]["traefik"]["image"]
    assert not list(find_doubtful_assumptions(*arguments, [image]))
