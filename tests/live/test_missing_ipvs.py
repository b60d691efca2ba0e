"""Live commands warn about the parts of a scenario that Docker's swarm can't run without IPVS."""

from unittest.mock import Mock

import pytest

from simswarm.cli import live_setup
from simswarm.live import preflight
from simswarm.live.options import LiveOptions
from simswarm.live.support import check_live_support
from simswarm.scenario.loading.load import read_scenario

STACK = """\
simswarm: 1
stack:
  services:
    web: {image: web, ports: ["80:80"]}
    db: {image: db}
    edge:
      image: edge
      ports: [{target: 80, published: 81, mode: host}]
      deploy: {endpoint_mode: dnsrr}
"""
HOST_FLOW = "traffic: [{to: edge, rate: 1/s, via: host}]\n"


def list_warnings(text, kind="docker", *, lacks_ipvs=True):
    reading, errors = read_scenario(STACK + text, {})
    assert reading is not None, errors
    problems = check_live_support(reading, LiveOptions(kind), lacks_ipvs=lacks_ipvs)
    return [problem.message for problem in problems if "IPVS" in problem.message]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("traffic: [{to: web, rate: 1/s}]", "the routing mesh"),
        ("traffic: [{to: db, rate: 1/s, via: vip, from: web}]", "the virtual IP of db"),
        (HOST_FLOW + "applications: {edge: {calls: [db]}}", "the virtual IP of db"),
        ("applications: {web: {needs: {db: exit}}}", "the virtual IP of db"),
    ],
)
def test_what_needs_ipvs_gets_a_warning_only_on_dockers_swarm_without_it(text, expected):
    (warning,) = list_warnings(text)
    assert expected in warning
    assert not list_warnings(text, "simswarm")
    assert not list_warnings(text, lacks_ipvs=False)


def test_a_flow_to_a_host_port_needs_no_ipvs():
    assert not list_warnings(HOST_FLOW)


@pytest.mark.parametrize(
    ("text", "swarm", "is_affected"),
    [
        ("traffic: [{to: web, rate: 1/s}]", "docker", True),
        ("traffic: [{to: web, rate: 1/s}]", "simswarm", False),
        (HOST_FLOW, "docker", False),
    ],
)
def test_a_run_probes_for_ipvs_and_warns_only_if_it_needs_it(
    tmp_path, monkeypatch, text, swarm, is_affected
):
    probe = Mock(return_value=preflight.BackendStatus("docker", "", lacks_ipvs=True))
    monkeypatch.setattr(preflight, "_check_backend", probe)
    file = tmp_path / "scenario.yaml"
    file.write_text(STACK + text)
    monkeypatch.setattr(preflight, "_make_image_lookup", lambda *_: None)
    _, problems = live_setup.check_before_run(str(file), {}, LiveOptions(swarm))
    assert any("IPVS" in problem.message for problem in problems) == is_affected
    assert probe.called == is_affected
