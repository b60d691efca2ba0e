"""A scenario simulates the user's deployment: its stacks' names, any leader, and its patches."""

from __future__ import annotations

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run as cli
from simswarm.files.problems import ScenarioErrors
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import format_locked_scenario
from tests.searches import scale_examples

pytestmark = pytest.mark.slow

API = {"services": {"api": {"image": "api:${TAG:-1}"}}}
GATE = {
    "simswarm": 1,
    "begin": "converged",
    "stack": {"shop": API},
    "events": [{"at": "5s", "deploy": {"shop": {"services": {"api": {"image": "api:2"}}}}}],
    "expect": [{"availability": {"service": "shop_api", "max_downtime": "0s"}}],
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "api.yml").write_text(json.dumps({"version": "3.8", **API}))


@pytest.mark.parametrize(
    "release",
    [
        GATE["events"][0],
        {"at": "5s", "docker": {"command": "stack deploy -c api.yml shop", "env": {"TAG": "2"}}},
    ],
)
def test_a_release_under_the_stacks_name_is_tested(release):
    run = simswarm.run(GATE | {"stack": {"shop": "api.yml"}, "events": [release]})
    assert run.verdict == "fail"
    assert list(run.result["services"]) == ["shop_api"]
    assert simswarm.run(load_locked(run.lock())).digest == run.digest


@pytest.mark.parametrize(
    "reference",
    [
        {"expect": [{"availability": {"service": "api", "max_downtime": "0s"}}]},
        {"expect": [{"always": "services.api.running > 0"}]},
        {"events": [{"at": "1s", "crash": "running(api)"}]},
        {"events": [{"at": "1s", "docker": "service scale api=2"}]},
        {"traffic": [{"to": "api", "rate": "1/s"}]},
        {"applications": {"api": {"takes": "1s"}}},
        {"one_shot": ["api"]},
    ],
)
def test_a_short_name_is_refused_with_the_full_one(reference):
    with pytest.raises(ScenarioErrors) as errors:
        simswarm.load_scenario(GATE | reference)
    assert "shop_api" in errors.value.problems[0].hint


@pytest.mark.parametrize(
    "release",
    [
        {"docker": {"command": "stack deploy -c api.yml shop", "env": {"TAG": "2"}}},
        {"deploy": {"shop": "api.yml"}},
    ],
)
def test_a_setting_of_the_stack_also_applies_to_its_release(release):
    scenario = GATE | {"stack": {"shop": "api.yml"}, "events": [{"at": "5s", **release}]}
    path = "stack.shop.services.api.deploy.replicas"
    assert simswarm.run(scenario, set={path: 3}).result["services"]["shop_api"]["replicas"] == 3
    locked = format_locked_scenario(simswarm.load_scenario(scenario))  # as a sweep applies it
    varied = simswarm.load_scenario(locked, {path: 3})
    assert varied.events[0].action.stack.services[0].mode.replicas == 3


def test_a_release_by_a_variable_that_the_stack_ignores_does_not_pass():
    release = {"command": "stack deploy -c api.yml shop", "env": {"VERSION": "2"}}
    events = [{"at": "5s", "docker": release}]
    run = simswarm.run(GATE | {"stack": {"shop": "api.yml"}, "events": events})
    assert run.verdict == "undecided"
    assert "VERSION" in run.unmet_premises[0].message


SERVICES = st.fixed_dictionaries(
    {"image": st.sampled_from(["app:1", "postgres:16"])},
    optional={
        "networks": st.sampled_from(
            [["inner"], ["shared", "default"], {"inner": {"aliases": ["x"]}}]
        ),
        "volumes": st.sampled_from([["data:/data"], ["./here:/here"]]),
        "labels": st.just({"a": "b"}),
        "deploy": st.sampled_from([{"replicas": 2}, {"mode": "global", "labels": ["c=d"]}]),
    },
)


def list_objects(swarm):
    names = swarm.docker("service ls --format {{.Name}}").split()
    specs = swarm.docker("service inspect --format '{{json .Spec}}' " + " ".join(sorted(names)))
    for line in swarm.docker("network ls --no-trunc --format '{{.ID}} {{.Name}}'").splitlines():
        specs = specs.replace(*line.split())
    networks = swarm.docker("network ls --filter scope=swarm --format '{{.Name}} {{.Labels}}'")
    return specs, sorted(networks.splitlines())


@settings(max_examples=scale_examples(12))
@given(st.dictionaries(st.sampled_from(["web", "db", "x_y"]), SERVICES, min_size=1))
def test_a_first_deploy_is_the_deploy_command_and_repeating_it_changes_nothing(services):
    networks = {"inner": {}, "shared": {"name": "shared"}}
    stack = {"version": "3.8", "services": services, "networks": networks, "volumes": {"data": {}}}
    with open("shop.yml", "w") as file:
        json.dump(stack, file)
    named = simswarm.Cluster(1, 1, stack={"shop": "shop.yml"}, begin="converged")
    commanded = simswarm.Cluster(1, 1)
    commanded.docker("stack deploy -c shop.yml shop")
    objects, tasks = list_objects(named), named.docker("stack ps -q shop")
    assert objects == list_objects(commanded)
    named.docker("stack deploy -c shop.yml shop")
    named.advance("20s")
    assert (list_objects(named), named.docker("stack ps -q shop")) == (objects, tasks)


def test_a_network_that_two_stacks_create_fails_the_run():
    stack = {"services": {"a": {"image": "a:1"}}, "networks": {"default": {"name": "shared"}}}
    run = simswarm.run({"simswarm": 1, "stack": {"one": stack, "two": stack}, "until": "10s"})
    assert run.verdict == "fail"
    assert "shared already exists" in run.expectations[0].message


def test_init_and_audit_use_the_stacks_names(tmp_path, capsys):
    assert cli(["init", "shop=api.yml", "blog=api.yml"]) == 0
    assert [spec.name for spec in simswarm.load_scenario("scenario.yaml").services] == [
        "shop_api",
        "blog_api",
    ]
    assert cli(["audit", "api.yml", "--on", "scenario.yaml"]) == 2
    capsys.readouterr()
    cli(["audit", "shop=api.yml", "--on", "scenario.yaml"])
    assert "a new image of shop_api" in capsys.readouterr().out


# ── the first leader ─────────────────────────────────────────────────────────────────────────


def test_the_managers_take_turns_unless_the_scenario_names_the_leader():
    assert [simswarm.Cluster(seed=seed).leader for seed in range(1, 5)] == ["m1", "m2", "m3", "m1"]
    assert {simswarm.Cluster(seed=seed, leader="m2").leader for seed in range(1, 4)} == {"m2"}


@pytest.mark.parametrize("cluster", [{"leader": "w1"}, {"leader": "m1", "formed": False}])
def test_a_leader_must_be_a_manager_of_a_formed_swarm(cluster):
    with pytest.raises(ScenarioErrors, match="E105"):
        simswarm.load_scenario({"simswarm": 1, "cluster": cluster})


@pytest.mark.parametrize(("cluster", "next_leader"), [({}, "m3"), ({"leader": "m2"}, "m2")])
def test_a_bundle_names_its_leader_and_another_seed_chooses_again(cluster, next_leader, capsys):
    path = simswarm.run({"simswarm": 1, "cluster": cluster, "until": "1s"}, 2).save()
    assert Bundle(path).load_scenario().cluster.leader == "m2"
    assert cli(["run", str(path), "--seed", "3", "--format", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["raft"]["leader"] == next_leader


@pytest.mark.parametrize(
    "mark", ["# Found by simswarm 0.3.0 at seed 2: converged.", "x-model-version: 36"]
)
def test_an_older_counterexample_or_session_keeps_its_leader_and_names(mark):
    scenario = simswarm.load_scenario(f"{mark}\nsimswarm: 1\nstack: {json.dumps({'shop': API})}\n")
    assert (scenario.cluster.leader, scenario.services[0].name) == ("m1", "api")


# ── patch ────────────────────────────────────────────────────────────────────────────────────


def patch(**keys):
    return simswarm.run(
        {
            "simswarm": 1,
            "begin": "converged",
            "cluster": {"managers": 3, "workers": 0},
            "copy": {"services": {"api": {"tasks": ["m1"]}}},
            "stack": API,
            "events": [{"at": "5s", "patch": {"target": "m1", "down": "30s", **keys}}],
            "expect": [{"availability": {"service": "api", "max_downtime": "5s"}}],
        }
    )


def test_a_patch_that_waits_spares_a_successor_the_election():
    hasty = patch()
    assert hasty.verdict == "fail"
    assert any("`wait`" in remark.message for remark in hasty.remarks if remark.effect == "hint")
    assert patch(wait="10s").verdict == "pass"


def test_a_patch_pauses_only_between_its_nodes():
    run = patch(target=["m2", "m3"], pause="5m")
    times = {(step.node, step.step): step.t for step in run.trace.records("patch*")}
    assert times["m2", "drain"] == 5
    assert times["m3", "drain"] - times["m2", "done"] == pytest.approx(300)
    assert times["", "complete"] == times["m3", "done"]
