"""An env file gives the values that a shell gives."""

from __future__ import annotations

import shutil
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

import simswarm
from simswarm.cli.variables import build_variable_overrides
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import check, load_scenario
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import ScenarioError

STACK = {"services": {"web": {"image": "web:1", "environment": {"URL": "${URL}"}}}}
PARTS = (
    "x", "-1", "/a:b", "#", r"\ ", r"\$", r"\\", r"\d", "$A", "${A}", "${B}", "$UNSET", "${B:-d}",
    "${UNSET-d}", "'$A \\ \"'", '"$A #\\d \\$ \\" \'"', '""', "$/",
)  # fmt: skip


def load(folder, text, settings=None, **keys):
    (folder / "a.env").write_text(text)
    scenario = {"simswarm": 1, "stack": STACK, "env_file": str(folder / "a.env"), **keys}
    return load_scenario(scenario, settings)


def get_url(scenario):
    return SecretMask.for_scenario(scenario, scenario.origin.key).reveal(scenario.variables["URL"])


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("sh"), reason="needs a shell")
@given(st.lists(st.sampled_from(PARTS), max_size=4), st.sampled_from(["", " # note", "  "]))
def test_a_value_is_that_of_a_shell(tmp_path_factory, parts, ending):
    text = f"A='a b'\nexport B=\nURL={''.join(parts)}{ending}\nA=later\n"
    script = ["sh", "-c", f'{text}printf %s "$URL"']
    shell = subprocess.run(script, capture_output=True, text=True, env={"PATH": "/bin:/usr/bin"})
    assert get_url(load(tmp_path_factory.mktemp("env"), text)) == shell.stdout


def test_files_refer_to_the_scenarios_variables_but_not_to_the_machines(tmp_path, monkeypatch):
    monkeypatch.setenv("PORT", "1")
    (tmp_path / "b.env").write_text("NAME=$KIND-1\n")
    options = build_variable_overrides(["HOST=db"], [tmp_path / "b.env"])
    scenario = load(tmp_path, "URL=$HOST:${PORT:-5432}/$NAME", options, env={"KIND": "shop"})
    assert get_url(scenario) == "db:5432/shop-1"
    assert scenario.origin.warnings == ()


def test_an_unset_variable_is_reported(tmp_path):
    (tmp_path / "a.env").write_text("URL=$HOST\n")
    (tmp_path / "a.yaml").write_text("simswarm: 1\nenv_file: a.env\n")
    assert [problem.code for problem in check(tmp_path / "a.yaml")] == ["W212"]


def test_a_value_that_includes_a_secret_is_secret(tmp_path):
    scenario = load(tmp_path, "DB_PASSWORD=hunter2222\nPART=x$DB_PASSWORD\nURL=a/$PART\n")
    assert "hunter2222" not in format_locked_scenario(scenario)


@pytest.mark.parametrize(
    "text", ["URL=$(date)", "URL=${A:-$B}", "URL=${A:?set it}", "A=12345678\n" + "A=$A$A\n" * 40]
)
def test_what_cannot_be_expanded_is_refused(tmp_path, text):
    with pytest.raises(ScenarioErrors):
        load(tmp_path, text)


def test_a_sweep_refuses_a_variable_that_an_env_file_has_expanded(tmp_path):
    scenario = load(tmp_path, "URL=$HOST", env={"HOST": "a"})
    with pytest.raises(ScenarioError, match="vary that value"):
        simswarm.sweep(scenario, seeds=[1], grid={"env.HOST": ["a", "b"]})
