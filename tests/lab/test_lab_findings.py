"""The output of a hunt: regression tests, file names, messages and hints."""

import json
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from simswarm import lab
from simswarm.cli.app import run
from simswarm.hunt.raft.plan import Crash
from simswarm.lab.messages import describe_message
from simswarm.lab.run import LabTrial

NODES = """\
from simswarm import lab

class Helper: pass

class Forgetful:
    def __init__(self, setup):
        self.registers = lab.Registers()

    def step(self, given, now):
        if isinstance(given, lab.Request):
            return [lab.Response(given.id, self.registers.apply(given.data))]
        return []

class Child(Forgetful): pass
class Threads(lab.Process): pass
"""
CORRECT = lab.adapt_raft(lab.VERSIONS["ada-corrected"])


@pytest.fixture
def hunt(tmp_path, monkeypatch, capsys):
    """Return a function that runs `lab hunt` next to nodes.py, and returns its code and output."""
    monkeypatch.chdir(tmp_path)
    Path("nodes.py").write_text(NODES)

    def run_hunt(words):
        code = run(["--format", "json", "lab", "hunt", "--members", "1", *words.split()])
        sys.modules.pop("nodes", None)
        return code, json.loads(capsys.readouterr().out)

    return run_hunt


def run_saved_test(*faults):
    """Run the regression test of a finding with these faults against a correct node."""
    (finding,) = lab.hunt(lambda setup: 1 / 0, seeds=1, budget=0).findings
    finding = replace(finding, plan=lab.Plan(faults=faults, fault_phase=100))
    names = {"Node": CORRECT}
    exec(finding.as_test("Node"), names)
    names[f"test_{finding.name}"]()


@pytest.mark.parametrize(
    ("verdict", "reason"),
    [("unchecked", "no read"), ("unknown", "too complex"), ("not recoverable", "too few disks")],
)
def test_a_saved_test_fails_with_the_reason_if_its_run_was_not_checked(
    verdict, reason, monkeypatch
):
    run_phases = LabTrial.run_phases
    monkeypatch.setattr(LabTrial, "run_phases", lambda trial: run_phases(trial) and verdict)
    with pytest.raises(AssertionError, match=reason):
        run_saved_test()


def test_a_saved_test_passes_if_a_fault_misses_its_target():
    run_saved_test(Crash(1, "leader", "nothing", 10))


@pytest.mark.slow
def test_only_the_same_finding_is_saved_under_the_same_name(hunt):
    def save(options):
        (finding,) = hunt(f"nodes.py:Forgetful --crash kill {options}")[1]["findings"]
        assert finding["kind"] == "nothing acknowledged is lost"
        assert "or the read was stale" in finding["message"]
        return Path(finding["test"]), Path(finding["page"])

    first, second = save("--ops read,append"), save("--ops read,append --ignore progress")
    assert len({*first, *second}) == 4
    assert save("--ops read,append") == first
    assert save("--ops read,append --ignore progress") == second
    first[0].unlink()
    assert save("--ops read,append --ignore answers")[1] not in (first[1], second[1])


@pytest.mark.slow
def test_hints_are_in_the_syntax_of_the_caller(hunt):
    _, result = hunt("nodes.py:Forgetful --seeds 1 --crash never")
    assert result["report"].endswith("try --seeds 10")
    report = lab.hunt(CORRECT, seeds=1)
    assert str(report).endswith('seeds=10 or members=5 or assumes=lab.Assumes(crash="never")')
    assert report.format_for_command_line().endswith("--seeds 10 or --members 5 or --crash never")
    Path("script.py").touch()
    assert "--no-repeat" in str(hunt("script.py --ops read,append")[1])


def test_a_file_with_node_classes_is_not_run_as_a_maelstrom_program(hunt):
    code, result = hunt("nodes.py --seeds 1")
    assert code == 2
    assert "(Forgetful, Child, Threads); did you mean nodes.py:Forgetful?" in str(result)


@pytest.mark.slow
@pytest.mark.parametrize("source", ["class Raft:\n def step(self, message, now): pass", "def ("])
def test_other_files_are_run_as_maelstrom_programs(hunt, source):
    Path("script.py").write_text(source)
    assert hunt("script.py --seeds 1")[0] == 1


@pytest.mark.parametrize(
    ("value", "text"), [([1, 4], "[1, 4]"), ([], "[]"), ([1] * 20, "[1 and 19 more]")]
)
def test_a_list_is_abbreviated_only_if_that_is_shorter(value, text):
    assert describe_message(json.dumps({"last": value}).encode()) == f"last={text}"
