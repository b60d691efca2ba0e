"""An audit reads the `version` of a stack file as the loader does."""

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.own_names import name_own_objects
from simswarm.audits.inputs.reading import read_audit_input
from tests.audits.checks.test_limitations import propose

WEB = {"image": "nginx:1", "ports": ["80:80"], "healthcheck": {"test": "ready"}}


@pytest.mark.parametrize(
    ("version", "cluster", "needed"),
    [
        ("3", {}, None),
        ("3", {"client": "20.10"}, "3.4"),
        ("3.0", {}, "3.4"),
        ("3.2", {}, "3.4"),
        ("3.4", {}, None),
        ("3.10", {}, None),
    ],
)
def test_a_newer_version_is_advised_only_if_docker_needs_that(tmp_path, version, cluster, needed):
    proposal = propose(
        tmp_path, WEB, "deploy-loses-requests", "blip", version=version, cluster=cluster
    )
    assert bool(proposal.keys) is (needed is None)
    assert needed is None or needed in proposal.suggestion.prerequisite


@pytest.mark.parametrize("version", ["3", "3.12"])
def test_naming_a_volume_for_a_comparison_does_not_lower_the_version(tmp_path, version):
    def read(volume):
        (tmp_path / "shop.yml").write_text(
            f"version: '{version}'\nvolumes: {{data: {volume}}}\n"
            "services: {web: {image: web, healthcheck: {test: ready, start_interval: 1s}}}\n"
        )
        return read_audit_input([tmp_path / "shop.yml"], InputOptions())

    old, _, _ = name_own_objects(read("{}"), read("{name: shop_data}"))
    assert dict(old.scenario.stack[0].config.volumes)["data"].name == "shop_data"
