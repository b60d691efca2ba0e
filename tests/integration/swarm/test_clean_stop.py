"""A clean stop of dockerd leaves its networked containers, unless a slow one keeps it alive."""

import pytest

from simswarm.cli.app import run as simswarm
from tests.oracles.runner import run_checked

CREATE = "service create --constraint node.role==worker --restart-condition on-failure"
UPGRADE = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "shop/web:1", deploy: {replicas: 6, restart_policy: {condition: on-failure}}}
events:
  - {id: upgrade, at: 1s, crash: {target: w1, graceful: true}, for: 6s}
expect:
  - converged: {after: upgrade, within: 20s}
"""


@pytest.mark.parametrize("engine", ["20.10", "28"])
@pytest.mark.parametrize(
    ("network", "slowest_stop", "state"),
    [
        ("--network front", "0s", "complete"),
        ("--network front", "4s", "failed"),
        ("", "0s", "failed"),
    ],
)
def test_the_state_of_a_stopped_task_depends_on_its_network_and_the_slowest_container(
    engine, network, slowest_stop, state
):
    done = run_checked(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1, engine: "{engine}"}}
images: {{"other:1": {{stop: {slowest_stop}}}}}
events:
  - {{at: 0s, docker: network create -d overlay front}}
  - {{at: 1s, docker: "{CREATE} --name web {network} web:1"}}
  - {{at: 1s, docker: "{CREATE} --name other other:1"}}
  - {{at: 20s, crash: {{target: w1, graceful: true}}, for: 6s}}
until: 50s
expect: [{{at_end: "services.web.running == {int(state == "failed")}"}}]
""")
    assert done.verdict == "pass"
    states = {
        record.get("to")
        for record in done.trace.records("task.state")
        if record.get("service") == "web"
    }
    assert states & {"complete", "failed"} == {state}


def test_the_report_names_the_cause_and_its_hint_leads_to_a_pass(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "upgrade.yaml").write_text(UPGRADE)
    assert simswarm(["run", "upgrade.yaml", "--seed", "1"]) == 1
    story, _, rest = " ".join(capsys.readouterr().out.split()).partition("FAIL")
    assert "clean stop completes tasks" in story
    assert "clean stop completes tasks" in rest
    assert "Set `restart_policy: {condition: any}`" in rest

    (tmp_path / "upgrade.yaml").write_text(UPGRADE.replace("on-failure", "any"))
    assert simswarm(["run", "upgrade.yaml"]) == 0
