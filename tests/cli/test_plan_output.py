"""`plan` doesn't state what depends on an unknown cluster, and names unused variables."""

from pathlib import Path

import pytest

from simswarm.cli.app import run

pytestmark = pytest.mark.slow

WEB = "image: 'nginx:${TAG:-1}'"
PINNED = WEB + ", deploy: {placement: {constraints: [node.hostname == typo]}}"


@pytest.fixture
def plan(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run_plan(old, new, *options):
        for name, keys in (("old.yml", old), ("new.yml", new)):
            Path(name).write_text(f"services: {{web: {{{keys}}}}}")
        assert run(["plan", "old.yml", "new.yml", *options]) == 0
        return capsys.readouterr()

    return run_plan


def test_the_effect_of_a_new_constraint_depends_on_the_real_nodes(plan):
    everywhere = WEB + ", deploy: {mode: global}"
    excluding = WEB + ", deploy: {mode: global, placement: {constraints: [node.hostname != typo]}}"
    for old, new in ((WEB, PINNED), (everywhere, excluding), (excluding, everywhere)):
        output = plan(old, new).out
        assert "web  depends on your nodes" in output
        assert "nothing restarts" not in output


def test_removing_a_constraint_restarts_nothing_on_any_cluster(plan):
    assert "web  changed, but nothing restarts" in plan(PINNED, WEB).out


def test_a_described_cluster_decides_the_effect_of_a_constraint(plan):
    nodes = "{managers: 1, workers: 0, nodes: {m1: {hostname: typo}}}"
    Path("on.yaml").write_text(f"simswarm: 1\ncluster: {nodes}")
    assert "web  changed, but nothing restarts" in plan(WEB, PINNED, "--on", "on.yaml").out


def test_only_unused_variables_get_a_warning(plan):
    options = ["--env", "TAG=2", "--env", "TGA=2", "--old-env", "TAG=1"]
    warnings = plan("image: nginx", WEB, *options).err
    assert "--env TGA has no effect" in warnings
    assert "--old-env TAG has no effect" in warnings
    assert "--env TAG" not in warnings
