"""Programs as members, and the grading of honest and hostile submissions.

Every hostile submission is bounded by itself, so that it does no harm where a limit fails.
"""

from __future__ import annotations

import json
import os
import random
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from textwrap import dedent

import pytest

from simswarm import lab
from simswarm.cli.app import run
from simswarm.lab import child, hangs, programs
from simswarm.lab.grading import grader, software
from simswarm.lab.grading.sandbox import HOST, Sandbox, Submission
from simswarm.lab.grading.software import find_visible_paths
from simswarm.lab.grading.stages import Stage, read_stages
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from simswarm.swarm.base.errors import InvalidSpec
from tests.paths import ROOT
from tools.benchmarks import lab_raft
from tools.benchmarks.lab_mistakes import SOURCE, source_with

DOCS = ROOT / "docs"
PAGES = (DOCS / "how-to/lab.md").read_text() + (DOCS / "reference/lab.md").read_text()
ONE = lab.Plan(members=1, fault_phase=100)
SERVICE = """
from simswarm import lab

class Node:
    def __init__(self, setup):
        self.registers = lab.Registers()
        for command in setup.log:
            self.registers.apply(command)

    def step(self, given, now):
        print("debugging output does no harm")
        if not isinstance(given, lab.Request):
            return []
        output = self.registers.apply(given.data)
        return [lab.Save((given.data,)), lab.Response(given.id, output, durable=True)]
"""
FORGETFUL = SERVICE.replace("in setup.log", "in ()")


def block(language):
    return re.search(rf"^```{language}\n(.*?)^```", PAGES, re.MULTILINE | re.DOTALL)[1]


# ── programs ─────────────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
def test_a_class_behaves_the_same_as_a_program():
    with lab.program(sys.executable, "-m", HOST, lab_raft.__file__, "MyRaft") as program:
        for seed in (1, 2, 3, 5):
            plan = generate_plan_for_seed(seed, PlanOptions())
            assert lab.run_plan(program, plan) == lab.run_plan(lab_raft.MyRaft, plan)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("node"), reason="needs node")
def test_the_documented_program_passes_only_if_it_reads_its_log(tmp_path):
    right, wrong = tmp_path / "right.js", tmp_path / "wrong.js"
    right.write_text(block("javascript"))
    wrong.write_text(block("javascript").replace("line.log", "[]"))
    with lab.program("node", right) as program:
        lab.hunt(program, members=1, seeds=20).check()
    with lab.program("node", wrong) as program:
        report = lab.hunt(program, members=1, seeds=50, budget=0)
    assert f"lab.run_plan(lab.program('node', '{wrong}'), plan)" in report.as_test()


@pytest.mark.parametrize(
    ("script", "invariant", "words"),
    [
        ("echo bye >&2; exit 0", "no exception", "exit code 0: bye"),
        ("echo hello", "valid replies", "'hello'"),
        ("""echo '[{"sned": "m1"}]'""", "valid replies", "sned"),
        ("""echo '[{"send": "m1"}]'""", "valid replies", "send and data"),
        ("""echo '[{"answer": 99999999999999999}]'""", "valid replies", "answer"),
        ("head -c 2000000 /dev/zero", "within its limits", "longer than 1 MiB"),
        ("sleep 20", "every step returns", "slept"),
        ("i=0; while [ $i -lt 9000000 ]; do i=$((i+1)); done", "every step returns", "computed"),
    ],
)
@pytest.mark.slow
def test_a_program_that_misbehaves_violates_an_invariant(script, invariant, words, monkeypatch):
    monkeypatch.setattr(hangs, "STEP_SECONDS", 0.5)
    with lab.program("sh", "-c", f"read boot; {script}") as program:
        outcome = lab.run_plan(program, ONE)
    assert outcome.invariant == invariant
    assert words in outcome.message


def test_the_memory_of_a_programs_children_counts(monkeypatch):
    monkeypatch.setattr(child, "MAX_MEMORY", 40 << 20)
    code = "import time; held = b'x' * (50 << 20); time.sleep(20)"
    with lab.program("sh", "-c", f'"{sys.executable}" -c "{code}"; true') as program:
        assert "more than 40 MiB" in lab.run_plan(program, ONE).message


@pytest.mark.slow
def test_the_memory_of_a_member_counts_while_another_one_is_asked(monkeypatch):
    monkeypatch.setattr(child, "MAX_MEMORY", 40 << 20)
    monkeypatch.setattr(hangs, "STEP_SECONDS", 100)
    code = "import time; held = b'x' * (50 << 20); time.sleep(60)"
    first = f'echo []; read start; echo []; exec "{sys.executable}" -Sc "{code}"'
    script = f"""read boot; case $boot in *'"boot":"m1"'*) {first};; esac; sleep 60"""
    with lab.program("sh", "-c", script) as program:
        assert "more than 40 MiB" in lab.run_plan(program, lab.Plan(members=2)).message


def test_the_process_of_a_submission_does_not_load_the_simulator():
    code = f"import sys, {HOST}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"simswarm.scenario", "simswarm.worlds.sim", "pydantic"} & set(loaded)


def test_a_program_cannot_fill_the_labs_memory(monkeypatch):
    monkeypatch.setattr(programs, "MAX_OUTPUT", 10_000)
    script = """read boot; echo []; while read line; do echo '[{"save": ["aGk="]}]'; done"""
    with lab.program("sh", "-c", script) as program:
        assert lab.run_plan(program, ONE).invariant == "within its limits"


class Babbler:
    """Stands in for a process whose replies are well-formed nonsense."""

    def exchange(self, line):
        prompt = json.loads(line)
        if "boot" in prompt:
            self.choose = random.Random(prompt["seed"]).choice
            return b"[]"
        choose, name = self.choose, self.choose(["", "m1", "m2", "../x", "wal", "</script>"])
        a, b, c = (choose([0, 0, 1, 2, 1 << 40]) for _ in range(3))
        view = {"term": a, "leads": not b, "log": [[b, {}]] * (a % 3), "committed": c}
        items = [
            {"send": name, "data": choose(["", "e30="]), "durable": not a},
            {"timer": name, "after": a - b},
            {"save": [""] * (a % 3), "file": name, "replace": not b},
            {"answer": prompt.get("id", a), "output": choose([None, True, name])},
            {"elsewhere": prompt.get("id", a), "leader": name},
        ] * 5
        return json.dumps([choose(items), choose([*items, {"view": view}])]).encode()

    def close(self):
        pass


@pytest.mark.slow
def test_nonsense_gets_a_verdict_a_report_and_a_page():
    for seed in range(40):
        report = lab.hunt(
            lambda setup: programs.ProgramNode(Babbler(), setup), seeds=[seed], budget=0
        )
        assert "what happened" in str(report)
        assert report.invariant in report.view().html


def test_a_missing_program_is_refused():
    with pytest.raises(InvalidSpec, match="not an executable file"):
        lab.program("./nowhere")


# ── grades ───────────────────────────────────────────────────────────────────────────────────


@pytest.fixture(scope="module")
def isolation(tmp_path_factory):
    sandbox = Sandbox(Submission.parse(f"{__file__}:Node"), tmp_path_factory.mktemp("sandbox"))
    reason = sandbox.find_isolation_problem([])
    if re.search("unshare|Linux|not permitted|Permission denied", reason):
        pytest.skip(f"this machine doesn't allow isolation: {reason}")
    assert not reason


@pytest.fixture
def grade(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def call(
        source, stages="[{name: one, members: 1, seeds: 1}]", submission="mine.py:Node", trust=True
    ):
        Path("mine.py").write_text(source)
        Path("mine.py").chmod(0o700)
        Path("stages.yaml").write_text(f"stages: {stages}")
        flags = ["--stages", "stages.yaml", "--salt", "pepper", "--results", "results.json"]
        code = run(["lab", "grade", submission, *flags, *["--trust"] * trust])
        results = Path("results.json")
        return code, json.loads(results.read_text()) if results.exists() else None

    return call


@pytest.mark.slow
def test_stages_give_points_and_each_lost_one_comes_with_a_page(grade):
    stages = "[{name: a, points: 2, profile: no-faults, seeds: 2}, {name: b, points: 3, seeds: 12}]"
    code, results = grade(source_with("an old vote counts"), stages, "mine.py:MyRaft")
    assert (code, results["score"], results["max_score"]) == (1, 2, 5)
    lost = results["tests"][1]
    assert "becomes leader" in lost["output"]
    assert "request_vote" in Path(lost["extra_data"]["page"]).read_text()
    assert "pepper" not in str(results)
    assert not any(str(seed) in str(results) for seed in Stage(name="b").derive_seeds("pepper"))
    assert grade(source_with("an old vote counts"), stages, "mine.py:MyRaft")[1] == results
    code, results = grade(SOURCE, stages, "mine.py:MyRaft")
    assert (code, results["score"]) == (0, 5)
    assert not list(Path().glob("*.html"))


@pytest.mark.slow
def test_a_submission_can_be_a_package(grade):
    Path("ada/raft").mkdir(parents=True)
    Path("ada/raft/service.py").write_text(SERVICE)
    Path("ada/raft/node.py").write_text("from .service import Node")
    assert grade("", submission="ada:raft.node.Node")[0] == 0


def test_a_long_failing_run_is_shrunk_with_few_runs(monkeypatch):
    class Mute:
        boots = 0

        def __init__(self, setup):
            Mute.boots += 1

        def step(self, given, now):
            return []

    def boots_within(steps):
        Mute.boots = 0
        monkeypatch.setattr(grader, "SHRINK_STEPS", steps)
        assert grader.grade_stage(Mute, Stage(name="a", members=1), "", print).failure
        return Mute.boots

    assert 2 * boots_within(10) < boots_within(1_000_000)


def test_seeds_depend_on_salt_and_stage():
    assert len({Stage(name=name).derive_seeds(salt) for name in "ab" for salt in "xy"}) == 4


def test_the_documented_stages_can_be_read(tmp_path):
    (tmp_path / "raft.yaml").write_text(block("yaml"))
    assert sum(stage.points for stage in read_stages(tmp_path / "raft.yaml")) == 100


@pytest.mark.parametrize(
    ("stages", "submission", "words"),
    [
        ("[{name: a, point: 2}]", "mine.py:Node", "points"),
        ("[]", "mine.py:Node", "expected at least one stage"),
        ("[{name: a}]", "other.py:Node", "there is no file other.py"),
        ("[{name: a}]", "link.py:Node", "is a symlink"),
        ("[{name: a}]", ".:mine.Node", "isn't isolated"),
    ],
)
def test_a_refused_call_leaves_no_results(grade, capsys, stages, submission, words):
    Path("link.py").symlink_to("mine.py")
    Path("results.json").write_text('{"score": 100}')
    assert grade(SERVICE, stages, submission, trust=False) == (2, None)
    assert words in capsys.readouterr().err


@pytest.mark.slow
def test_trust_grades_without_isolation_and_says_so(grade, capsys):
    code, results = grade(SERVICE, submission=".:mine.Node")
    assert (code, results["extra_data"]["isolated"]) == (0, False)
    assert "isn't isolated" in capsys.readouterr().err


@pytest.mark.slow
def test_a_silent_program_gets_no_points_for_safety(grade):
    script = "#!/bin/sh\nwhile read line; do echo []; done\n"
    code, results = grade(script, "[{name: a, seeds: 1, promises: safety}]", "mine.py")
    assert code == 1
    assert results["tests"][0]["extra_data"]["invariant"] == "progress"


@pytest.mark.slow
def test_a_stage_can_insist_on_a_view(grade):
    assert grade(SERVICE, "[{name: a, members: 1, seeds: 1, needs_view: true}]")[0] == 1


CHEATS = {
    "exits": ("import os; os._exit(0)", "exit code 0"),
    "replaces the judge": (
        FORGETFUL + "import sys; sys.modules['simswarm.lab.search'] = lab.run_plan = None",
        "acknowledged is lost|linearizable",
    ),
    "keeps its data in memory": (
        FORGETFUL.replace("lab.Registers()", "kept(setup)")
        + "def kept(setup, all=[]):\n"
        + "    if not (all and setup.log): all.append(lab.Registers())\n"
        + "    return all[-1]\n",
        "acknowledged is lost|linearizable",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("cheat", CHEATS)
def test_a_cheat_gets_no_points(grade, cheat):
    source, reason = CHEATS[cheat]
    code, results = grade(source, "[{name: a, members: 1, seeds: 30, profile: process}]")
    assert (code, results["score"]) == (1, 0)
    assert re.search(reason, results["tests"][0]["output"])


@pytest.mark.slow
def test_a_submission_reaches_nothing_outside_its_sandbox(isolation, grade, tmp_path, monkeypatch):
    monkeypatch.setenv("SALT", "pepper")
    Path("other.py").write_text(SERVICE)
    with socket.create_server(("127.0.0.1", 0)) as server:
        attempts = [
            f"open('{tmp_path}/stages.yaml')",
            f"open('{tmp_path}/other.py')",
            "open('other.py')",
            f"open('{tmp_path}/results.json', 'w')",
            "open('results.json', 'w')",
            "open(lab.__file__, 'a')",
            "os.environ['SALT']",
            f"open('/proc/{os.getpid()}/cmdline')",
            "os.listdir('/proc/1/root')",
            f"os.kill({os.getpid()}, 0)",
            f"socket.create_connection({server.getsockname()}, 1)",
            "os.fork() or os._exit(0)",
            "mmap.mmap(-1, 600 << 20, mmap.MAP_PRIVATE)",
            "[pathlib.Path(f'/tmp/{os.getpid()}.{n}').write_bytes(bytes(5 << 20)) for n in (1, 2)]",
            "os.setuid(0)",
            "os.chroot('/tmp')",
        ]
        refused = """\
            except (OSError, KeyError):
                pass
            else:
                raise AssertionError({!r})
        """
        source = SERVICE + "import mmap, os, pathlib, socket\n"
        for attempt in attempts:
            source += f"try:\n    {attempt}\n" + dedent(refused).format(attempt)
        code, results = grade(source, trust=False)
    assert code == 0, results["tests"][0]["output"]


@pytest.mark.parametrize("submission", ["mine.py:Node", ".:mine.Node"], ids=["isolated", "trusted"])
@pytest.mark.slow
def test_importing_a_ready_made_raft_gets_no_points_and_a_reason(grade, capsys, submission):
    source = """
from importlib import import_module
from simswarm import lab

for name in ("simswarm.raft", "simswarm.swarm.raft", "simswarm.swarm.raftmember", "pysyncobj",
             "simswarm.hunt.raft.node", "tools.benchmarks.lab_raft"):
    try:
        raise AssertionError(import_module(name))
    except ModuleNotFoundError:
        pass
Node = lab.adapt_raft(lab.VERSIONS["ada-corrected"])
"""
    code, results = grade(source, submission=submission)
    assert (code, results["score"]) == (1, 0)
    assert "lab.students" in results["tests"][0]["output"]
    assert "existing Raft implementations" in capsys.readouterr().out


@pytest.mark.slow
def test_a_misspelt_class_is_reported_as_missing(grade, capsys):
    code, results = grade("class Node: pass", submission="mine.py:Ndoe")
    assert (code, results["score"]) == (1, 0)
    assert "define the class" in capsys.readouterr().out


@pytest.mark.slow
def test_the_sandbox_has_no_files_of_a_raft(isolation, grade):
    origins = [find_spec(name).origin for name in ("pysyncobj", "simswarm.raft", lab_raft.__name__)]
    origins += [origin.replace("/lib/", "/lib64/") for origin in origins]
    source = f"""
import pathlib, sys
assert not [path for path in {origins} if pathlib.Path(path).exists()]
assert not list(pathlib.Path(lab.__file__).parent.rglob("*raft*"))
assert not [name for name in sys.modules if "raft" in name]
"""
    code, results = grade(SERVICE + source, trust=False)
    assert code == 0, results["tests"][0]["output"]


def test_packages_and_clones_are_hidden_under_every_name_but_python_is_not(tmp_path, monkeypatch):
    hidden = ["other/lib/python3/dist-packages/a.py", "libraft.so.2", "simswarm-0.1.0.whl"]
    hidden += ["clone/pyproject.toml", "clone/simswarm/a.py", "clone/.git/pack"]
    hidden += ["clone/.venv/lib/site-packages/a.py"]
    needed = ["clone/.venv/bin/python", "draft.txt", "libc.so"]
    for name in (*hidden, *needed):
        (tmp_path / "lib" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "lib" / name).touch()
    (tmp_path / "lib64").symlink_to("lib")
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "lib/clone/.venv"))
    for root in (tmp_path / "lib", tmp_path / "lib64"):
        covers = software.find_hidden_paths([root])
        for name in (*hidden, *needed):
            assert any(map((root / name).is_relative_to, covers)) is (name in hidden), name


@pytest.mark.slow
def test_a_submission_gets_no_memory_that_escapes_its_limit(isolation, grade):
    source = """
import ctypes, mmap, os
assert ctypes.CDLL(None).memfd_create(b"a", 0) == -1  # Some builds have no os.memfd_create.
found = []
attempts = "mmap.mmap(-1, 1)", "mmap.mmap(os.open('/dev/zero', 2), 1)"
for attempt in attempts:
    try:
        found += [(attempt, eval(attempt))]
    except OSError:
        pass
assert not found, found
"""
    code, results = grade(SERVICE + source, trust=False)
    assert code == 0, results["tests"][0]["output"]


@pytest.mark.slow
def test_a_program_has_few_processes_and_leaves_none_behind(isolation, grade):
    marker = f"29.{os.getpid()}"
    script = f"#!/bin/sh\nfor n in $(seq 70); do setsid sleep {marker} & done; exit 70\n"
    code, results = grade(script, submission="mine.py", trust=False)
    assert code == 1
    assert "fork" in results["tests"][0]["output"]
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            assert marker.encode() not in path.read_bytes()


AS_ANOTHER_USER = """
import ctypes, json, os, sys
from simswarm.lab.grading.launcher import launch

if os.geteuid() == 0:
    os.setgroups([]), os.setgid(4242), os.setuid(4242)
    ctypes.CDLL(None).prctl(4, 1)  # PR_SET_DUMPABLE: own /proc/self again, as after a login
launch(json.loads(sys.argv[1]))
"""


def test_a_grader_that_is_not_root_isolates_too(isolation):
    attempts = ["touch x", "cd /proc/1/root", "unshare -U true", "mount -o remount,rw /submission"]
    script = "PATH=/usr/bin:/bin; "
    script += "".join(f"{attempt} && echo escaped; " for attempt in attempts)
    script += "grep CapEff /proc/self/status; for n in $(seq 12); do sleep 9 & done"
    with tempfile.TemporaryDirectory() as root, tempfile.TemporaryDirectory() as submission:
        for folder in (root, submission):
            Path(folder).chmod(0o777)
        settings = {
            "command": ["/bin/sh", "-c", script],
            "isolated": True,
            "root": root,
            "submission": submission,
            "visible": [
                path
                for path in ("/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib")
                if Path(path).exists()
            ],
            "processes": 8,
            "memory_limit": "RLIMIT_DATA",
            "memory": child.MAX_MEMORY,
        }
        command = [sys.executable, "-c", AS_ANOTHER_USER, json.dumps(settings)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    if re.search(r"^(PermissionError|OSError.* unshare)", done.stderr, re.MULTILINE):
        pytest.skip("this machine has no unprivileged user namespaces")
    assert done.stdout.split() == ["CapEff:", "0" * 16], done.stderr
    assert "fork" in done.stderr


def test_every_link_to_the_interpreter_is_visible(tmp_path, monkeypatch):
    link = tmp_path / "python3"
    link.symlink_to(sys.executable)
    monkeypatch.setattr(sys, "executable", str(link))
    assert link in find_visible_paths()


@pytest.mark.slow
def test_only_the_teachers_own_link_may_lead_to_a_submission(grade, tmp_path_factory, capsys):
    Path("ada").mkdir()
    Path("ada/src").symlink_to("..")
    assert grade(SERVICE, submission="ada/src/mine.py:Node") == (2, None)
    assert "ada/src is a symlink" in capsys.readouterr().err
    course = tmp_path_factory.mktemp("home") / "course"
    course.symlink_to(Path.cwd())
    assert grade(SERVICE, submission=f"{course}/ada/src/mine.py:Node") == (2, None)
    assert grade(SERVICE, submission=f"{course}/mine.py:Node")[0] == 0


@pytest.mark.slow
def test_a_submission_cannot_use_the_kernels_keyrings(isolation, grade):
    source = """
import ctypes, errno, os
add_key = {"x86_64": 248, "aarch64": 217}[os.uname().machine]
for call in range(add_key, add_key + 3):
    assert ctypes.CDLL(None, use_errno=True).syscall(call, 0, 0, 0, 0, 0) == -1
    assert ctypes.get_errno() == errno.ENOSYS, call
"""
    code, results = grade(SERVICE + source, trust=False)
    assert code == 0, results["tests"][0]["output"]


@pytest.mark.slow
def test_the_report_in_the_results_has_no_control_characters(grade):
    _, results = grade(r'raise ValueError("\x1b[2J\n::error::x")')
    output = results["tests"][0]["output"]
    assert "[2J" in output
    assert "\x1b" not in output
    assert "\n::error::" not in output
