"""A template of nginx gets the hosts in the service's variables, if they name services."""

import pytest

from simswarm.scenario.loading.load import load_locked, load_locked_with_overrides, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tests.integration.traffic.deployments import write_scenario
from tests.scenario.proxy_configs.examples import list_pools, write_files

TEMPLATE = "/etc/nginx/templates/default.conf.template"


def load(folder, address, target=TEMPLATE, **settings):
    write_files(folder, {"site": f"server {{ location / {{ proxy_pass {address}; }} }}"})
    edge = {"image": "nginx:1.27", "volumes": [f"./site:{target}"], **settings}
    services = {"edge": edge, "blog": {"image": "app:1"}, "api": {"image": "app:1"}}
    return load_scenario(write_scenario(folder, services))


def get_config(scenario):
    return scenario.stack[0].proxy_configs["edge"]


@pytest.mark.parametrize(
    ("address", "value", "host"),
    [
        ("http://${TO}:2368", "blog", "blog"),
        ("http://$TO/", "tasks.blog:2368", "tasks.blog"),
        ("http://${TO}", "blgo", "blgo"),
        ("http://${TO}_blog", "shop", "shop_blog"),
        ("${TO}", "http://shop_blog:2368/posts", "shop_blog"),
    ],
)
def test_a_variable_that_names_a_service_is_a_route(tmp_path, address, value, host):
    config = get_config(load(tmp_path, address, environment={"TO": value}))
    assert (list_pools(config), config.is_complete) == ({(host,)}, True)
    assert config.startup_hosts == [host]


@pytest.mark.parametrize("line", ["TO=blog", "TO=http://me:hunter2@blog:2368"])
def test_a_redacted_value_is_a_route_and_its_lock_needs_no_files(tmp_path, line):
    write_files(tmp_path, {"edge.env": f"{line}\n"})
    scenario = load(tmp_path, "${TO}", env_file="edge.env")
    lock = format_locked_scenario(scenario)
    assert list_pools(get_config(scenario)) == {("blog",)}
    assert "hunter2" not in lock
    assert load_locked(lock) == scenario


@pytest.mark.parametrize(
    "settings",
    [
        {"environment": {"TO": "hunter2.example.com"}},
        {"environment": {"TO": ""}},
        {"environment": {"TOKEN": "hunter2"}},
        {"env_file": "edge.env"},
    ],
)
def test_any_other_value_leaves_the_routes_unknown(tmp_path, settings):
    write_files(tmp_path, {"edge.env": "TO=hunter2\n"})
    config = get_config(load(tmp_path, "http://$TO; proxy_pass http://$TOKEN", **settings))
    assert (config.upstreams, config.variables, config.is_complete) == ((), (), False)


def test_only_a_template_gets_variables(tmp_path):
    target = "/etc/nginx/conf.d/default.conf"
    config = get_config(load(tmp_path, "http://${TO}", target, environment={"TO": "blog"}))
    assert (config.upstreams, config.is_complete) == ((), False)


def test_a_lock_keeps_no_route_whose_variable_has_changed(tmp_path):
    lock = format_locked_scenario(load(tmp_path, "http://${TO}", environment={"TO": "blog"}))
    changed = load_locked_with_overrides(
        lock, {"stack.services.edge.environment.TO": "api"}, tmp_path
    )
    assert list_pools(get_config(changed)) == {("api",)}
