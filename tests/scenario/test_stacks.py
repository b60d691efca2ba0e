"""Stacks: their sources, the translation of Compose keys, and keys without effect."""

from __future__ import annotations

import pytest

from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import check, load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import actions
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.specs import (
    Global,
    Mount,
    Port,
    Replicated,
    RestartCondition,
    RestartPolicy,
    UpdateConfig,
)
from tests.scenario.places import EXAMPLES


def service(**keys):
    stack = {"services": {"web": {"image": "shop/web:1", **keys}}, "volumes": {"db": None}}
    return load_scenario("simswarm: 1\nname: x\n", set={"stack": stack}).services[0]


def test_a_service_without_settings_leaves_them_to_swarm():
    spec = service()
    assert spec.mode == Replicated(1)
    assert spec.update is None
    assert spec.rollback is None
    assert spec.task.restart is None
    assert spec.task.container.health is None
    assert spec.task.container.stop_grace is None
    assert [network.target for network in spec.task.networks] == ["default"]


@pytest.mark.parametrize(
    ("environment", "env"),
    [
        ({"B": 1, "A": "x", "E": None}, ("A=x", "B=1", "E")),
        (["B=1", "A", "B=2"], ("A", "B=2")),
    ],
)
def test_the_environment_is_a_mapping_or_a_list_and_sorted(environment, env):
    assert service(environment=environment).task.container.env == env


@pytest.mark.parametrize("labels", [{"b": "1", "a": None}, ["b=1", "a"]])
def test_labels_are_a_mapping_or_a_list(labels):
    assert service(labels=labels).task.container.labels == (("a", ""), ("b", "1"))
    assert service(deploy={"labels": labels}).labels == (("a", ""), ("b", "1"))


def test_a_command_is_split_as_a_shell_would():
    assert service(command="sh -c 'echo a b'").task.container.args == ("sh", "-c", "echo a b")
    assert service(entrypoint=["/a", "1"]).task.container.command == ("/a", "1")


@pytest.mark.parametrize(
    ("test", "words"),
    [
        ("curl x", ("CMD-SHELL", "curl x")),
        (["CMD", "curl", "x"], ("CMD", "curl", "x")),
        (["NONE"], ("NONE",)),
    ],
)
def test_health_checks(test, words):
    spec = service(healthcheck={"test": test, "interval": "2s", "retries": 3})
    assert spec.task.container.health == HealthCheck(words, interval=2 * SECOND, retries=3)


def test_a_disabled_health_check_is_none_whatever_the_image_says():
    spec = service(healthcheck={"disable": True})
    assert spec.task.container.health == HealthCheck(("NONE",))


def test_an_update_goes_one_by_one_unless_told_otherwise():
    assert service(deploy={"update_config": {}}).update == UpdateConfig(parallelism=1)
    spec = service(deploy={"update_config": {"parallelism": 0, "delay": "5s"}})
    assert spec.update == UpdateConfig(parallelism=0, delay=5 * SECOND)


def test_restart_policies():
    assert service(deploy={"restart_policy": {}}).task.restart == RestartPolicy()
    policy = {"condition": "on-failure", "max_attempts": 3}
    assert service(deploy={"restart_policy": policy}).task.restart == RestartPolicy(
        RestartCondition.ON_FAILURE, max_attempts=3
    )


@pytest.mark.parametrize(
    ("port", "found"),
    [
        ("8080:80", Port(80, 8080)),
        (80, Port(80)),
        ("127.0.0.1:8080:80/udp", Port(80, 8080, "udp")),
        ({"target": 80, "published": 8080, "mode": "host"}, Port(80, 8080, "tcp", "host")),
    ],
)
def test_ports(port, found):
    endpoint = service(ports=[port]).endpoint
    assert endpoint is not None
    assert endpoint.ports == (found,)


@pytest.mark.parametrize(
    ("volume", "found"),
    [
        ("db:/data", Mount("volume", "db", "/data")),
        ("/host:/data:ro", Mount("bind", "/host", "/data", True)),
        ("/data", Mount("volume", "", "/data")),
        ({"type": "tmpfs", "target": "/tmp"}, Mount("tmpfs", "", "/tmp")),
    ],
)
def test_volumes(volume, found):
    assert service(volumes=[volume]).task.container.mounts == (found,)


def test_a_global_service_has_one_task_a_node():
    assert service(deploy={"mode": "global"}).mode == Global()


def test_resources():
    spec = service(deploy={"resources": {"limits": {"cpus": "0.50", "memory": "64m"}}})
    assert (spec.task.limits.nano_cpus, spec.task.limits.memory_bytes) == (5 * 10**8, 2**26)
    assert spec.task.reservations.nano_cpus == 0


@pytest.mark.parametrize(
    ("text", "image"),
    [
        ("shop/web:${TAG:-2}", "shop/web:2"),
        ("shop/web:${TAG-3}", "shop/web:3"),
        ("shop/${NAME:-web}:1$$", "shop/web:1$"),
    ],
)
def test_variables_have_their_default(text, image):
    assert service(hostname=text).task.container.hostname == image


def test_a_variable_of_the_environment_is_not_read(monkeypatch):
    monkeypatch.setenv("TAG", "from-outside")
    text = 'simswarm: 1\nstack: {services: {web: {image: "a:1", hostname: "h${TAG}"}}}\n'
    assert [problem.code for problem in check(text)] == ["W212"]
    assert load_scenario(text).services[0].task.container.hostname == "h"


def test_stacks_come_from_files_beside_the_scenario(tmp_path, monkeypatch):
    (tmp_path / "a.yml").write_text("services: {a: {image: 'a:1'}}\n")
    (tmp_path / "b.yml").write_text("services: {b: {image: 'b:1'}, c: {image: 'c:1'}}\n")
    path = tmp_path / "two.yaml"
    path.write_text("simswarm: 1\nstack: {one: ./a.yml, two: b.yml}\n")
    monkeypatch.chdir("/")
    scenario = load_scenario(path)
    assert [spec.name for spec in scenario.services] == ["one_a", "two_b", "two_c"]
    assert [stack.name for stack in scenario.stack] == ["one", "two"]
    assert scenario.name == "two"


def test_a_deployed_stack_has_its_name_and_its_services(tmp_path):
    (tmp_path / "shop.yml").write_text("services: {web: {image: 'a:1'}}\n")
    path = tmp_path / "x.yaml"
    path.write_text(
        "simswarm: 1\nevents:\n"
        "  - {at: 1s, deploy: ./shop.yml}\n"
        "  - {at: 2s, deploy: {shop: ./shop.yml}}\n"
        "  - {at: 3s, deploy: {name: shop, stack: ./shop.yml, prune: true}}\n"
        "expect:\n"
        "  - {at_end: services.shop_web.running == 1 && services.web.running == 1}\n"
    )
    plain, named, pruned = (event.action for event in load_scenario(path).events)
    assert isinstance(plain, actions.Deploy)
    assert isinstance(named, actions.Deploy)
    assert isinstance(pruned, actions.Deploy)
    assert (plain.name, named.name, pruned.name) == (None, "shop", "shop")
    assert (named.prune, pruned.prune) == (False, True)
    assert [spec.name for spec in named.stack.services] == ["web"]


def test_an_error_in_a_stack_file_stands_at_its_location_there(tmp_path):
    (tmp_path / "shop.yml").write_text(
        "services:\n  web:\n    image: a:1\n    deploy: {replicas: x}\n"
    )
    path = tmp_path / "x.yaml"
    path.write_text("simswarm: 1\nstack: shop.yml\nexpect: [{always: services.web.running > 0}]\n")
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(path)
    (problem,) = raised.value.problems
    assert problem.file == str(tmp_path / "shop.yml")
    assert (problem.line, problem.column, problem.code) == (4, 24, "E160")


def test_networks_and_ports_are_kept_and_reported_once():
    text = (
        "simswarm: 1\nstack: {services: {a: {image: 'a:1', networks: [n]}, "
        "b: {image: 'b:1', ports: ['80:80']}}, networks: {n: {}}}\n"
    )
    scenario = load_scenario(text)
    assert not scenario.warnings
    assert [problem.code for problem in check(text)] == ["W220"]


def test_a_stack_file_is_checked_by_itself_but_is_no_scenario():
    assert check(EXAMPLES / "docker-stack.yml") == []
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(EXAMPLES / "docker-stack.yml")
    assert [problem.code for problem in raised.value.problems] == ["E004"]
    text = "services:\n  a: {image: x, build: ., links: [b]}\n  b: {image: 'x:1', build: .}\n"
    assert sorted(problem.code for problem in check(text)) == ["W209", "W211"]


@pytest.mark.parametrize(("engine", "codes"), [("20.10", ["E150", "W209"]), ("28", [])])
def test_a_start_interval_needs_engine_25(engine, codes):
    health = "{test: ok, interval: 60s, start_period: 9s, start_interval: 2s}"
    text = (
        f"simswarm: 1\ncluster: {{engine: '{engine}'}}\n"
        f"stack: {{services: {{a: {{image: 'a:1', healthcheck: {health}}}}}}}\n"
        "events: [{at: 1s, docker: 'service update --health-start-interval 1s a'}]\n"
    )
    assert sorted(problem.code for problem in check(text)) == codes


EXTERNAL = """
simswarm: 1
stack:
  services:
    a: {image: "a:1", networks: [proxy, host], secrets: [pw]}
    b: {image: "b:1", networks: [proxy], secrets: [pw]}
  networks: {proxy: {external: true}, host: {external: true}, unused: {external: true}}
  secrets: {pw: {external: true, name: db_pw}, unused: {external: true}}
"""


def missing(text):
    return [(one.message, one.hint) for one in check(text) if one.code == "W213"]


def test_external_dependencies_of_a_stack_are_named_once_with_a_hint():
    assert missing(EXTERNAL + "cluster: {managers: 3}") == [
        (
            "the network 'proxy' is external, but the scenario never creates it",
            "add to the scenario: cluster: {existing: {networks: [proxy]}}",
        ),
        (
            "the secret 'db_pw' is external, but the scenario never creates it",
            "add to the scenario: cluster: {existing: {secrets: [db_pw]}}",
        ),
    ]


@pytest.mark.parametrize(
    "network",
    [
        "docker: network create -d overlay proxy",
        "deploy: {db: {services: {c: {image: x, networks: [n]}}, networks: {n: {name: proxy}}}}",
    ],
)
def test_objects_created_by_an_event_or_another_stack_are_not_missing(network):
    secret = "docker: secret create db_pw ./pw"
    assert missing(f"{EXTERNAL}events: [{{at: 0s, {secret}}}, {{at: 0s, {network}}}]\n") == []


@pytest.mark.parametrize(
    ("keys", "policy"),
    [
        ({"restart": "no"}, None),
        ({"restart": "unless-stopped"}, RestartPolicy(RestartCondition.ANY)),
        ({"restart": "always:3"}, RestartPolicy(RestartCondition.ANY)),
        ({"restart": "on-failure"}, RestartPolicy(RestartCondition.ON_FAILURE)),
        ({"restart": "on-failure:3"}, RestartPolicy(RestartCondition.ON_FAILURE, max_attempts=3)),
        (
            {"restart": "on-failure", "deploy": {"restart_policy": {"delay": "3s"}}},
            RestartPolicy(RestartCondition.ANY, delay=3 * SECOND),
        ),
    ],
)
def test_the_old_restart_policy_counts_where_there_is_no_newer_one(keys, policy):
    # as docker 20.10.24 and 28.2.2 send it, although they say that they ignore it
    assert service(**keys).task.restart == policy


def test_an_unknown_restart_policy_is_refused():
    with pytest.raises(ScenarioErrors, match="unknown restart policy: sometimes"):
        service(restart="sometimes")


def test_env_files_come_before_the_environment_and_stay_out_of_bundles(tmp_path):
    (tmp_path / "a.env").write_text("A=secret\nB=$x\nC\n")
    (tmp_path / "b.env").write_text("D=1\nA=other\n")
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\nstack: {services: {web: {image: 'w:1', env_file: [a.env, b.env], "
        "environment: {B: 'y'}}}}\n"
    )
    scenario = load_scenario(tmp_path / "s.yaml")
    a, b, d = scenario.services[0].task.container.env
    assert (a, b, d) == (
        f"A={SecretKey().identify(b'other')}",
        "B=y",
        f"D={SecretKey().identify(b'1')}",
    )
    locked = format_locked_scenario(scenario)
    assert load_locked(locked).services == scenario.services
    assert "other" not in locked


def test_an_env_file_that_is_missing_is_an_error_at_its_location(tmp_path):
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\nstack:\n  services:\n    web: {image: 'w:1', env_file: a.env}\n"
    )
    (problem,) = [one for one in check(tmp_path / "s.yaml") if one.is_error]
    assert (problem.code, problem.line, problem.column) == ("E160", 4, 35)
    assert problem.message == "open a.env: no such file or directory"


@pytest.mark.parametrize(
    ("drain", "warned"),
    [
        ("drain: w1", "'free', 'ssd'"),
        ("drain: w2", "'free'"),
        ("drain: random(workers)", "'free', 'ssd'"),
        ("drain: leader", "'free', 'lead'"),
        ("docker: node update --availability drain m1", "'free', 'lead'"),
        ("drain: labels.disk==none", None),
    ],
)
def test_a_drain_gets_a_warning_for_services_that_may_run_on_the_node(drain, warned):
    text = f"""
simswarm: 1
cluster: {{managers: 1, workers: 2, nodes: {{w1: {{labels: {{disk: ssd}}}}}}}}
stack:
  services:
    free: {{image: "a:1"}}
    lead: {{image: "a:1", deploy: {{placement: {{constraints: [node.role == manager]}}}}}}
    ssd: {{image: "a:1", deploy: {{placement: {{constraints: [node.labels.disk == ssd]}}}}}}
events: [{{at: 9s, {drain}}}]
"""
    found = [one.message for one in check(text) if one.code == "W210"]
    expected = f"draining stops the only task of {warned} before a new one starts"
    assert found == ([expected] if warned else [])


def test_several_files_and_what_they_name_survive_the_lock(tmp_path):
    (tmp_path / "a.yml").write_text(
        "services: {web: {image: 'w:1', env_file: a.env, configs: [c]}}\nconfigs: {c: {file: c}}\n"
    )
    (tmp_path / "b.yml").write_text("services: {web: {image: 'w:2'}, api: {image: 'a:1'}}\n")
    (tmp_path / "a.env").write_text("# token\nA=hunter2\nB\n")
    (tmp_path / "c").write_text("hello")
    (tmp_path / "s.yaml").write_text(
        "simswarm: 1\nevents: [{at: 1s, docker: stack deploy -c a.yml -c b.yml shop}]\n"
    )
    scenario = load_scenario(tmp_path / "s.yaml")
    action = scenario.events[0].action
    assert isinstance(action, actions.Docker)
    assert action.stack is not None
    assert [one.image for one in action.stack.config.services] == ["a:1", "w:2"]
    assert action.stack.config.configs[0][1].data.endswith(SecretKey().identify(b"hello").encode())
    locked = format_locked_scenario(scenario)
    assert load_locked(locked) == scenario
    assert "hunter2" not in locked
    assert "token" not in locked


def test_a_missing_variable_is_named_once_and_a_required_one_is_an_error():
    services = "{a: {image: 'a:$T'}, b: {image: 'b:$T', user: $U}}"
    text = f"simswarm: 1\nstack: {{services: {services}}}\n"
    missing = [one.message for one in check(text) if one.code == "W212"]
    assert len(missing) == 2
    text = "simswarm: 1\nstack: {services: {a: {image: 'a:${T?which}'}}}\n"
    (problem,) = check(text)
    assert (problem.code, problem.hint) == (
        "E160",
        "--env T=…, or 'env' in the scenario",
    )


@pytest.mark.parametrize("value", ["5", "{shop: 5}", "{shop: }", "{shop: [a.yml, 5]}", "[]"])
def test_an_invalid_stack_is_an_error(value):
    for text in (f"stack: {value}", f"events: [{{at: 1s, deploy: {value}}}]"):
        assert [one.code for one in check(f"simswarm: 1\n{text}\n")][:1] == ["E103"]


@pytest.mark.parametrize("names", ["[a.yml, b.yml]", "{shop: [a.yml, b.yml]}"])
def test_a_stack_of_several_files_is_merged(tmp_path, names):
    (tmp_path / "a.yml").write_text("services: {web: {image: 'web:1'}}")
    (tmp_path / "b.yml").write_text("services: {web: {deploy: {replicas: 5}}}")
    file = tmp_path / "s.yaml"
    file.write_text(f"simswarm: 1\nstack: {names}\nevents: [{{at: 1s, deploy: {names}}}]\n")
    scenario = load_scenario(file)
    for stack in (scenario.stack[0], scenario.events[0].action.stack):
        assert [one.mode.replicas for one in stack.services] == [5]


def test_an_old_client_knows_no_cluster_volumes():
    text = """\
simswarm: 1
cluster: {client: "20.10"}
stack:
  version: "3.8"
  services: {web: {image: "web:1", volumes: [{type: cluster, source: a, target: /a}]}}
"""
    (problem,) = (one for one in check(text) if one.is_error)
    assert problem.message == "volume type must be volume, bind, tmpfs or npipe"


def test_every_missing_required_variable_is_named_once():
    text = """\
simswarm: 1
stack:
  services:
    web: {image: "web:${TAG:?which}", hostname: "${DOMAIN?}"}
    api: {image: "api:${TAG:?which}", deploy: {replicas: "${N:-x}"}}
"""
    errors = [one for one in check(text) if one.is_error]
    assert [(error.code, error.line, error.column) for error in errors] == [
        ("E160", 4, 18),
        ("E160", 4, 49),
        ("E160", 5, 58),
    ]
    assert [error.hint.partition("=")[0] for error in errors[:2]] == ["--env TAG", "--env DOMAIN"]
    assert errors[2].hint.startswith("give the variable a value of the right type")


def test_an_image_with_an_empty_tag_is_refused_and_not_said_to_be_the_latest():
    text = 'simswarm: 1\nstack: {services: {web: {image: "web:${TAG}"}}}\n'
    assert sorted(one.code for one in check(text)) == ["E160", "W212"]


@pytest.mark.parametrize(
    "locked", ["5", "{files: {x: {}}}", "{files: {config: {c: {base64: '?'}}}}", "{more: [1]}"]
)
def test_a_damaged_lock_of_files_is_an_error(locked):
    stack = f"{{services: {{}}, configs: {{c: {{file: c}}}}, x-simswarm: {locked}}}"
    assert any(one.is_error for one in check(f"simswarm: 1\nstack: {stack}\n"))


@pytest.mark.parametrize(
    ("cluster", "version", "codes"),
    [
        ("{}", "version: '3.9'", []),
        ("{engine: 20.10}", "version: '3.13'", ["E160"]),
        ("{}", "version: '3.13'", []),
        ("{engine: 20.10, client: 28}", "version: '3.13'", []),
        ("{engine: '28', client: 20.10}", "version: '3.13'", ["E160"]),
        ("{}", "", []),
        ("{engine: 20.10}", "", ["E160"]),
    ],
)
def test_the_client_is_the_engines_unless_it_is_named(tmp_path, cluster, version, codes):
    (tmp_path / "a.yml").write_text(f"{version}\nservices: {{web: {{image: 'web:1'}}}}")
    (tmp_path / "s.yaml").write_text(f"simswarm: 1\ncluster: {cluster}\nstack: a.yml\n")
    problems = check(tmp_path / "s.yaml")
    assert [problem.code for problem in problems] == codes
    assert all("cluster.client: 28" in problem.hint for problem in problems)


def test_a_stack_file_may_have_yaml_that_a_scenario_may_not(tmp_path):
    stack = "version: '3.8'\nservices:\n  a:\n    image:\ta:1\n    image: a:2\n---\n["
    (tmp_path / "a.yml").write_text(stack)
    (tmp_path / "s.yaml").write_text("simswarm: 1\ncluster: {client: 20.10}\nstack: a.yml\n")
    assert check(tmp_path / "s.yaml") == []


@pytest.mark.parametrize("network", ["{driver: bridge}", "{driver: weave}", "{name: a b}"])
def test_a_network_that_services_cannot_use_is_an_error(network):
    services = "services: {a: {image: 'a:1', networks: [net]}}"
    (problem,) = check(f"version: '3.8'\n{services}\nnetworks: {{net: {network}}}")
    assert (problem.code, problem.line) == ("E160", 3)


@pytest.mark.parametrize(
    ("line", "codes"),
    [
        ("service create --secret pw a:1", []),
        ("service create --limit-memory 1m a:1", ["W215"]),
        ("service create --name a.b a:1", ["W215"]),
        ("service create --constraint node.labels.a==b a:1", ["W205"]),
        ("secret create --driver vault pw", ["W215"]),
    ],
)
def test_command_lines_are_checked_as_the_swarm_would(line, codes):
    problems = check(f"simswarm: 1\nevents: [{{at: 1s, docker: '{line}'}}]")
    assert [problem.code for problem in problems] == codes


def stack_problems(folder, keys: str, more: str = "", cluster: str = "{}"):
    stack = f"version: '3.8'\nservices: {{web: {{image: 'a:1', {keys}}}}}\n{more}"
    (folder / "stack.yml").write_text(stack)
    (folder / "s.yaml").write_text(f"simswarm: 1\nstack: stack.yml\ncluster: {cluster}")
    return [one for one in check(folder / "s.yaml") if one.code != "W220"]


@pytest.mark.parametrize(
    ("keys", "more", "hint"),
    [
        ("deploy: {mode: global, replicas: 2}", "", "remove 'replicas'"),
        (
            "deploy: {restart_policy: {condition: always}}",
            "",
            "expected a value such as restart_policy: {cond",
        ),
        ("depends_on: {db: {}}", "", "expected a value such as depends_on: [db]"),
        ("profiles: [debug]", "", "remove the key"),
        ("ports: ['80:80', '80:81']", "", "publish each port once"),
        ("networks: [a]", "networks: {a: {name: host}}", "add external: true"),
        ("tty: true", "networks: {'a b': 5}", "expected a value such as networks: {front: {driver"),
    ],
)
def test_a_refusal_of_docker_has_a_hint(tmp_path, keys, more, hint):
    (problem,) = stack_problems(tmp_path, keys, more)
    assert problem.is_error
    assert problem.hint.startswith(hint)


def test_a_tag_gives_a_quoted_value_its_type(tmp_path):
    assert stack_problems(tmp_path, "deploy: {replicas: !!int '3'}") == []


def test_a_log_driver_that_no_node_has_is_named(tmp_path):
    (problem,) = stack_problems(tmp_path, "logging: {driver: loki}")
    assert problem.hint == "add to the scenario: cluster: {log_drivers: ['loki']}"
    assert stack_problems(tmp_path, "logging: {driver: loki}", "", "{log_drivers: [loki]}") == []


@pytest.mark.parametrize(("client", "subpath"), [("20.10", None), ("28", "a")])
def test_only_the_client_28_sends_the_subpath_of_a_volume(client, subpath):
    mount = {"type": "volume", "source": "v", "target": "/v", "volume": {"subpath": "a"}}
    services = {"web": {"image": "a:1", "volumes": [mount]}}
    stack = {"version": "3.8", "services": services, "volumes": {"v": None}}
    scenario = load_scenario("simswarm: 1\n", set={"stack": stack, "cluster.client": client})
    (sent,) = scenario.services[0].task.container.mounts
    assert dict(sent.options).get("volume.subpath") == subpath


def test_a_volume_is_not_said_to_have_no_effect():
    stack = "{services: {db: {image: 'db:1', volumes: ['data:/v']}}, volumes: {data: {}}}"
    assert check(f"simswarm: 1\nstack: {stack}") == []


def test_each_missing_variable_has_one_message_whether_it_is_required_or_not(tmp_path):
    """Docker's client forgets that C is required, because another variable follows."""
    problems = stack_problems(tmp_path, "command: ['${A?}', '$B', '${C?}${D:-d}', '$A$B']")
    said = [(problem.code, problem.hint.partition("=")[0]) for problem in problems]
    assert said == [("E160", "--env A"), ("W212", "--env B"), ("W212", "--env C")]
