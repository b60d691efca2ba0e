"""The effects and output of docker command lines on a simulated swarm."""

from __future__ import annotations

import json

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simswarm.docker.client import UsageError
from simswarm.files.problems import ScenarioErrors
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import Unsupported


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "pw").write_text("correct horse")
    (tmp_path / "shop.yml").write_text(
        "services: {web: {image: nginx:1, secrets: [pw], deploy: {replicas: 2}}}\n"
        "secrets: {pw: {file: ./pw}}\n"
    )
    return Cluster(1, 2)


def refused(swarm, line) -> str:
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(line)
    return raised.value.message


def test_a_stack_is_deployed_inspected_and_removed(shop):
    said = shop.docker("stack deploy -c shop.yml shop").splitlines()
    assert said == [
        "Creating network shop_default",
        "Creating secret shop_pw",
        "Creating service shop_web",
    ]
    shop.advance(until="converged")
    assert shop.docker("stack ls --format '{{.Name}} {{.Services}}'") == "shop 1"
    assert shop.docker("stack services --format '{{.Name}} {{.Replicas}}' shop") == "shop_web 2/2"
    assert len(shop.docker("stack ps -q shop").splitlines()) == 2
    assert shop.docker("secret ls --format '{{.Name}} {{.Labels}}'") == (
        "shop_pw com.docker.stack.namespace=shop"
    )
    assert "in use by the following service: shop_web" in refused(shop, "secret rm shop_pw")
    gone = shop.docker("stack rm shop").splitlines()
    assert gone == [
        "Removing service shop_web",
        "Removing secret shop_pw",
        "Removing network shop_default",
    ]
    assert shop.docker("stack rm shop") == "Nothing found in stack: shop"


def test_a_changed_secret_is_refused_when_its_stack_is_deployed_again(shop, tmp_path):
    shop.docker("stack deploy -c shop.yml shop")
    assert shop.docker("stack deploy -c shop.yml shop").startswith("Updating service shop_web (id:")
    (tmp_path / "pw").write_text("battery staple")
    assert refused(shop, "stack deploy -c shop.yml shop") == (
        "failed to update secret shop_pw: Error response from daemon: rpc error: code = "
        "InvalidArgument desc = only updates to Labels are allowed"
    )


def test_secrets_and_configs_by_hand(shop):
    id = shop.docker("secret create -l a=b one ./pw")
    assert shop.docker("secret inspect -f '{{.ID}} {{.Spec.Labels}}' one") == f"{id} map[a:b]"
    assert shop.docker(f"secret rm {id[:6]}") == id[:6]
    assert refused(shop, "secret create two ./nosuch") == (
        "error reading from ./nosuch: open ./nosuch: no such file or directory"
    )
    assert "STDIN: data is empty" in refused(shop, "secret create two -")
    shop.docker("config create two -", stdin="hello")
    assert shop.docker("config inspect --pretty two").endswith("Data:\nhello")
    assert refused(shop, "config inspect nosuch") == (
        "Error response from daemon: config nosuch not found"
    )


def test_node_commands_work(shop):
    lines = shop.docker("node ls").splitlines()
    assert lines[0].split() == [
        *("ID", "HOSTNAME", "STATUS", "AVAILABILITY", "MANAGER", "STATUS", "ENGINE", "VERSION")
    ]
    assert [line.split()[1 + ("*" in line)] for line in lines[1:]] == ["m1", "w1", "w2"]
    assert shop.docker("node ls --filter role=worker --format '{{.Hostname}}'") == "w1\nw2"
    assert shop.docker("node inspect -f '{{.Description.Hostname}}' self") == "m1"
    assert refused(shop, "node ls --filter role=boss") == (
        "Error response from daemon: Invalid role filter: 'boss'"
    )
    assert "This node is not a swarm manager" in refused(shop, "--host w1 service ls")


def test_a_wrong_stack_file_is_refused_at_its_location(shop, tmp_path):
    (tmp_path / "bad.yml").write_text("services: {web: {image: a, secrets: [nosuch]}}\n")
    with pytest.raises(ScenarioErrors, match='undefined secret "nosuch"'):
        shop.docker("stack deploy -c bad.yml shop")


def test_a_recorded_command_needs_its_files_no_more(shop, tmp_path):
    swarm = Cluster(1, 1)
    swarm.docker("secret create one -", stdin="correct horse")
    swarm.docker("stack deploy -c shop.yml shop")
    first, second = swarm.events
    assert first["docker"]["payload"]["size"] == len("correct horse")
    assert "horse" not in str(swarm.events)
    assert second["docker"]["stack"]["services"]["web"]["image"] == "nginx:1"


def test_a_service_gets_the_variables_of_a_file(shop, tmp_path):
    (tmp_path / "web.env").write_text("# ours\n\nMODE=prod\n  LEVEL=1 \nHOME\n")
    (tmp_path / "bad.env").write_text("A B=1\n")
    create = "service create --name db -e LEVEL=2 --env-file"
    shop.docker(f"{create} web.env nginx")
    form = "{{json .Spec.TaskTemplate.ContainerSpec.Env}}"
    assert shop.docker(f"service inspect -f '{form}' db") == '["MODE=prod","LEVEL=2"]'
    words = "invalid env file (bad.env): variable 'A B' contains whitespaces"
    assert refused(shop, f"{create} bad.env nginx") == words
    missing = "open none.env: no such file or directory"
    assert refused(shop, f"{create} none.env nginx") == missing
    recorded = Cluster(1, 1)
    recorded.docker(f"{create} web.env nginx")
    (event,) = recorded.events
    assert "base64" in event["docker"]["payload"]


def test_a_secret_is_given_to_a_service_and_exchanged_without_the_old_one_left(shop):
    for name in ("old", "new"):
        shop.docker(f"secret create {name} -", stdin=name * 5)
    shop.docker("service create --name db --secret source=old,target=pw,mode=0400 postgres:16")
    shop.advance(until="converged")
    shop.docker("service update --secret-rm old --secret-add source=new,target=pw db")
    shop.advance(until="converged")
    assert "in use" in refused(shop, "secret rm new")
    assert shop.docker("secret rm old") == "old"
    form = "{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretName}} {{.File.Name}}{{end}}"
    assert shop.docker(f"service inspect -f '{form}' db") == "new pw"
    assert refused(shop, "service update --secret-add nosuch db") == "secret not found: nosuch"


def test_a_service_without_a_name_is_given_one(shop):
    id = shop.docker("service create nginx")
    name = shop.docker(f"service inspect -f '{{{{.Spec.Name}}}}' {id}")
    assert len(name.split("_")) == 2


WORDS = st.sampled_from(
    [
        *("service", "node", "stack", "secret", "config", "network", "swarm", "create", "ls", "ps"),
        *("inspect", "rm", "update", "scale", "rollback", "deploy", "--force", "-q", "--pretty"),
        *("web", "web=2", "m1", "self", "nosuch", "pw", "./pw", "-", "nginx", "shop", "shop.yml"),
        *("-c", "--format", "{{.ID}}", "{{json .}}", "json", "--filter", "name=web", "role=boss"),
        *("--name", "--secret", "--secret-add", "--secret-rm", "--replicas", "0", "--constraint"),
        *("node.role==worker", "--availability", "drain", "active", "--label-add", "a=b", "--host"),
        *("w1", "--no-trunc", "--detach", "--mode", "global", "--user", "--ulimit", "x=1"),
    ]
)
BEGINNINGS = st.sampled_from(
    [
        *("service create --name x nginx", "service ls", "service ps web", "service inspect web"),
        *(
            "service update web",
            "node ls",
            "node ps self",
            "node inspect m1",
            "secret create s ./pw",
        ),
        *("secret ls", "secret inspect pw", "secret rm pw", "stack deploy -c shop.yml shop"),
        *("stack ps shop", "stack rm shop", "config ls", "service scale web=2", "service rm web"),
    ]
)


@settings(max_examples=25, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    st.lists(
        st.one_of(
            BEGINNINGS,
            st.tuples(BEGINNINGS, st.lists(WORDS, max_size=3)).map(
                lambda both: " ".join((both[0], *both[1]))
            ),
            st.lists(WORDS, max_size=6).map(" ".join),
        ),
        max_size=8,
    )
)
@pytest.mark.slow
def test_any_commands_are_carried_out_or_refused(shop, lines):
    swarm = Cluster(1, 1, network="perfect")
    for line in ["service create --name web nginx", "secret create pw ./pw", *lines]:
        try:
            said = swarm.docker(line)
        except (CommandFailed, UsageError, Unsupported, ScenarioErrors) as refusal:
            said = str(refusal)
        assert isinstance(said, str)
    assert swarm.violations == []


def test_a_locked_manager_gets_its_key_by_hand():
    swarm = Cluster(3, 0)
    swarm.docker("swarm update --autolock=true")
    key = swarm.docker("swarm unlock-key -q")
    swarm.crash("m2")
    swarm.advance(2)
    swarm.restart("m2")
    swarm.advance(7)
    assert "needs to be unlocked" in refused(swarm, "--host m2 node ls")
    with pytest.raises(CommandFailed, match="invalid key string"):
        swarm.docker("--host m2 swarm unlock", "SWMKEY-1-x")
    swarm.docker("--host m2 swarm unlock", key)
    swarm.advance(15)
    assert "Reachable" in swarm.docker("node ls -f name=m2 --format '{{.ManagerStatus}}'")
    assert key not in str(swarm.events)


@pytest.mark.parametrize(("engine", "runs"), [("20.10", False), ("28", True)])
def test_a_long_health_interval_delays_the_start_only_on_old_engines(engine, runs):
    swarm = Cluster(1, 0, engine=engine)
    swarm.docker(
        "service create --health-cmd true --health-interval 60s --health-start-period 40s nginx"
    )
    swarm.advance("20s")
    shown = swarm.docker("service ls --format '{{.Replicas}}'")
    assert shown == ("1/1" if runs else "0/1")


@pytest.mark.parametrize(("engine", "kept"), [("20.10", None), ("28", 2_000_000_000)])
def test_the_start_interval_of_a_stack_is_ignored_by_old_engines(
    tmp_path, monkeypatch, engine, kept
):
    monkeypatch.chdir(tmp_path)
    check = "{test: ok, interval: 60s, start_period: 40s, start_interval: 2s}"
    (tmp_path / "a.yml").write_text(f"services: {{web: {{image: a, healthcheck: {check}}}}}")
    swarm = Cluster(1, 0, engine=engine, client="28")
    swarm.docker("stack deploy -c a.yml a")
    (shown,) = json.loads(swarm.docker("service inspect a_web"))
    health = shown["Spec"]["TaskTemplate"]["ContainerSpec"]["Healthcheck"]
    assert health.get("StartInterval") == kept


def test_a_service_can_be_given_a_start_interval():
    swarm = Cluster(1, 0, engine="28")
    flags = "--health-cmd true --health-interval 60s --health-start-period 40s"
    swarm.docker(f"service create --name web {flags} --health-start-interval 2s nginx")
    swarm.advance("5500ms")  # 2 s to pull, 0.5 s to start
    assert swarm.docker("service ls --format '{{.Replicas}}'") == "1/1"
    with pytest.raises(UsageError, match="needs Docker Engine 25"):
        Cluster(1, 0, engine="24").docker("service create --health-start-interval 2s nginx")


def test_a_node_can_join_drained():
    swarm = Cluster(1, 1)
    swarm.docker("--host w1 swarm leave")
    token = swarm.docker("swarm join-token -q worker")
    swarm.docker(f"--host w1 swarm join --availability drain --token {token} m1:2377")
    assert "w1 Ready Drain" in swarm.docker(
        "node ls --format '{{.Hostname}} {{.Status}} {{.Availability}}'"
    )


def test_subnets_come_from_the_next_pool_when_one_is_used_up():
    swarm = Cluster(1, 0, formed=False)
    swarm.docker("--host m1 swarm init --default-addr-pool 10.7.0.0/24,10.9.0.0/16")
    swarm.docker("network create -d overlay a")
    swarm.advance(1)
    subnets = swarm.docker(
        "network inspect -f '{{range .IPAM.Config}}{{.Subnet}}{{end}}' ingress a"
    )
    assert subnets.split() == ["10.7.0.0/24", "10.9.0.0/24"]


def test_stack_config_prints_a_stack_with_or_without_its_variables():
    swarm, text = Cluster(1, 0), "services: {web: {image: 'web:${TAG:-1}'}}"
    assert swarm.docker("stack config -c -", text).endswith("image: web:1")
    assert swarm.docker("stack config --skip-interpolation -c -", text).endswith("${TAG:-1}")


def test_values_unknown_to_the_engine_restart_nothing():
    swarm = Cluster(1, 0)
    plain = "ports: [{target: 80}], volumes: [{type: tmpfs, target: /a}]"
    odd = plain.replace("80", "80, protocol: x").replace("/a", "/a, consistency: cached")
    for keys in (plain, f"{odd}, isolation: vm"):
        swarm.docker("stack deploy -c - a", f"services: {{web: {{image: a, {keys}}}}}")
        swarm.advance(10)
    (task,) = swarm.tasks("a_web")
    assert task.status.state.name == "RUNNING"


def test_service_ps_shows_ports_in_host_mode():
    swarm = Cluster(1, 0)
    swarm.docker("service create -d --name web -p mode=host,published=81,target=80 -p 82:80 app")
    swarm.advance("5s")
    assert set(swarm.docker("service ps --format {{.Ports}} web").split(",")) == {"*:81->80/tcp"}


def test_swarm_ca_prints_the_old_root_during_a_rotation():
    swarm = Cluster(1, 1)
    before = swarm.docker("swarm ca")
    swarm.crash("w1")  # The rotation waits for this node.
    swarm.docker("swarm ca --rotate --detach")
    assert swarm.docker("swarm ca") == before
