"""Mistakes that are typical of a move from Compose to Swarm."""

from __future__ import annotations

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.scenario.loading.write import format_scenario_data


def read(folder, service):
    stack = {
        "services": {"app": {"image": "app:1", **service}},
    }
    (folder / "stack.yml").write_text(format_scenario_data({"version": "3.9", **stack}))
    return read_audit_input([folder / "stack.yml"], InputOptions())


def test_a_port_on_localhost_gets_dockers_warning(tmp_path):
    (warning,) = read(tmp_path, {"ports": ["127.0.0.1:8081:80"]}).warnings
    assert "will listen on '0.0.0.0'" in warning


def test_a_declared_image_without_its_tag_gets_a_warning(tmp_path):
    stack = {
        "services": {"app": {"image": "app:1"}},
        "x-simswarm": {"images": {"app": {"listen": "9s"}}},
    }
    (tmp_path / "stack.yml").write_text(format_scenario_data({"version": "3.9", **stack}))
    (warning,) = read_audit_input([tmp_path / "stack.yml"], InputOptions()).warnings
    assert "doesn't apply to app:1" in warning
