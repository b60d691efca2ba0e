"""The effects of `docker stack deploy` when it is repeated or refused."""

from __future__ import annotations

from tools.components.client import Swarm
from tools.components.stack_files import StackFolder

WEB = "services: {web: {image: 'nginx:1', deploy: {labels: {a: b}}}}"


def swarm(client="28.2.2", **files):
    """Return a swarm whose client has these files, by their names without `.yml`."""
    return Swarm(StackFolder({f"{name}.yml": text for name, text in files.items()}, {}, client))


def image(step):
    return step["objects"]["service st_web"]["TaskTemplate"]["ContainerSpec"]["Image"]


def test_a_second_deploy_updates_existing_services():
    docker = swarm(web=WEB)
    first = docker.run("stack deploy -d -c web.yml st")
    assert first["stdout"] == "Creating network st_default\nCreating service st_web"
    docker.run("service update --force st_web")
    second = docker.run("stack deploy -d -c web.yml st")
    assert second["stdout"] == "Updating service st_web (id: <id of st_web>)"
    # docker keeps the count of forced updates, so that a new deploy restarts nothing
    assert second["objects"]["service st_web"]["TaskTemplate"]["ForceUpdate"] == 1


def test_pruning_removes_only_the_stacks_own_services():
    both = "services: {old: {image: a}, web: {image: b}}"
    docker = swarm(both=both, web=WEB)
    docker.run("service create --name other nginx")
    docker.run("stack deploy -d -c both.yml st")
    said = docker.run("stack deploy -d --prune -c web.yml st")["stdout"]
    assert said.splitlines()[0] == "Removing service st_old"
    assert "other" in docker.run("service ls")["stdout"]


def test_an_image_that_was_changed_by_hand_is_replaced_only_by_always():
    docker = swarm(web=WEB)
    docker.run("stack deploy -d -c web.yml st")
    docker.run("service update --image nginx:2 st_web")
    for word, kept in (("never", "nginx:2"), ("changed", "nginx:2"), ("always", "nginx:1")):
        assert image(docker.run(f"stack deploy -d --resolve-image {word} -c web.yml st")) == kept


def test_networks_secrets_and_configs_are_created_before_a_service_is_refused():
    wrong = (
        "services: {web: {image: a, volumes: ['data:/data'], secrets: [k]}}\n"
        "secrets: {k: {file: wrong.yml}}"
    )
    found = swarm(wrong=wrong).run("stack deploy -d -c wrong.yml st")
    assert found["stderr"] == 'service web: undefined volume "data"'
    assert list(found["objects"]) == ["network st_default", "secret st_k"]


def test_a_value_that_only_the_engine_validates_is_refused_at_service_creation():
    wrong = (
        "services: {a: {image: a}, b: {image: b, deploy: {restart_policy: {condition: always}}}}"
    )
    found = swarm(wrong=wrong).run("stack deploy -d -c wrong.yml st")
    assert found["stdout"].splitlines()[-2:] == ["Creating service st_a", "Creating service st_b"]
    assert found["stderr"] == (
        "failed to create service st_b: "
        'Error response from daemon: invalid RestartCondition: "always"'
    )


def test_networks_that_others_have_made_are_not_taken_over():
    taken = "services: {web: {image: a, networks: [n]}}\nnetworks: {n: {name: front}}"
    found = swarm(taken=taken).run("stack deploy -d -c taken.yml st")
    assert found["stderr"] == (
        "failed to create network front: "
        "Error response from daemon: network with name front already exists"
    )


def test_an_external_network_must_exist():
    text = "services: {web: {image: a, networks: [n]}}\nnetworks: {n: {external: true}}"
    found = swarm(text=text).run("stack deploy -d -c text.yml st")
    assert found["stderr"].startswith('network "n" is declared as external, but could not be')
    assert "objects" not in found


def test_newer_clients_say_that_they_do_not_wait():
    assert "--detach=false" in swarm(web=WEB).run("stack deploy -c web.yml st")["stderr"]
    old = swarm("20.10.24", web=f"version: '3.8'\n{WEB}")
    assert "stderr" not in old.run("stack deploy -c web.yml st")


def test_files_are_merged():
    more = "services: {web: {deploy: {replicas: 5}}, api: {image: a}}"
    found = swarm(web=WEB, more=more).run("stack deploy -d -c web.yml -c more.yml st")
    assert found["objects"]["service st_web"]["Mode"] == {"Replicated": {"Replicas": 5}}
    assert "service st_api" in found["objects"]


def test_a_refused_value_may_contain_braces():
    wrong = "services: {a: {image: a, deploy: {update_config: {failure_action: '{x}'}}}}"
    found = swarm(wrong=wrong).run("stack deploy -d -c wrong.yml st")
    assert found["stderr"].endswith("unrecognized update failure action {x}")
