"""The pytest plugin from a user's view: each test runs pytest in a process of its own."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from contextlib import chdir
from importlib.metadata import entry_points
from pathlib import Path
from typing import NamedTuple

import pytest

from simswarm.cli.app import run as run_cli
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft.plan import Plan
from simswarm.runner.results.bundle import Bundle
from simswarm.testing.hooks import _get_marker_arguments as marked
from simswarm.testing.items import _parse_seeds as seeds_of
from simswarm.testing.items import _read_pytest_settings as settings_of
from tests.seed_scenarios import LUCKY, SWARM, UNLUCKY_SEED, build_scenario

PLAIN = """
simswarm: 1
name: crash
cluster: {{managers: 3, workers: 1}}
stack: {{services: {{web: {{image: "nginx:1", deploy: {{replicas: 2}}}}}}}}
{more}
events:
  - {{id: crash, at: 20s, crash: leader}}
expect:
  - {{name: a new leader, leader_elected: {{after: crash, within: {within}}}}}
  - {{name: it goes on, converged: {{after: crash, within: 3m}}}}
"""
STEERED = """
import pytest

@pytest.mark.simswarm(managers=3, workers=1)
def test_web(swarm):
    swarm.docker("service create --name web --replicas 2 nginx")
    swarm.advance(until="converged")
    swarm.crash("leader")
    swarm.advance(1)
    assert swarm.leader is not None, "nobody leads"
"""
MARKED = """
import pytest
pytestmark = pytest.mark.simswarm(managers=1, workers=1)

@pytest.mark.simswarm(workers=2, zones=["a", "b"], seed=7)
def test_nearest(swarm, simswarm_seed):
    assert sorted(swarm.nodes) == ["m1", "w1", "w2"]
    assert swarm.nodes["w2"]["labels"] == {"zone": "b"}
    assert swarm.seed == simswarm_seed == 7

@pytest.mark.simswarm(seeds=[3, 5])
def test_seeds(swarm):
    assert swarm.seed in (3, 5)

def test_plain(simswarm_seed, new_swarm):
    assert simswarm_seed == 1
    new_swarm(1, 0)

def test_without():
    assert False, "this is no swarm's"
"""
BROKEN = """
from simswarm.swarm.raft.raft import Raft

def test_nothing(monkeypatch, new_swarm):
    monkeypatch.setattr(Raft, "send_durable", Raft.send)
    new_swarm(3, 0).advance(5)
"""
DRAWN = """
from hypothesis import given, settings, strategies as st

@given(replicas=st.integers(0, 6))
@settings(max_examples=20, deadline=None, database=None, derandomize=True)
def test_few(new_swarm, replicas):
    swarm = new_swarm(1, 1)
    swarm.docker(f"service create --name web --replicas {replicas} nginx")
    swarm.advance(until="converged")
    assert len(swarm.tasks("web")) < 4
"""
OWN_CHECKS = """
from hypothesis import Phase, given, settings, strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test
from simswarm.testing import faults, scenarios, simulate
import os, pytest

# when the command is repeated, a search would only try the simplest example, which passes
SEARCH = settings(
    max_examples=int(os.environ.get("EXAMPLES", 1)),
    deadline=None,
    database=None,
    derandomize=True,
    phases=[Phase.generate],
)

@given(scenarios(managers=1, workers=0, max_services=0, faults=[faults.pause], settle=None))
@SEARCH
def test_calm(scenario):
    simulate(scenario)
    assert len(scenario.events) == 1, "something happened"

def test_machine(new_swarm):
    class Mine(RuleBasedStateMachine):
        @rule(seed=st.integers(0, 99))
        def crash(self, seed):
            new_swarm(1, 0, seed).crash("m1")
            assert seed == 0, "a node is down"

    run_state_machine_as_test(Mine, settings=settings(SEARCH, stateful_step_count=1))

@pytest.mark.simswarm(seedz=3)
def test_key(swarm): ...

@pytest.mark.simswarm(raft={"tik": "1s"})
def test_inner_key(swarm): ...
"""
IMPORTS = """
import sys

def test_loaders(swarm):
    modules = [module for name, module in sys.modules.items() if name.startswith("simswarm.swarm")]
    assert {type(module.__loader__).__name__ for module in modules} == {"SourceFileLoader"}

def test_values(simswarm_seed):
    assert simswarm_seed == 2
"""
PLAN = Plan(seed=1, members=3, fault_phase=500)


def scenario(folder, name="crash", within="60s", more=""):
    path = folder / f"{name}.swarm.yaml"
    path.write_text(PLAIN.format(within=within, more=more))
    return path


def shell(folder, command):
    """Return a command as reports show it."""
    words = shlex.split(command)
    program = [str(Path(sys.executable).parent / words[0]), *words[1:]]
    return subprocess.run(program, cwd=folder, capture_output=True, text=True, check=False)


def run_simswarm(folder, command):
    """Run a `simswarm` command of a report in this process, and return its exit code."""
    program, *words = shlex.split(command)
    assert program == "simswarm"
    with chdir(folder):
        return run_cli(words)


def verify_bundle(folder, look, capsys):
    """Replay the bundle that a `look` line names, and return the output."""
    capsys.readouterr()
    run_simswarm(folder, look.replace(" view ", " replay ") + " --verify")
    return capsys.readouterr().out


def run(folder, options=""):
    return shell(folder, f"pytest -W error --strict-markers -p no:cacheprovider {options}")


class House(NamedTuple):
    """A folder with tests of all kinds, and the output of one pytest run."""

    folder: Path
    text: str

    def section(self, test):
        """Return the report of a failure."""
        found = re.search(
            rf"^_+ {re.escape(test)} _+$\n(.*?)(?=^_{{10}}|^={{10}}|^simswarm: \d+ failed)",
            self.text,
            re.MULTILINE | re.DOTALL,
        )
        assert found, f"{test} has not failed:\n{self.text}"
        return found[1]

    def three(self, test):
        """Return the three lines of a failure."""
        lines = self.section(test).splitlines()
        return [
            next(line.removeprefix(word).strip() for line in lines if line.startswith(word))
            for word in ("falsifying scenario", "again", "look")
        ]


@pytest.fixture(scope="module")
def house(tmp_path_factory):
    folder = tmp_path_factory.mktemp("house")
    tests = {"steered": STEERED, "marked": MARKED, "broken": BROKEN, "drawn": DRAWN}
    for name, code in tests.items():
        (folder / f"test_{name}.py").write_text(code)
    (folder / "pytest.ini").write_text("[pytest]\nmarkers = slow: takes long\n")
    scenario(folder, "good")
    scenario(folder, "bad", within="1s", more="x-pytest: {seeds: [4]}")
    scenario(folder, "many", more="x-pytest: {seeds: 1..3}")
    scenario(folder, "known", within="1s", more="x-pytest: {xfail: elections take longer}")
    scenario(folder, "long", within="1s", more="x-pytest: {marks: [slow]}")
    (folder / "wrong.swarm.yaml").write_text("simswarm: 1\nname: wrong\nevent: []\n")
    (folder / "other.yaml").write_text("nothing: of ours\n")
    (folder / "calm.swarm.yaml").write_text(write(Finding(PLAN)))
    (folder / "found.swarm.yaml").write_text(write(Finding(PLAN, mutant="D14")))
    return House(folder, run(folder, "-v -rx -m 'not slow'").stdout)


def test_the_plugin_is_installed():
    (found,) = [point for point in entry_points(group="pytest11") if point.name == "simswarm"]
    assert found.value == "simswarm.testing.plugin"


def test_tests_without_a_swarm_import_nothing_heavy():
    code = (
        "import sys, pluggy, pytest; pluggy.__version__; before = set(sys.modules); "
        "import simswarm.testing.plugin, simswarm.testing.hooks;"
        "print(*sorted(name for name in set(sys.modules) - before))"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.split() == [
        "simswarm",
        "simswarm.testing",
        "simswarm.testing.hooks",
        "simswarm.testing.plugin",
    ]


@pytest.mark.slow
def test_every_test_has_its_expected_result(house):
    assert "7 failed, 9 passed, 1 deselected, 1 xfailed" in house.text


@pytest.mark.slow
def test_the_marker_configures_the_fixture(house):
    for name in ("test_nearest", "test_seeds[seed3]", "test_seeds[seed5]", "test_plain"):
        assert f"test_marked.py::{name} PASSED" in house.text


@pytest.mark.slow
def test_runs_are_not_shared_between_tests(house):
    assert "falsifying" not in house.section("test_without")


@pytest.mark.slow
def test_a_failure_shows_the_cause_and_how_to_reproduce_and_view_it(house, capsys):
    path, again, look = house.three("test_web")
    assert "crash: leader" in (house.folder / path).read_text()
    assert run_simswarm(house.folder, f"simswarm run {path}") == 0  # the assertion is pytest's
    assert "the replay shows only the run" in house.section("test_web")
    repeated = shell(house.folder, again)
    assert repeated.returncode == 1
    assert "nobody leads" in repeated.stdout
    assert run_simswarm(house.folder, look + " --out page.html") == 0
    assert "identical" in verify_bundle(house.folder, look, capsys)
    assert f"simswarm: 5 failed runs saved in {house.folder}" in house.text


@pytest.mark.slow
def test_a_violated_invariant_fails_the_test(house):
    told = house.section("test_nothing")
    assert "the swarm violated an invariant" in told
    assert "durable before acknowledged: " in told


@pytest.mark.slow
def test_the_smallest_example_of_a_property_is_saved(house):
    path, _, _ = house.three("test_few")
    assert "--replicas 4 nginx" in (house.folder / path).read_text()


@pytest.mark.slow
def test_the_report_lists_every_failure(house):
    bad, wrong = house.section("bad[seed4]"), house.section("wrong")
    assert "fail  a new leader: " in bad
    assert "(line 10)" in bad
    assert "it goes on" not in bad
    assert "unknown key 'event'" in wrong
    assert "Traceback" not in bad + wrong


@pytest.mark.slow
def test_a_failed_scenario_is_its_own_falsifying_one(house, capsys):
    path, again, look = house.three("bad[seed4]")
    assert path == "bad.swarm.yaml"
    assert again == "simswarm run bad.swarm.yaml --seed 4"
    assert run_simswarm(house.folder, again) == 1
    assert "identical" in verify_bundle(house.folder, look, capsys)


@pytest.mark.slow
def test_a_scenario_file_contains_settings_for_pytest(house):
    for seed in (1, 2, 3):
        assert f"many.swarm.yaml::many[seed{seed}] PASSED" in house.text
    assert re.search("XFAIL .*known.* - elections take longer", house.text)
    assert "long.swarm.yaml" not in house.text


@pytest.mark.slow
def test_hunts_are_scenario_files_too(house):
    assert "calm.swarm.yaml::calm PASSED" in house.text
    assert house.section("found").startswith("fail  ")
    assert house.three("found")[1] == "simswarm run found.swarm.yaml"


@pytest.mark.slow
@pytest.mark.parametrize("settings", ["{xfail: %s}", "{marks: [%s]}", "{seeds: %s}", "[%s]"])
def test_the_settings_for_pytest_are_escaped(tmp_path, settings):
    hostile = json.dumps("a\x1b[2J\n::error::forged ##[error]")
    scenario(tmp_path, "known", within="1s", more=f"x-pytest: {settings % hostile}")
    done = run(tmp_path, "-rx")
    output = done.stdout + (done.stderr or "")
    assert "forged" in output
    assert not re.search(r"\x1b|^\s*::error|##\[", output, re.MULTILINE)


@pytest.fixture(scope="module")
def seeded(tmp_path_factory):
    """Run pytest on files whose verdicts depend on the seed."""
    folder = tmp_path_factory.mktemp("seeded")
    files = {
        "lucky": LUCKY,
        "later-undecided": json.dumps(build_scenario(5, failing="w5", undecided="m1")),
        "undecided-then-failed": json.dumps(build_scenario(5, failing="w4", undecided="m1")),
        "first-undecided": SWARM + "expect: [{running: {service: db, at_least: 2, within: 1m}}]",
        "own-seed": LUCKY + "seed: 1",
        "chosen": LUCKY + "x-pytest: {seeds: [1]}",
        "known": LUCKY + "x-pytest: {xfail: a later seed fails}",
        "invalid": LUCKY + "x-pytest: {xfail: a later seed fails}\nevent: []",
    }
    for name, text in files.items():
        (folder / f"{name}.swarm.yaml").write_text(text)
    return House(folder, run(folder, "-v").stdout)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "outcome", "code"),
    [
        ("lucky", "FAILED", 1),
        ("later-undecided", "FAILED", 3),
        ("undecided-then-failed", "FAILED", 1),
        ("first-undecided", "FAILED", 3),
        ("own-seed", "PASSED", 0),
        ("known", "XFAIL", 1),
        ("invalid", "FAILED", 2),
    ],
)
def test_a_file_has_the_same_verdict_as_on_the_command_line(seeded, name, outcome, code):
    assert f"{name}.swarm.yaml::{name} {outcome}" in seeded.text
    assert run_simswarm(seeded.folder, f"simswarm run {name}.swarm.yaml") == code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "seed"),
    [("lucky", UNLUCKY_SEED), ("undecided-then-failed", 5), ("first-undecided", 1)],
)
def test_the_deciding_seed_is_named_and_saved(seeded, name, seed):
    _, again, look = seeded.three(name)
    assert f"\nwith seed {seed}\n" in seeded.section(name)
    assert again == f"simswarm run {name}.swarm.yaml --seed {seed}"
    assert Bundle(seeded.folder / shlex.split(look)[-1]).result["seed"] == seed


@pytest.mark.slow
def test_no_other_seed_is_tried_besides_a_chosen_one(seeded):
    assert "chosen.swarm.yaml::chosen[seed1] PASSED" in seeded.text
    assert "1 passed" in run(seeded.folder, "lucky.swarm.yaml --simswarm-seed=1").stdout


@pytest.fixture(scope="module")
def own_checks(tmp_path_factory):
    folder = tmp_path_factory.mktemp("own")
    (folder / "test_own.py").write_text(OWN_CHECKS)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("EXAMPLES", "50")
        return House(folder, run(folder).stdout)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("test", "message"),
    [("test_calm", "something happened"), ("test_machine", "a node is down")],
)
def test_the_command_repeats_a_failure_of_the_tests_own_checks(own_checks, test, message):
    lines = own_checks.three(test)
    assert lines[1].startswith("pytest test_own.py::")
    repeated = shell(own_checks.folder, lines[1])
    assert f"AssertionError: {message}" in repeated.stdout
    assert House(own_checks.folder, repeated.stdout).three(test) == lines


@pytest.mark.slow
def test_a_misspelt_key_of_the_marker_is_reported_at_the_test(own_checks):
    place = r"^test_own\.py:\d+: marker simswarm: error\[E101\]: unknown key"
    for rest in ("'seedz'; did you mean 'seeds?'", "'tik'; did you mean 'tick'"):
        assert re.search(f"{place} {rest}", own_checks.text, re.MULTILINE), own_checks.text
    assert "--set" not in own_checks.text


@pytest.mark.slow
def test_new_swarm_follows_the_marker_and_no_seeds_are_an_error(tmp_path):
    (tmp_path / "test_new.py").write_text(
        """
import pytest

@pytest.mark.simswarm(managers=1, workers=2, seeds=[3, 5])
def test_marked(new_swarm, request):
    assert list(new_swarm().nodes) == ["m1", "w1", "w2"]
    assert list(new_swarm(1, 0).nodes) == ["m1"]
    assert request.node.name.endswith(f"[seed{new_swarm().seed}]")

@pytest.mark.simswarm(manager=1)
def test_misspelt(new_swarm): ...
"""
    )
    (tmp_path / "test_none.py").write_text(STEERED.replace("workers=1", "seeds=0"))
    output = run(tmp_path, "--continue-on-collection-errors").stdout
    assert "2 passed, 2 errors" in output, output
    assert "unknown key 'manager'; did you mean 'managers'" in output
    assert "test_none.py:4: marker simswarm: seeds=0 would run no test" in output


@pytest.mark.slow
def test_one_seed_for_all(tmp_path):
    (tmp_path / "test_seeds.py").write_text(
        """
import pytest

@pytest.mark.simswarm(managers=1, workers=0, seeds=range(20))
def test_seeds(swarm, new_swarm):
    assert swarm.seed == 42
    assert new_swarm(1, 0, 9).seed == 42
"""
    )
    scenario(tmp_path, more="x-pytest: {seeds: 1..9}")
    done = run(tmp_path, "--simswarm-seed=42 --simswarm-save=all --simswarm-runs=kept")
    assert "2 passed" in done.stdout, done.stdout
    assert len(list(tmp_path.glob("kept/*.swrun"))) == 2


@pytest.mark.slow
def test_the_plugin_works_where_tests_run_in_several_processes(tmp_path):
    (tmp_path / "test_steered.py").write_text(STEERED.replace("workers=1", "workers=1, seeds='3'"))
    scenario(tmp_path, within="1s")
    done = run(tmp_path, "-n 2")
    assert "4 failed" in done.stdout
    assert done.stdout.count("falsifying scenario  ") == 4
    assert len(list(tmp_path.glob(".simswarm/failures/*.swrun"))) == 4
    assert f"simswarm: 4 failed runs saved in {tmp_path}" in done.stdout


@pytest.mark.slow
def test_no_run_is_saved_with_save_none(tmp_path):
    (tmp_path / "test_steered.py").write_text(STEERED)
    done = run(tmp_path, "--simswarm-save=none")
    assert "1 failed" in done.stdout
    assert "falsifying" not in done.stdout
    assert not list(tmp_path.glob(".simswarm/*"))


def test_unknown_settings_for_pytest_are_refused(tmp_path):
    for more in ("{seed: 3}", "{marks: slow}", "slow"):
        with pytest.raises(pytest.UsageError, match="x-pytest"):
            settings_of(scenario(tmp_path, more=f"x-pytest: {more}"))
    with pytest.raises(pytest.UsageError, match="x-pytest"):
        seeds_of("many")
    assert seeds_of("1..3") == [1, 2, 3]
    assert settings_of(scenario(tmp_path, more="# x-pytest")) == {}
    broken = scenario(tmp_path, more="x-pytest: {")
    assert settings_of(broken) == {}  # the test will say what is wrong


def test_a_marker_without_names_is_refused():
    class Marked:
        nodeid = "test_it"

        def iter_markers(self, name):
            yield pytest.mark.simswarm(5).mark

    with pytest.raises(pytest.UsageError, match="takes only keyword arguments, such as managers=5"):
        marked(Marked())


@pytest.mark.slow
def test_pytest_rewrites_the_assertions_of_a_test_but_not_those_of_the_package(tmp_path):
    (tmp_path / "conftest.py").write_text("import simswarm.swarm.base.time\n")
    (tmp_path / "test_imports.py").write_text(IMPORTS)
    output = run(tmp_path).stdout
    assert "1 failed, 1 passed" in output
    assert "assert 1 == 2" in output
