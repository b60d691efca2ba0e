"""Pushes, pinned digests, outages of the registry and the images of nodes, in whole runs."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.live.options import LiveOptions
from simswarm.live.support import check_live_support
from simswarm.scenario.loading.load import load_scenario, read_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError

STACK = "stack: {services: {web: {image: 'web:1'}}}"
BROKEN = {"web:1": {"start": "fail"}}


def started(*lines: str, workers: int = 0, **settings) -> simswarm.Cluster:
    swarm = simswarm.Cluster(1, workers, digests=True, **settings)
    for line in lines:
        swarm.docker(line)
    swarm.advance("10s")
    return swarm


def image(swarm: simswarm.Cluster, service: str = "web") -> str:
    template = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
    return swarm.docker(f"service inspect --format {template} {service}").strip()


def tasks(swarm: simswarm.Cluster) -> str:
    swarm.advance("12s")
    return swarm.docker("service ps --no-trunc --format '{{.ID}} {{.Error}}' web")


def scenario(*events: str, more: str = "") -> str:
    head = f"simswarm: 1\ncluster: {{managers: 1, workers: 0}}\n{STACK}\n"
    return f"{head}events: [{', '.join(events)}]\n{more}"


def test_only_an_update_that_names_the_image_takes_a_pushed_one():
    swarm = started("service create --name web web:1")
    first, before = image(swarm), tasks(swarm)
    assert first.startswith("web:1@sha256:")
    assert "sha256" not in swarm.docker("service ls") + swarm.docker("service ps web")
    swarm.docker("service update --image web:1 web")
    assert tasks(swarm) == before

    swarm.act(push=BROKEN)
    swarm.docker("service update --force web")
    assert "OCI runtime" not in tasks(swarm)
    assert image(swarm) == first

    swarm.docker("service update --image web:1 web")
    assert "OCI runtime" in tasks(swarm)
    assert image(swarm) not in (first, "web:1")
    swarm.docker("service rollback web")
    assert image(swarm) == first


@pytest.mark.parametrize(
    ("first", "second", "pinned", "moves"),
    [
        ("always", "always", True, True),
        ("changed", "changed", True, False),
        ("always", "never", True, False),
        ("never", "changed", False, False),
    ],
)
def test_a_deploy_resolves_images_as_its_flag_says(
    tmp_path, monkeypatch, first, second, pinned, moves
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "stack.yml").write_text("services: {web: {image: 'web:1'}}")
    swarm = started(f"stack deploy -c stack.yml --resolve-image {first} shop")
    before = image(swarm, "shop_web")
    swarm.act(push={"web:1": {}})
    swarm.docker(f"stack deploy -c stack.yml --resolve-image {second} shop")
    assert ("@" in before, image(swarm, "shop_web") != before) == (pinned, moves)


def test_an_unpinned_service_pulls_at_each_start_unless_the_registry_is_down():
    swarm = started("service create --name web --no-resolve-image web:1")
    swarm.act(push=BROKEN)
    swarm.act(registry={"down": True})
    swarm.act(container="web.1")
    assert "OCI runtime" not in tasks(swarm)
    assert "1/1" in swarm.docker("service ls")
    swarm.act(registry={"down": False})
    swarm.act(container="web.1")
    assert "OCI runtime" in tasks(swarm)


def test_during_an_outage_only_nodes_that_have_the_image_start_it():
    swarm = started("--host w1 pull web:1", workers=2, engine="28")
    swarm.act(registry={"down": True})
    swarm.docker("service create --name web --mode global web:1")
    swarm.advance("3s")
    states = swarm.docker("service ps --no-trunc --format '{{.Node}} {{.Error}}' web")
    assert image(swarm) == "web:1"
    assert {line.strip() for line in states.replace('"', "").splitlines()} >= {
        "m1 No such image: web:1",
        "w1",
        "w2 No such image: web:1",
    }
    assert swarm.services["web"]["running"] == 1


def test_a_redeploy_during_an_outage_drops_the_digest_by_which_alone_the_node_knows_the_image():
    run = simswarm.run(
        scenario(
            "{at: 5s, registry: {down: true}, for: 40s}",
            "{at: 6s, container: web.1}",
            "{id: deploy, at: 20s, deploy: {services: {web: {image: 'web:1'}}}, may_fail: true}",
            more="""until: 70s
expect:
  - {always: "services.web.digest != '' && services.web.images['web:1'] == 1", during: 15s..19s}
  - {running: {service: web, image: 'web:1', exactly: 1, during: 15s..19s}}
  - {running: {service: web, image: 'web:1', exactly: 1, seen_by: engines, during: 15s..19s}}
  - {always: "services.web.image == 'web:1'", during: 1s..end}
  - {always: "services.web.last_error == 'No such image: web:1'", during: 30s..40s}
  - {at_end: "services.web.running == 1 && services.web.digest == ''"}
""",
        ),
        set={"cluster.engine": "28"},
    )
    assert run.result["verdict"] == "pass", run.result["expectations"]


def test_a_push_keeps_the_settings_of_its_tag_but_not_its_faults():
    images = {"web:1": {"pull": "missing", "exit": {"after": "1s", "code": 1}, "start": "20s"}}
    swarm = started("service create --name web web:1", images=images)
    assert "manifest unknown" in tasks(swarm)
    swarm.act(push={"web:1": {}})
    swarm.advance("15s")
    assert "0/1" in swarm.docker("service ls")
    swarm.advance("15s")
    assert "1/1" in swarm.docker("service ls")


def test_an_image_event_reaches_pushed_versions_too():
    swarm = started()
    swarm.act(push={"web:1": {}})
    swarm.act(image=BROKEN)
    swarm.docker("service create --name web web:1")
    assert "OCI runtime" in tasks(swarm)


def test_a_pruned_image_has_to_be_pulled_again():
    swarm = started("service create --name web web:1", engine="28")
    assert "deleted" not in swarm.docker("image prune --all")
    with pytest.raises(simswarm.CommandFailed, match=r"must force\) - container \w{12} is using"):
        swarm.docker(f"rmi {image(swarm)}")
    swarm.docker("service scale web=0")
    swarm.advance("10s")
    assert "deleted: sha256:" in swarm.docker("image prune")
    swarm.act(registry={"down": True})
    swarm.docker("service scale web=1")
    assert "No such image: web:1@sha256:" in tasks(swarm)


def test_a_tag_of_one_node_runs_the_image_that_it_refers_to():
    images = {"web:1": {"pull": "missing"}, "other:1": {"start": "fail"}}
    lines = ("pull other:1", "tag other:1 web:1", "rmi other:1", "service create --name web web:1")
    assert "OCI runtime" in tasks(started(*lines, images=images))


def test_digests_are_pinned_only_where_they_can_matter():
    assert not load_scenario(scenario()).pins_digests
    with_push = load_scenario(scenario("{at: 1s, push: {'web:1': {exit: 1s}}}"))
    assert load_scenario(format_locked_scenario(with_push)).pins_digests
    with pytest.raises(InvalidSpec, match="digests=True"):
        simswarm.Cluster(1, 0).act(push={"web:1": {}})


@pytest.mark.parametrize(
    ("action", "message"),
    [
        ("push: {}", "needs an image"),
        ("push: {'Web:1': {}}", "not an image tag"),
        (f"push: {{'web@sha256:{'a' * 64}': {{}}}}", "not an image tag"),
        ("push: {'web:1': {pull: missing}}", "can't have 'pull: missing'"),
        ("push: {'web:1': {}}, for: 1s", "can't be reverted"),
        ("registry: {}", "down"),
        ("registry: {down: false}, for: 1s", "only to a registry outage"),
        ("docker: tag web:1 Web", "must be lowercase"),
    ],
)
def test_invalid_events_are_refused(action, message):
    with pytest.raises(ScenarioError, match=message):
        load_scenario(scenario(f"{{at: 1s, {action}}}"))


@pytest.mark.parametrize(
    "action", ["push: {'web:1': {}}", "registry: {down: true}", "docker: rmi web:1"]
)
def test_a_live_run_refuses_what_needs_a_registry(action):
    reading, _ = read_scenario(scenario(f"{{at: 1s, {action}}}"), {})
    problems = check_live_support(reading, LiveOptions())
    assert [problem.code for problem in problems if "has no registry" in problem.hint] == ["E401"]
