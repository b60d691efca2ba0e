"""The real nginx, Caddy and HAProxy send requests where the readers say."""

import pytest

from tests.scenario.proxy_configs.examples import EXAMPLES, HOSTS, list_pools, read_proxy
from tests.scenario.proxy_configs.real_proxy import find_obstacle, observe
from tests.searches import sample

pytestmark = pytest.mark.slow


def read_example(folder, name):
    example = EXAMPLES[name]
    if obstacle := find_obstacle(example.program):
        pytest.skip(obstacle)
    return read_proxy(folder, example.program, example.files)


def list_reached_pools(seen):
    assert seen["reached"] is not None, seen["log"]
    return {tuple(hosts) for hosts in seen["reached"].values() if hosts}


@pytest.mark.parametrize("name", sample(EXAMPLES))
def test_requests_reach_exactly_the_pools_that_were_read(tmp_path, name):
    config = read_example(tmp_path, name)
    assert list_reached_pools(observe(tmp_path, config.program, HOSTS)) == list_pools(config)


@pytest.mark.parametrize("name", sample(name for name in EXAMPLES if EXAMPLES[name].pools))
def test_only_a_proxy_that_resolves_once_needs_its_upstreams_to_start(tmp_path, name):
    config = read_example(tmp_path, name)
    seen = observe(tmp_path, config.program, hosts=(), late_hosts=HOSTS)
    if config.startup_hosts:
        assert seen["reached"] is None
        assert any(host in seen["log"].lower() for host in config.startup_hosts)
        assert "host not found" in seen["log"] or "could not resolve" in seen["log"]
    else:
        assert list_reached_pools(seen) == list_pools(config)
