"""With expectations, a deploy, an update or a scale must change the services under test."""

from __future__ import annotations

import pytest

import simswarm

pytestmark = pytest.mark.slow

STACK = "services: {web: {image: 'web:${TAG:-latest}'}, db: {image: 'db:1'}}"
DEPLOY = "docker: stack deploy -c stack.yml shop"


@pytest.fixture
def write(tmp_path):
    """A function that writes a scenario whose events are ten seconds apart."""

    def write_scenario(*events, stack="{shop: ./stack.yml}", later=STACK, rest=""):
        (tmp_path / "stack.yml").write_text(STACK)
        (tmp_path / "later.yml").write_text(later)
        timed = (f"{{at: {10 * number}s, {event}}}" for number, event in enumerate(events, 1))
        path = tmp_path / "scenario.yaml"
        path.write_text(
            "simswarm: 1\nbegin: converged\ncluster: {managers: 1, workers: 2}\n"
            f"stack: {stack}\nevents: [{', '.join(timed)}]\nexpect: [{{at_end: 'true'}}]\n{rest}"
        )
        return path

    return write_scenario


@pytest.mark.parametrize(
    "event",
    [
        DEPLOY,
        "docker: {command: stack deploy -c stack.yml shop, retry: 1s}",
        "deploy: {name: shop, stack: ./stack.yml}",
        "docker: service update --image web shop_web",
        "docker: service scale shop_web=1",
        "scale: {shop_web: 1}",
    ],
)
def test_a_command_that_changes_no_service_fails_unless_it_may(write, event):
    (premise,) = simswarm.run(write(event)).unmet_premises
    assert premise.message.startswith("it changed no service")
    assert ("push" in premise.message) == ("scale" not in event)
    assert simswarm.run(write(f"{event}, may_fail: true")).verdict == "pass"


@pytest.mark.parametrize(
    "events",
    [
        ["push: {web: {}}", DEPLOY],
        ["docker: {command: stack deploy -c stack.yml shop, env: {TAG: '2'}}"],
        ["docker: stack deploy --prune -c later.yml shop"],
        ["scale: {shop_web: 1, shop_db: 2}"],
        ["docker: service update --force shop_web"],
    ],
)
def test_one_change_is_enough(write, events):
    path = write(*events, later="services: {db: {image: 'db:1'}}")
    assert simswarm.run(path).verdict == "pass"


@pytest.mark.parametrize(("replicas", "verdict"), [(1, "undecided"), (2, "pass")])
def test_a_repeated_event_needs_one_change(write, replicas, verdict):
    events = [{"every": "10s", "scale": {"shop_web": replicas}}]
    assert simswarm.run(write(rest="until: 45s"), set={"events": events}).verdict == verdict


def test_refused_attempts_do_not_excuse_a_retry_that_changes_nothing(write):
    retry = "docker: {command: service scale shop_web=1, retry: 5s}"
    (premise,) = simswarm.run(write("crash: m1, for: 20s", retry, rest="until: 2m")).unmet_premises
    assert premise.message == "it changed no service"


def test_a_nemesis_does_not_excuse_it(write):
    rest = "nemesis: {between: 1m..2m, every: 20s, for: 2s, pick: [pause]}"
    assert simswarm.run(write(DEPLOY, rest=rest)).verdict == "undecided"


def test_a_session_may_repeat_a_deploy(write):
    cluster = simswarm.Cluster.load(write())
    cluster.docker("service scale shop_web=1")
    cluster.advance("10s")
    assert simswarm.run(cluster.scenario()).verdict == "pass"


@pytest.mark.parametrize(
    "event", ["docker: stack deploy -c later.yml shop", "deploy: {name: shop, stack: ./later.yml}"]
)
@pytest.mark.parametrize(
    ("later", "is_copy"),
    [
        (STACK, True),
        ("services: {web: {image: 'web:2'}, db: {image: 'db:1'}, mail: {image: 'mail:1'}}", True),
        ("services: {web: {image: 'blog:1'}, db: {image: 'db:1'}}", False),
    ],
)
def test_a_second_copy_of_the_unnamed_stack_fails(write, event, later, is_copy):
    run = simswarm.run(write(event, stack="./stack.yml", later=later))
    assert ["`stack: {shop: FILE}`" in item.message for item in run.unmet_premises] == (
        [True] if is_copy else []
    )


def test_a_removed_stack_may_return_under_a_name(write):
    assert simswarm.run(write("remove: [web, db]", DEPLOY, stack="./stack.yml")).verdict == "pass"


def test_a_setting_that_a_deploy_replaces_gets_a_note(write):
    path = write("deploy: ./later.yml", stack="./stack.yml")
    run = simswarm.run(path, set={"stack.services.web.deploy.update_config.order": "start-first"})
    assert any("applies only until the event '0'" in remark.message for remark in run.remarks)
