"""`explain` reproduces the scheduler's decisions, and `plan` simulates a change of a stack."""

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.analysis.plan.stack_plan import plan_change
from simswarm.cli.app import run
from simswarm.runner.explain import explain_task
from simswarm.scenario.loading.load import load_scenario

FIDELITY = Path(__file__).resolve().parents[2] / "scenarios" / "fidelity"
STACK = """
services:
  web: {image: "shop/web:1", deploy: {replicas: 4, update_config: {delay: 3s}}}
  api: {image: "shop/api:1", deploy: {replicas: 2}}
  db: {image: "pg:1", deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
  old: {image: "old:1"}
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", ["k-placement-pref", "q-unschedulable"])
def test_every_placement_explained_is_the_one_that_was_made(name: str) -> None:
    scenario = load_scenario(FIDELITY / f"{name}.yaml", runnable=True)
    placed = [
        one
        for one in simswarm.run(scenario, until="40s").trace.records("task.state")
        if one.get("to") == "assigned"
    ]
    assert len(placed) > 5
    for record in placed[::3]:
        found = explain_task(scenario, str(record.get("task")), record.t + 1)
        assert found.decision is not None
        assert found.node == record.get("assigned")
        chosen = [candidate.node for candidate in found.decision.candidates if candidate.chosen]
        assert chosen == [record.get("assigned")]


@pytest.mark.slow
def test_a_placement_is_explained_while_a_deposed_leader_is_paused(tmp_path: Path) -> None:
    file = tmp_path / "paused.yaml"
    file.write_text(
        "simswarm: 1\ncluster: {managers: 3, workers: 0}\nuntil: 45s\n"
        "stack: {services: {web: {image: 'web:1'}}}\n"
        "events: [{at: 1s, pause: leader}, {at: 40s, scale: {web: 2}}]\n"
    )
    found = explain_task(load_scenario(file, runnable=True), "web.2", 45 * 10**9)
    assert found.decision is not None
    assert [each.node for each in found.decision.candidates if each.chosen] == [found.node]


def test_waiting_task_is_explained_filter_by_filter(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = str(FIDELITY / "q-unschedulable.yaml")
    bundle = tmp_path / "q.swrun"
    simswarm.run(file, until="30s").save(bundle)
    assert run(["--format", "json", "explain", str(bundle), "task", "maxone.7", "--at", "20s"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert found["state"] == "pending"
    answers = {node["node"]: node["filters"] for node in found["decided"]["nodes"]}
    assert answers["w3"]["ready"] is False  # drained
    assert answers["m1"] == {"ready": True, "max replicas": False}
    assert found["error"] == found["decided"]["reason"]
    assert run(["explain", str(bundle), "task", "maxone.99"]) == 2


def test_plan_reports_restarts_and_the_minimum_of_running_tasks(tmp_path: Path) -> None:
    old, new = tmp_path / "old.yml", tmp_path / "new.yml"
    old.write_text(STACK)
    changed = STACK.replace("shop/web:1", "shop/web:2").replace("  old:", "  new:")
    new.write_text(changed.replace("{replicas: 2}", "{replicas: 2, labels: {team: a}}"))
    found = {service.name: service for service in plan_change(old, new).services}
    web = found["web"]
    assert sorted(where for _, where in web.restarts) == ["1", "2", "3", "4"]
    assert (web.replaced, web.before, web.lowest, web.after) == (4, 4, 3, 4)
    assert 0 < web.lowest_for < web.took
    gaps = [b - a for (a, _), (b, _) in zip(web.restarts, web.restarts[1:], strict=False)]
    assert min(gaps) > 3  # the delay
    assert (found["api"].what, found["api"].restarts) == ("update", [])
    assert found["new"].what == "create"
    assert found["old"].what == "left"
    assert found["db"].what in ("unchanged", "update")
    assert found["db"].restarts == []
    pruned = {service.name: service for service in plan_change(old, new, prune=True).services}
    assert (pruned["old"].what, pruned["old"].lowest) == ("remove", 0)


def test_plan_of_a_change_that_never_settles_says_why(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    old, new = tmp_path / "old.yml", tmp_path / "new.yml"
    old.write_text('services: {web: {image: "a:1"}}')
    new.write_text(
        'services: {web: {image: "a:1", deploy: {resources: {reservations: {memory: 9000g}}}}}'
    )
    assert run(["plan", str(old), str(new)]) == 1
    printed = capsys.readouterr().out
    assert "the stack does not converge" in printed
    assert "insufficient resources" in printed


def test_plan_says_that_an_update_waits_for_a_host_port(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stack = tmp_path / "stack.yml"
    stack.write_text(
        'services: {web: {image: "a:$TAG", ports: [{target: 80, published: 80, mode: host}],\n'
        "  deploy: {mode: global, update_config: {order: start-first}}}}"
    )
    assert run(["plan", str(stack), str(stack), "--old-env", "TAG=1", "--env", "TAG=2"]) == 1
    assert "web  no new task runs: update in progress" in capsys.readouterr().out


def test_plan_on_a_scenario_uses_what_exists_there(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stack, scenario = tmp_path / "stack.yml", tmp_path / "swarm.yaml"
    stack.write_text(
        'services: {web: {image: "a:1", secrets: [pw]}}\n'
        'secrets: {pw: {external: true, name: "pw${N?}"}}'
    )
    scenario.write_text("simswarm: 1\nstack: stack.yml\ncluster: {existing: {secrets: [pw1, pw2]}}")
    options = ["--on", str(scenario), "--old-env", "N=1", "--env", "N=2"]
    assert run(["plan", str(stack), str(stack), *options]) == 0
    said = capsys.readouterr().out
    assert "1 task started, 1 stopped" in said
    assert "assumed to exist" not in said


def restarts(folder: Path, old: str, new: str) -> int:
    """Return the number of tasks that a change of the service `web` restarts."""
    (folder / "old.yml").write_text(old)
    (folder / "new.yml").write_text(new)
    (web,) = plan_change(folder / "old.yml", folder / "new.yml").services
    assert web.replaced == len(web.restarts)
    return web.replaced


WHOLE = """
services:
  web:
    image: "web:1"
    env_file: a.env
    environment: {OVER: "1"}
    secrets: [a, b]
    networks: [proxy]
    volumes: ["data:/data", {type: volume, source: data, target: /b, volume: {nocopy: true}}]
volumes: {data: {driver_opts: {type: nfs, device: ":/old"}}}
secrets: {a: {file: a.env}, b: {external: true}}
networks: {proxy: {external: true}}
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after", "count"),
    [
        ("a.env\n    env", "same.env\n    env", 0),
        ("a.env\n    env", "other.env\n    env", 1),
        ("[a, b]", "[b, a]", 0),
        (":/old", ":/new", 1),
        ("{data: {driver_opts", "{data: {name: mine, driver_opts", 1),
        ("nocopy: true", "nocopy: false", 1),
        (":/data", ":/data:nocopy", 1),
        (":/data", ":/data:rw", 0),
        ("web:1", "web:2", 1),
    ],
)
def test_plan_restarts_the_tasks_that_docker_replaces(
    tmp_path: Path, before: str, after: str, count: int
) -> None:
    # found with docker 20.10.24 and 28.2.2: another spec of the task is another task
    (tmp_path / "a.env").write_text("MODE=old\nOVER=2\n")
    (tmp_path / "same.env").write_text("# a comment\nOVER=3\nMODE=old\n")
    (tmp_path / "other.env").write_text("MODE=new\n")
    assert before in WHOLE
    assert restarts(tmp_path, WHOLE, WHOLE.replace(before, after)) == count


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (
            "configs: {c: {file: a}}",
            "configs: {c: {file: b}}",
            "only updates to Labels are allowed",
        ),
    ],
)
def test_plan_of_a_deploy_that_fails_says_so(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], old: str, new: str, message: str
) -> None:
    services = 'services: {web: {image: "a:1", configs: [c]}}\n'
    for name, text in (("a", "1"), ("b", "2"), ("old", services + old), ("new", services + new)):
        (tmp_path / name).write_text(text)
    assert run(["plan", str(tmp_path / "old"), str(tmp_path / "new")]) == 1
    said = capsys.readouterr().out
    assert said.startswith("the new stack can't be deployed: ")
    assert message in said
    assert "nothing changes" not in said


@pytest.mark.parametrize(
    ("old", "new", "assumed"),
    [
        (
            "secrets: {a: {external: true, name: b}}",
            "secrets: {a: {external: true, name: c}}",
            "secret c",
        ),
        ("secrets: {a: {file: f}}", "secrets: {a: {external: true}}", "secret a"),
        (
            "secrets: {a: {file: f}}",
            "secrets: {a: {file: f}}\nnetworks: {default: {external: true, name: proxy}}",
            "network proxy",
        ),
    ],
)
def test_plan_assumes_that_new_external_objects_exist(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], old: str, new: str, assumed: str
) -> None:
    services = 'services: {web: {image: "a:1", secrets: [a]}}\n'
    for name, text in (("f", "1"), ("old", services + old), ("new", services + new)):
        (tmp_path / name).write_text(text)
    assert run(["plan", str(tmp_path / "old"), str(tmp_path / "new")]) == 0
    said = capsys.readouterr().out
    assert ("assumed to exist: " in said) == bool(assumed)
    assert assumed in said


@pytest.mark.slow
def test_a_task_that_a_rollback_replaced_names_the_task_that_still_runs() -> None:
    scenario = load_scenario(
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nbegin: converged\nuntil: 30s\n"
        "images: {'web:2': {exit: {after: 0s, code: 1}, healthy: never}}\n"
        "events: [{at: 1s, update: {service: web, image: 'web:2'}}]\n"
        "stack: {services: {web: {image: 'web:1', healthcheck: {test: [CMD, ok], interval: 1s},\n"
        "  deploy: {update_config: {order: start-first, failure_action: rollback}}}}}\n",
        runnable=True,
    )
    found = explain_task(scenario, "web.1", 30 * 10**9)
    assert found.state != "running"
    assert [other.state for other in found.others] == ["running"]


@pytest.mark.parametrize(("seconds", "is_gone"), [(1, False), (3, True)])
def test_a_running_task_on_a_crashed_node_is_marked_as_gone(seconds: int, is_gone: bool) -> None:
    scenario = load_scenario(
        "simswarm: 1\ncluster: {managers: 1, workers: 1}\nbegin: converged\nuntil: 5s\n"
        "stack: {services: {web: {image: 'web:1', deploy: {mode: global}}}}\n"
        "events: [{at: 2s, crash: w1}]\n",
        runnable=True,
    )
    found = explain_task(scenario, "web.w1", seconds * 10**9)
    assert (found.state, found.is_container_gone) == ("running", is_gone)


BESIDE_A_GLOBAL_SERVICE = """
simswarm: 1
cluster: {managers: 1, workers: 2, node: {memory: 4g}}
stack:
  services:
    agent:
      image: agent:1
      deploy:
        mode: global
        placement: {constraints: [node.role == worker]}
        resources: {reservations: {memory: 3g}}
    web:
      image: web:1
      deploy:
        placement: {preferences: [{spread: zone}]}
        resources: {reservations: {memory: 2g}}
until: 5s
"""


def test_a_decision_counts_the_global_tasks_that_were_confirmed_before_it() -> None:
    scenario = load_scenario(BESIDE_A_GLOBAL_SERVICE, runnable=True)

    decision = explain_task(scenario, "web.1", 4 * 10**9).decision

    assert decision is not None
    assert [(node.node, node.chosen) for node in decision.candidates if node.fits] == [("m1", True)]


def test_an_ignored_preference_is_noted_and_has_no_column(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(BESIDE_A_GLOBAL_SERVICE)
    run(["run", "s.yaml"])
    assert "Swarm ignores the preference 'spread: zone'" in capsys.readouterr().out

    assert run(["explain", "last", "task", "web.1"]) == 0
    assert "zone" not in capsys.readouterr().out
