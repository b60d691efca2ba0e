"""An audit reads the `version` of a stack file as the loader does."""

import pytest

from simswarm.analysis.audit.fixes.changes import combine_proposals
from simswarm.analysis.audit.fixes.proposal import Proposal
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.own_names import name_own_objects
from simswarm.analysis.audit.inputs.reading import read_audit_input
from tests.analysis.audit.audited import subject_of

WEB = {"image": "web:1"}
START_FIRST = Proposal("", {("deploy", "update_config", "order"): "start-first"})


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
def test_a_fix_raises_the_version_only_if_docker_needs_that(tmp_path, version, cluster, needed):
    audit_input = subject_of(tmp_path, {"web": WEB}, version, cluster=cluster)
    changes = combine_proposals([("web", START_FIRST)], audit_input.origins)
    assert changes.version == needed
    assert audit_input.with_version(needed).with_override(changes.complete, {}).scenario.services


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
