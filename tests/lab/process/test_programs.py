"""Complete programs in the lab: ours, with and without bugs, and a library from PyPI."""

import asyncio
import io
import json
import logging
import os
import re
import shlex
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from idna import encode

from simswarm import lab
from simswarm.cli.app import run
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from simswarm.lab.process.seam import _build_dispatching_class
from simswarm.lab.recorder import record
from simswarm.lab.run import NodeUnderTest
from tests.console_examples import check_output, find_examples
from tests.paths import ROOT
from tools.foreign.rafts import PROGRAMS, hunt
from tools.foreign.server import CORRECT
from tools.foreign.tcp_member import tcp_member

CALM = {"members": 1, "seeds": 1, "profile": "no-faults", "budget": 0}
LATER_SEEDS = {("tcp", "ben"): 52, ("maelstrom", "ada"): 53}
"""The first seed that finds a mistake, if the first one that stages it doesn't."""


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [3, pytest.param(1000, marks=pytest.mark.soak)])
@pytest.mark.parametrize("program", PROGRAMS)
def test_a_correct_program_raises_no_alarm(program, seeds):
    hunt(program, CORRECT, range(seeds), None).check()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "staged"), [("ada", 5), ("ben", 4), ("cleo", 1), ("no-fsync", 1)]
)
@pytest.mark.parametrize("program", PROGRAMS)
def test_a_planted_mistake_is_found(program, mistake, staged):
    first_seed = LATER_SEEDS.get((program, mistake), staged)
    (finding,) = hunt(program, mistake, range(first_seed, 600, 12), None).findings
    assert finding.is_deterministic
    if mistake in ("cleo", "no-fsync"):
        assert finding.kind.endswith("after a power loss")
    assert hunt(program, CORRECT, [finding.seed], None).held


@pytest.mark.slow
def test_a_run_is_the_same_in_another_process_and_while_it_is_recorded():
    node, plan = tcp_member(CORRECT), generate_plan_for_seed(2, PlanOptions())
    recorded, transcript = record(NodeUnderTest(node), plan)
    assert (
        recorded.digest
        == lab.run_plan(node, plan).digest
        == lab.run_plan(node, plan, hash_seed=7).digest
    )
    kinds = {sent.text.split()[0] for step in transcript.steps for sent in step.sent}
    assert kinds == {"TCP", "vote_for_me", "vote", "append", "appended"}


class Alone(lab.Process):
    def main(self):
        self.registers = lab.Registers()

    async def serve(self, command):
        await asyncio.sleep(0.001)
        return self.registers.perform(command)


def test_exceptions_of_threads_tasks_and_callbacks_are_counted():
    class Troubled(Alone):
        async def main(self):
            super().main()
            threading.Thread(target=lambda: 1 / 0).start()
            self.task = asyncio.create_task(asyncio.sleep("long"))
            asyncio.get_running_loop().call_soon({}.pop, "key")
            await asyncio.gather(asyncio.to_thread([].pop), return_exceptions=True)

    report = lab.hunt(Troubled, **CALM)
    assert report.held
    assert "IndexError" not in str(report)
    for name in ("ZeroDivisionError", "TypeError", "KeyError"):
        assert f"1 × {name}" in str(report)


@pytest.mark.slow
def test_the_page_shows_the_log_up_to_an_exception_in_main():
    class Talks(Alone):
        def main(self):
            logging.basicConfig(level=logging.INFO)
            logging.getLogger("store").info("opening")
            print("last words")
            raise KeyError("gone")

    report = lab.hunt(Talks, **CALM)
    assert report.findings[0].kind.startswith("no exception: KeyError in test_programs.py, line ")
    assert "log: INFO:store:opening" in report.view().html
    assert "log: last words" in report.view().html


def test_a_misspelt_attribute_in_a_view_is_not_taken_for_a_slow_start():
    class Misspelt(Alone):
        def view(self):
            return self.register

    assert lab.hunt(Misspelt, **CALM).invariant == "no exception"


def test_the_report_warns_of_a_library_that_is_imported_outside_main():
    class Early(Alone):
        def describe(self, data):
            return encode("text")

    assert "share one copy of idna" in str(lab.hunt(Early, **CALM))
    assert "share one copy" not in str(lab.hunt(Alone, **CALM))


def test_a_refused_command_that_takes_effect_is_noticed():
    class Lies(Alone):
        has_lied = False

        def serve(self, command):
            if command.op == "append" and command.input in self.registers.values.get("k1", ""):
                return None
            output = self.registers.perform(command)
            if command.op == "append" and not self.has_lied:
                self.has_lied = True
                raise lab.Refused
            return output

    plan = lab.Plan(members=1, clients=1, fault_phase=500, ops=("read", "append"), retry=False)
    assert lab.run_plan(Lies, plan).invariant == "linearizable"


def test_no_command_arrives_while_main_waits_for_the_disk():
    class Loads(Alone):
        def main(self):
            for _ in range(100):
                os.sync()
            super().main()

        def serve(self, command):
            return self.registers.perform(command)

    outcome = lab.run_plan(Loads, lab.Plan(members=1, network="slow", fault_phase=1000))
    assert (outcome.verdict, outcome.exceptions) == ("passed", {})


@pytest.mark.parametrize("kind", [threading.Lock, threading.RLock, threading.Condition])
def test_a_lock_of_the_adapters_class_is_simulated(kind):
    class Locks(Alone):
        lock, is_busy = kind(), False

        def serve(self, command):
            with self.lock:
                assert not self.is_busy
                self.is_busy = True
                threading.Event().wait(0.05)
                self.is_busy = False
                return self.registers.perform(command)

    outcome = lab.run_plan(Locks, lab.Plan(members=1, fault_phase=1000))
    assert (outcome.verdict, outcome.exceptions) == ("passed", {})


PRIMARY = """
import asyncio, json, sys

async def main():
    lines, values = asyncio.StreamReader(), {}
    protocol = asyncio.StreamReaderProtocol(lines)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async for line in lines:
        message = json.loads(line)
        body = message["body"]
        if message["dest"] != "n1" and body["type"] != "init":
            print(json.dumps(message | {"dest": "n1"}), flush=True)
            continue
        if body["type"] == "write":
            values[body["key"]] = body["value"]
        reply = {"type": body["type"] + "_ok", "value": values.get(body.get("key"))}
        reply["in_reply_to"] = body["msg_id"]
        print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}))
        sys.stdout.flush()

if __name__ == "__main__":
    asyncio.run(main())
"""


@pytest.mark.parametrize(
    ("start", "ops", "invariant"),
    [
        ("", ("read", "write"), ""),
        ("", (), "linearizable"),
        ("print('hello')", (), "valid replies"),
        ("import sys; sys.stdout.flush = bool", (), "progress"),
        (
            "import threading as t; t.Thread(target=input, daemon=True).start(); exit()",
            (),
            "no exception",
        ),
    ],
)
@pytest.mark.slow
def test_any_node_of_maelstrom_may_answer_and_responses_are_checked(
    tmp_path, start, ops, invariant
):
    (tmp_path / "primary.py").write_text(start + PRIMARY)
    plan = lab.Plan(clients=4, fault_phase=300, ops=ops, retry=False, pinned=True)
    outcome = lab.run_plan(lab.maelstrom(tmp_path / "primary.py"), plan)
    assert outcome.invariant == invariant
    assert invariant or outcome.counters["answers"] == outcome.counters["operations"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ("primary.py --members 1 --seeds 2 --ops read,write", 0, '"passed"'),
        ("primary.py --members 1 --cpu 1ns", 3, '"undecided"'),
        ("primary.py --ops read,append", 2, "neither append"),
        ("primary.py --crash kil", 2, "'kill'"),
        ("primary.py --seeds many", 2, "expected N or A..B"),
        ("primary.py --seeds 5..2", 2, "expected at least one seed"),
        ("primary.py --members 1 --seeds 2", 1, "seed 0, run 1"),
        ("missing.py:Member", 2, "not a Python file"),
    ],
)
def test_the_command_reports_its_result_by_the_exit_code(
    words, code, text, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    Path("primary.py").write_text(PRIMARY)
    assert run(["--format", "json", "lab", "hunt", *words.split()]) == code
    assert text in json.dumps(json.loads(capsys.readouterr().out))


@pytest.mark.quotes
@pytest.mark.slow
def test_the_how_to_finds_a_lost_write_in_pysyncobj(tmp_path):
    def python(*words):
        env = {name: value for name, value in os.environ.items() if name != "PYTHONHASHSEED"}
        command = [sys.executable, "-m", *words]
        return subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True)

    guide = ROOT / "docs/how-to/lab.md"
    _, page = guide.read_text().split("## Test an unmodified library")
    [adapter] = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    assert (ROOT / "tools/foreign/pysyncobj_member.py").read_text().startswith(adapter)
    assert adapter.count("\n") <= 40
    (tmp_path / "member.py").write_text(adapter)
    example = find_examples(guide)[-1]
    done = python(*shlex.split(example.command))
    assert done.returncode == 1
    check_output(example, done.stdout)
    assert "was acknowledged to client" in python("pytest", ".simswarm/lab").stdout


@pytest.mark.parametrize("forks_at", [2, 4], ids=["searching", "shrinking"])
@pytest.mark.slow
def test_findings_are_kept_if_a_later_run_uses_what_is_not_simulated(forks_at):
    class Forks(Alone):
        runs = 0

        @classmethod
        def lab_group(cls, world, plan):
            cls.runs += 1
            return super().lab_group(world, plan)

        def main(self):
            if self.runs == forks_at:
                os.fork()
            raise KeyError("gone")

    report = lab.hunt(Forks, **CALM | {"seeds": 3}, keep_going=True)
    assert report.invariant == "no exception"
    assert "os.fork" in str(report)
    Forks.runs = forks_at - 1
    with pytest.raises(lab.NotSimulated):
        lab.hunt(Forks, **CALM, keep_going=True)


def test_a_replaced_class_does_not_break_checks_of_its_abstract_base():
    class SimulatedFile(io.RawIOBase):
        pass

    switch = _build_dispatching_class("io:FileIO", io.FileIO, SimulatedFile)
    assert issubclass(io.FileIO, switch)
    assert not issubclass(type("Unrelated", (), {}), io.IOBase)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"text": "no quorum"}, '"no quorum"} (without a definite error code'),
        ({"code": 11}, '"code": 11}'),
        ({"in_reply_to": -1}, "in_reply_to matches no request"),
    ],
)
@pytest.mark.slow
def test_a_lack_of_progress_quotes_the_last_error_response(tmp_path, fields, expected):
    (tmp_path / "errors.py").write_text(f"""
import json, sys
for request in map(json.loads, sys.stdin):
    kind = "init_ok" if request["src"] == "c0" else "error"
    body = dict(type=kind, in_reply_to=request["body"]["msg_id"]) | {fields}
    print(json.dumps(dict(src="n1", dest=request["src"], body=body)), flush=True)
""")
    message = lab.run_plan(lab.maelstrom(tmp_path / "errors.py"), lab.Plan(members=1)).message
    assert expected in message
    assert "has no response" not in message


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(
    ("error", "expected"),
    [(KeyError, "m1 raised KeyError (test_programs.py"), (lab.Refused, "m1 refused and named no")],
)
@pytest.mark.slow
def test_a_lack_of_progress_quotes_the_last_exception_or_refusal(is_async, error, expected):
    class Fails(lab.Process):
        def serve(self, command):
            raise error

    class FailsInTask(lab.Process):
        async def serve(self, command):
            raise error

    assert expected in lab.run_plan(FailsInTask if is_async else Fails, lab.Plan(members=1)).message
