"""A config that holds a credential spec is no file in the container."""

import simswarm


def test_pretty_inspect_lists_only_the_configs_that_are_files():
    cluster = simswarm.Cluster(managers=1, workers=0)
    for name in ("account", "page"):
        cluster.docker(f"config create {name} -", stdin="{}")
    cluster.docker("service create -d --name a --credential-spec config://account nginx")
    assert "Configs:" not in cluster.docker("service inspect --pretty a")
    cluster.docker("service update -d --config-add page a")
    assert "Configs:\n Target:\tpage\n" in cluster.docker("service inspect --pretty a")
