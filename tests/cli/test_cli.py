"""The command line: output streams, formats and exit codes."""

from __future__ import annotations

import io
import json
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm.cli.app import move_global_flags_first, run
from simswarm.cli.state import state
from simswarm.hunt import determinism
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario

SCENARIO = """\
simswarm: 1
name: tiny
title: Two web tasks
cluster: {managers: 3, workers: 1}
stack: {services: {web: {image: nginx, deploy: {replicas: 2}}}}
events: [{id: crash, at: 10s, crash: w1, for: 30s}]
expect:
  - {name: comes up, converged: {after: 0s, within: 14s}}
seed: 1
"""


@pytest.fixture
def here(tmp_path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "tiny.yaml").write_text(SCENARIO)
    return tmp_path


def variant(here: Path, name: str, old: str, new: str) -> str:
    (here / name).write_text(SCENARIO.replace(old, new))
    return name


@pytest.fixture
def cli(here, capsys):
    def call(*words: str):
        code = run(words)
        out, err = capsys.readouterr()
        return code, out, err

    return call


def newest(here: Path) -> Bundle:
    paths = sorted((here / ".simswarm/runs").glob("*.swrun"), key=lambda p: p.stat().st_mtime_ns)
    return Bundle(paths[-1])


def test_a_run_prints_its_whole_report_on_stdout(cli, here):
    code, out, err = cli("run", "tiny.yaml")
    assert code == 0
    assert "PASS  comes up" in out
    assert "margin" in out
    assert "1 of 1 expectation passed    simulated" in out
    assert "swarm is up, leader m1" in out
    assert "tiny · 3 managers, 1 worker · network lan · seed 1" in out
    assert "  note  " not in out
    assert re.findall(r" simswarm (.*)", out) == [
        f"view {newest(here).path.relative_to(here)}",
        "run tiny.yaml --seed 1",
    ]
    assert err == ""


def again(said: str) -> str:
    (line,) = [line for line in said.splitlines() if line.startswith("  again ")]
    return line.removeprefix("  again").strip()


@pytest.mark.slow
def test_the_printed_rerun_command_repeats_the_same_run(cli, here):
    (here / "my swarm's.yaml").write_text((here / "tiny.yaml").read_text())
    words = ["--set", 'images={"nginx": {start: 3s}}', "--set", "cluster.workers=2"]
    words += ["--until", "20s", "--fork-at", "10s", "--seed", "7"]
    words += ["--with", "crash: m1", "--with", "{id: it,\n scale: {web: 3}}"]
    _, out, _ = cli("run", "my swarm's.yaml", *words)
    digest = newest(here).result["digest"]
    shell = ["bash", "-c", f'for word in {again(out)}; do printf "%s\\0" "$word"; done']
    typed = subprocess.run(shell, capture_output=True, text=True, check=True).stdout.split("\0")
    assert typed[:3] == ["simswarm", "run", "my swarm's.yaml"]
    _, said, _ = cli(*typed[1:-1])
    assert newest(here).result["digest"] == digest
    assert again(said) == again(out)
    # each of the settings makes another run
    for flag in ("--set", "--until", "--with", "--seed"):
        at = typed.index(flag)
        cli(*typed[1:at], *typed[at + 2 : -1])
        assert newest(here).result["digest"] != digest


def test_json_is_one_object_on_stdout_and_human_readable_output_is_on_stderr(cli, here):
    code, out, err = cli("run", "tiny.yaml", "--format", "json", "--seed", "3")
    assert code == 0
    result = json.loads(out)
    assert (result["seed"], result["verdict"]) == (3, "pass")
    assert Bundle(Path(result["bundle"])).result == result
    assert "PASS  comes up" in err


def test_ndjson_is_the_trace_and_then_the_result(cli):
    code, out, _ = cli("--format=ndjson", "run", "tiny.yaml", "-q")
    lines = [json.loads(line) for line in out.splitlines()]
    assert code == 0
    assert all("kind" in line for line in lines[:-1])
    assert lines[-1]["scenario"] == "tiny"


def test_quiet_leaves_only_the_result(cli):
    _, out, err = cli("run", "tiny.yaml", "-q")
    assert err == ""
    assert out.splitlines()[0].startswith("  PASS  comes up")


def test_a_failed_expectation_exits_with_1_and_names_its_line(cli, here):
    code, out, _ = cli("run", variant(here, "fail.yaml", "within: 14s", "within: 1s"))
    assert code == 1
    assert "FAIL  comes up" in out
    assert "at fail.yaml:8" in out
    assert re.findall(r" simswarm (\w+)", out) == ["view", "run"]
    assert "again     simswarm run fail.yaml --seed 1" in out


def test_an_undecided_run_exits_with_3(cli):
    code, out, _ = cli("run", "tiny.yaml", "--until", "3s")
    assert code == 3
    assert "UNDECIDED  comes up" in out


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["run", "none.yaml"], "there is no file none.yaml"),
        (["run", "tiny.yaml", "--set", "cluster.managrs=5"], "did you mean 'managers'?"),
        (["run", "tiny.yaml", "--set", "nonsense"], "is not of the form PATH=VALUE"),
        (["run", "tiny.yaml", "--until", "30"], "needs a unit"),
        (["run", "tiny.yaml", "--with", "crash: m1"], "--with needs --fork-at"),
        (["run", "tiny.yaml", "--fork-at", "5s", "--with", "crsh: m1"], "needs one action"),
        (["run", "tiny.yaml", "--fork-at", "5s", "--with", "hello"], "such as 'crash: m1'"),
        (["run", "tiny.yaml", "--seed", "-1"], "Invalid value"),
        (["run"], "Missing argument"),
        (["rnu"], "No such command"),
        (["replay", "none.swrun"], "there is no such file"),
        (["replay", "tiny.yaml"], "not a run bundle"),
        (["trace", "last"], "found 0 of 1 required bundles"),
        (["trace", "last"], "file that you saved with --out"),
        (["diff", "one"], "diff compares two bundles"),
        (["check"], "expected at least one file"),
        (["check", "--explain", "E999"], "unknown error code E999"),
        (["demo", "nope"], "unknown demo 'nope'"),
    ],
)
def test_bad_usage_exits_with_2_without_a_traceback(cli, words, message):
    code, out, err = cli(*words)
    assert code == 2
    assert message in " ".join(err.split())
    assert "Traceback" not in err
    assert out == ""


def test_an_unsupported_feature_is_refused_with_its_name_and_location(cli, here):
    code, _, err = cli(
        "run", variant(here, "later.yaml", "crash: w1, for: 30s", "docker: container exec x ls")
    )
    assert code == 2
    assert "later.yaml:6:" in err
    assert "not supported yet" in err


def test_a_bug_exits_with_4_with_a_bundle_and_no_traceback(cli, here, monkeypatch):
    from simswarm.runner.state.committed import CommittedState

    def fail(*_, **__) -> None:
        raise RuntimeError("planted")

    monkeypatch.setattr(CommittedState, "_record_task_timestamps", fail)
    code, _, err = cli("run", "tiny.yaml")
    assert code == 4
    assert "bug in simswarm: RuntimeError: planted" in err
    assert "in m1, step" in err
    assert "Traceback" not in err
    assert newest(here).result["error"] == "RuntimeError: planted"
    assert "Traceback" in cli("run", "tiny.yaml", "-v")[2]


def test_an_interrupt_exits_with_130(cli, monkeypatch):
    from simswarm.runner.runner import ScenarioRunner

    def stop(*_) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(ScenarioRunner, "play", stop)
    code, _, err = cli("run", "tiny.yaml", "-q")
    assert (code, err) == (130, "interrupted\n")


@pytest.mark.slow
def test_verify_runs_again_in_a_second_process(cli):
    code, out, _ = cli("run", "tiny.yaml", "--verify")
    assert code == 0
    assert "identical in a second process: sha256:" in out


@pytest.mark.slow
def test_a_nondeterministic_run_exits_with_5_and_names_the_step(cli, monkeypatch):
    honest = determinism.run_in_subprocess

    def lying(request):
        return honest({**request, "lock": request["lock"].replace("seed: 1", "seed: 2")})

    monkeypatch.setattr(determinism, "run_in_subprocess", lying)
    code, out, _ = cli("run", "tiny.yaml", "--verify")
    assert code == 5
    assert "NOT DETERMINISTIC: step " in out
    assert "elsewhere  t=" in out


@pytest.mark.slow
def test_replay_is_the_same_run_and_says_so(cli, here):
    cli("run", "tiny.yaml", "-q")
    code, out, _ = cli("replay", "last", "--verify")
    assert code == 0
    assert out.startswith("identical: ")
    code, out, _ = cli("replay", newest(here).path.name, "--format", "json", "-q")
    assert code == 0
    assert json.loads(out)["digest"] == newest(here).result["digest"]


@pytest.mark.slow
def test_replay_names_the_first_record_that_differs(cli, here, monkeypatch):
    from simswarm.runner.events import timeline

    cli("run", "tiny.yaml", "-q")
    late = timeline.Timeline._schedule_action
    monkeypatch.setattr(
        timeline.Timeline, "_schedule_action", lambda self, at, *rest: late(self, at + 1, *rest)
    )
    code, out, _ = cli("replay", "last", "--verify")
    assert code == 5
    assert '"id":"crash"' in out
    assert "became" in out


def test_replay_to_a_moment_shows_the_state_there(cli):
    cli("run", "tiny.yaml", "-q")
    code, out, _ = cli("replay", "last", "--to", "12s", "-q")
    assert code == 0
    assert "at 12 s" in out
    assert "w1     worker   ready    active   (off)" in out
    found = json.loads(cli("replay", "last", "--to", "12s", "--format", "json")[1])
    assert found["nodes"]["w1"]["up"] is False


def test_replay_to_a_moment_cannot_verify(cli):
    cli("run", "tiny.yaml", "-q")
    code, _, err = cli("replay", "last", "--to", "12s", "--verify")
    assert code == 2
    assert "leave out --verify" in err


@pytest.mark.slow
def test_replay_to_a_moment_marks_the_tasks_of_a_lost_node(cli):
    cli("run", "tiny.yaml", "-q", "--until", "40s")
    out = cli("replay", "last", "--to", "35s", "-q")[1]
    assert "running    desired state: shutdown; node status: down" in out


@pytest.mark.parametrize(
    "command",
    [
        "replay last",
        "run last",
        "explain last task web.1",
        "diff last last",
        "view last last",
        "view last --raft",
        "shrink last",
        "plot last --kind spread",
    ],
)
@pytest.mark.slow
def test_repeating_or_comparing_a_run_of_another_model_version_warns(cli, monkeypatch, command):
    from simswarm.swarm.base import model_version

    made = model_version.MODEL_VERSION
    cli("run", "tiny.yaml", "-q")
    monkeypatch.setattr(model_version, "MODEL_VERSION", 99)
    warning = f"made by model version {made}, but this is model version 99"
    assert warning in cli(*command.split(), "-q")[2]


def test_trace_filters_by_kind_node_and_time(cli):
    cli("run", "tiny.yaml", "-q")
    _, out, _ = cli("trace", "last", "--kind", "process.*", "--since", "0s")
    assert [json.loads(line)["kind"] for line in out.splitlines()] == [
        "process.crash",
        "process.power",
        "process.restart",
    ]
    _, out, _ = cli("trace", "last", "--node", "m2", "--until", "5s")
    records = [json.loads(line) for line in out.splitlines()]
    assert records
    assert all(record["node"] == "m2" and record["t"] <= 5 for record in records)
    _, out, _ = cli("trace", "last", "--kind", "process.crash", "--kind", "raft.role")
    assert {json.loads(line)["kind"] for line in out.splitlines()} == {"process.crash", "raft.role"}


def test_trace_refuses_filters_that_can_match_nothing(cli):
    cli("run", "tiny.yaml", "-q")
    code, _, err = cli("trace", "last", "--node", "m9")
    assert (code, "--node: unknown node 'm9'" in err) == (2, True)
    code, _, err = cli("trace", "last", "--since", "30s", "--until", "10s")
    assert (code, "--since 30s is later than --until 10s" in err) == (2, True)


def test_a_trace_file_holds_the_same_records(cli, here):
    cli("run", "tiny.yaml", "-q", "--trace", "t.ndjson", "--out", "kept")
    bundle = Bundle(next((here / "kept").glob("*.swrun")))
    assert (here / "t.ndjson").read_bytes().splitlines() == list(bundle.lines())


@pytest.mark.slow
def test_diff_of_a_fork_names_the_event(cli):
    cli("run", "tiny.yaml", "-q")
    assert cli("run", "tiny.yaml", "-q", "--fork-at", "12s", "--with", "pause: m2")[0] == 0
    code, out, _ = cli("diff", "--last")
    assert code == 0
    assert out.startswith("setting   events.fork: absent -> {id: fork, at: 12s, pause: {target: m2")
    assert "first difference   12.000 s" in out
    found = json.loads(cli("diff", "--last", "--format", "json")[1])
    assert found["first_difference"]["t"] == 12.0


@pytest.mark.slow
def test_diff_names_the_changed_setting_and_has_a_row_for_each_run(cli, here):
    (here / "release.yaml").write_text("""
simswarm: 1
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
events: [{at: 10s, update: {service: web, image: "web:2"}}]
""")
    setting = "stack.services.web.deploy.update_config.order"
    cli("run", "release.yaml", "-q")
    cli("run", "release.yaml", "-q", "--set", f"{setting}=start-first")
    lines = cli("diff", "--last")[1].splitlines()
    assert lines[0] == f"setting   {setting}: absent -> start-first"
    assert lines[1].startswith("first difference")
    assert "1 of 2" in next(line for line in lines if line.startswith("  web a"))
    assert "up to 4" in next(line for line in lines if line.startswith("  web b"))


def test_diff_shows_how_many_more_requests_fail_in_a_fork(cli, here):
    (here / "shop.yaml").write_text("""
simswarm: 1
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
traffic: [{to: web, rate: 2/s}]
until: 8s
""")
    cli("run", "shop.yaml", "-q")
    cli("run", "shop.yaml", "-q", "--fork-at", "5s", "--with", "crash: {target: m1, lose: nothing}")
    ((before, after),) = json.loads(cli("diff", "--last", "--format", "json")[1])[
        "failed_requests"
    ].values()
    assert after == before + 6
    assert f"* web failed requests  {before} -> {after}" in cli("diff", "--last")[1]


def test_a_fork_without_an_event_is_the_same_run(cli, here):
    cli("run", "tiny.yaml", "-q")
    cli("run", "tiny.yaml", "-q", "--fork-at", "12s")
    assert len(list((here / ".simswarm/runs").iterdir())) == 1
    assert newest(here).meta["fork"] == {"at": "12s", "with": []}


def test_check_reports_everything_at_once_and_exits_with_2(cli, here):
    bad = variant(here, "bad.yaml", "workers: 1", "worker: 1")
    code, out, _ = cli("check", "tiny.yaml", bad)
    assert code == 2
    assert "tiny.yaml: " in out
    assert "bad.yaml:4:" in out
    report = json.loads(cli("check", bad, "--format", "json")[1])
    assert report["problems"][0]["code"] == "E101"
    assert report["errors"] == 1
    assert cli("check", "--explain", "e101")[1].startswith("E101: ")


@pytest.mark.slow
def test_the_demo_is_the_leader_crash(cli):
    code, out, _ = cli("demo")
    assert code == 0
    assert "leader-crash" in out
    assert "4 of 4 expectations passed    simulated" in out
    assert "try it    simswarm run leader-crash" in out
    assert "worker-crash" in cli("demo", "--list")[1]


@pytest.mark.slow
def test_the_list_of_demos_begins_with_the_questions_of_the_lessons(cli):
    lines = cli("demo", "--list")[1].splitlines()
    assert [line for line in lines if line[:1].isalpha()][:2] == ["teaching", "incidents"]
    assert re.fullmatch(r"  leader-crash +What does a swarm lose .*\?", lines[1])


def test_a_question_comes_before_the_story_and_its_answer_after_the_verdict(cli, here):
    file = variant(here, "lesson.yaml", "cluster:", "question: How long?\nlook_for: 15 s\ncluster:")
    err = cli("run", file, "--format", "json")[2]
    assert re.search(r"Question: How long\?.*swarm is up.*PASS.*Explanation: 15 s", err, re.DOTALL)
    assert "Press a key" not in err


def test_predict_waits_between_an_event_and_its_consequence(cli, monkeypatch):
    class Keyboard(io.StringIO):
        def readline(self):
            sys.stdout.write("KEY\n")
            return "\n"

    monkeypatch.setattr(sys, "stdin", Keyboard())
    code, out, _ = cli("run", "leader-crash", "--predict")
    before, after = out.split("KEY\n", 1)
    assert code == 0
    assert "m1 loses power" in before.splitlines()[-1]
    assert "no leader for" in after.splitlines()[0]


@pytest.mark.slow
def test_doctor_names_a_stale_docker_host(cli, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", "unix:///gone.sock")
    assert "not found at /gone.sock (DOCKER_HOST)" in cli("doctor")[1]


@pytest.mark.slow
def test_version_schema_and_doctor_describe_the_installation(cli):
    assert cli("--version")[1].startswith("simswarm 0.")
    assert "model version" in cli("--version")[1]
    schema = json.loads(cli("check", "--schema")[1])
    assert schema["title"] == "simswarm scenario"
    report = json.loads(cli("doctor", "--format", "json")[1])
    assert report["scenarios shipped"] >= 6
    assert "simpy" in cli("doctor")[1]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("run x -q --seed 1", "-q run x --seed 1"),
        ("run x --format json", "--format json run x"),
        ("run x --with -q --format=json", "--format=json run x --with -q"),
        ("check -- --format", "check -- --format"),
    ],
)
def test_global_flags_may_stand_anywhere(words, expected):
    assert move_global_flags_first(words.split()) == expected.split()


@pytest.mark.parametrize(("flag", "expected"), [("--help", "demo"), ("--version", "model version")])
def test_help_and_version_need_no_heavy_imports(flag, expected):
    heavy = (
        *("simpy", "pydantic", "numpy", "matplotlib", "cryptography", "yaml", "msgspec"),
        *("cel", "rich.markdown", "rich.console"),
    )
    words = [sys.executable, "-X", "importtime", "-m", "simswarm", flag]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert expected in done.stdout
    loaded = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "simswarm.swarm.base" in loaded
    assert sorted(loaded.intersection(heavy)) == []


def test_the_module_is_the_same_program():
    words = [sys.executable, "-m", "simswarm", "--version"]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.stdout.startswith("simswarm ")


@pytest.mark.slow
def test_a_closed_pipe_causes_no_error(cli, here):
    cli("run", "tiny.yaml", "-q")
    command = f"'{sys.executable}' -m simswarm trace last | head -1; echo ${{PIPESTATUS[0]}}"
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=False)
    assert done.stdout.splitlines()[-1] == "0"
    assert "Traceback" not in done.stderr


@pytest.mark.slow
def test_a_failed_run_exits_with_1_if_nobody_reads_its_output(here):
    (here / "fails.yaml").write_text("simswarm: 1\nuntil: 1s\nexpect: [{at_end: 'false'}]\n")
    words = [sys.executable, "-m", "simswarm", "run", "fails.yaml"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        process.stdout.close()
    assert process.returncode == 1


def test_optimised_python_is_refused():
    words = [sys.executable, "-O", "-m", "simswarm", "doctor"]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert "without -O" in done.stderr


def test_without_a_terminal_a_long_run_reports_progress_every_ten_seconds(capsys, monkeypatch):
    from simswarm.cli import progress

    monkeypatch.setattr(progress, "LINE_PERIOD", 0.0)
    monkeypatch.setattr(progress.state, "format", "text")
    monkeypatch.setattr(progress.state, "quiet", False)
    monkeypatch.setattr(progress.state, "progress", True)
    with progress.show_simulation_progress() as shown:
        shown(90 * 10**9, 3600 * 10**9)
    assert capsys.readouterr().err == "  simulated 90 of 3600 s\n"


def test_the_total_of_a_progress_line_never_decreases(capsys, monkeypatch):
    from simswarm.cli import progress

    monkeypatch.setattr(progress, "LINE_PERIOD", 0.0)
    monkeypatch.setattr(progress.state, "format", "text")
    monkeypatch.setattr(progress.state, "quiet", False)
    monkeypatch.setattr(progress.state, "progress", True)
    with progress.show_simulation_progress() as shown:
        for now, end in ((1, 24), (11, 30), (22, 24), (32, 59)):
            shown(now * 10**9, end * 10**9)
    totals = [line.split()[3] for line in capsys.readouterr().err.splitlines()]
    assert totals == ["24", "30", "30", "59"]


def test_a_swarm_that_cannot_form_is_reported_as_a_settings_error(cli, here):
    slow = "cluster: {managers: 3, workers: 1, nodes: {w1: {service_time: 5m}}}"
    file = variant(here, "slow.yaml", "cluster: {managers: 3, workers: 1}", slow)
    code, _, err = cli("run", file)
    assert code == 2
    assert "formation: 'docker swarm join' has not finished after 600 s" in err


def test_variables_of_the_command_line_reach_stacks_and_no_secret_is_shown(cli, here, monkeypatch):
    file = variant(
        here, "v.yaml", "image: nginx", 'image: "nginx:${TAG}", environment: ["A=$DB_PASSWORD"]'
    )
    (here / "prod.env").write_text("TAG=1\n")
    monkeypatch.setenv("DB_PASSWORD", "hunter2")
    flags = ("--env-file", "prod.env", "--env", "DB_PASSWORD=hunter2", "--env", "X=a b")
    code, out, err = cli("run", file, *flags, "--set", "env.API_KEY=hunter2", "--format", "json")
    assert code == 0
    assert json.loads(out)["services"]["web"]["image"] == "nginx:1"
    arguments = "v.yaml --env-file prod.env --env API_KEY --env DB_PASSWORD --env 'X=a b'"
    assert "leave out the value of API_KEY: export it" in err
    assert f"simswarm run {arguments} --seed 1" in err
    assert newest(here).meta["command"] == f"simswarm run {arguments} --seed 1"
    assert b"hunter2" not in newest(here).path.read_bytes()
    assert "hunter2" not in newest(here).lock + json.dumps(newest(here).meta) + out + err


def test_a_setting_that_repeats_a_password_is_neither_printed_nor_saved(cli, here):
    named = "stack.services.web.environment={DB_PASSWORD: hunter2}"
    repeated = "stack.services.web.command=serve -a hunter2"
    code, out, err = cli("run", "tiny.yaml", "--seed", "1", "--set", named, "--set", repeated)
    assert code == 0
    assert "serve -a hidden-" in out + err
    assert "hunter2" not in newest(here).lock + json.dumps(newest(here).meta) + out + err


def test_no_secret_is_kept_if_all_variables_are_set_at_once(cli, here):
    code, out, err = cli("run", "tiny.yaml", "--set", "env={TAG: 1.10, API_KEY: hunter2}")
    assert code == 0
    assert """--set 'env={"TAG": "1.10"}' --env API_KEY""" in out + err
    assert "hunter2" not in json.dumps(newest(here).meta) + out + err


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--env", "NOT_THERE"), "--env NOT_THERE: not set in the environment"),
        (("--env", "=1"), "--env: invalid variable name ''"),
        (("--env-file", "none"), "--env-file: there is no file none"),
        (("--env-file", "tiny.yaml"), "--env-file tiny.yaml: line 1 is not NAME=value"),
    ],
)
def test_wrong_variables_of_the_command_line_are_refused(cli, flags, message):
    code, _, err = cli("check", "tiny.yaml", *flags)
    assert code == 2
    assert message in err


@pytest.mark.slow
def test_a_sweep_names_failed_seeds_with_a_command_that_repeats_them(cli, here):
    grid = "sweep: {seeds: 3..4, grid: {cluster.workers: [2]}, measure: [converged]}\n"
    (here / "late.yaml").write_text(SCENARIO.replace("14s", "1s") + grid)
    words = ["sweep", "late.yaml", "--set", "cluster.managers=1", "--out", "o", "--format", "json"]
    _, out, err = cli(*words, "-j", "1")
    (failure,) = json.loads(out)["failures"]
    heading = "FAIL  seeds 3, 4 with cluster.workers=2"
    assert f"{heading}\nagain  {failure['again']}\n" in err
    code, out, _ = cli(*shlex.split(failure["again"])[1:], "--format", "json")
    assert code == 1
    assert json.loads(out)["digest"] in (here / "o/runs.csv").read_text()


@pytest.mark.slow
def test_run_prints_its_first_line_before_it_imports_the_simulator(here):
    program = (
        "import runpy, sys; sys.stdout.isatty = sys.stderr.isatty = lambda: True; "
        "runpy.run_module('simswarm', run_name='__main__')"
    )
    command = [sys.executable, "-X", "importtime", "-c", program, "run", "tiny.yaml"]
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    for package in ("pydantic", "simswarm.swarm.manager", "cryptography"):
        assert printed.index("reading tiny.yaml") < printed.index(package)


@pytest.mark.slow
def test_a_large_run_reports_within_a_second_and_stays_the_same():
    scenario = load_scenario("simswarm: 1\ncluster: {managers: 1, workers: 99}\n")
    runner, reports = ScenarioRunner(scenario), []
    runner.form(lambda *times: reports.append(times))
    assert set(reports) == {(0, 0)}
    runner.play(lambda *times: reports.append(times))
    assert sum(0 < now < 10**9 for now, _ in reports) > 10
    assert runner.finish().digest == ScenarioRunner(scenario).run().digest


def test_a_terminal_gets_the_first_line_wherever_the_file_is_named(cli, here, monkeypatch):
    monkeypatch.setattr(state, "owns_process", True)
    (here / "a.env").touch()
    words = ("-v", "run", "--until", "never", "--env-file", "a.env", "tiny.yaml")
    assert "reading" not in cli(*words)[2]
    for stream in (sys.stdout, sys.stderr):
        monkeypatch.setattr(stream, "isatty", lambda: True)
    assert cli(*words)[2].startswith("reading tiny.yaml\n")
    assert "reading" not in cli(*words, "-q")[2]


def press_ctrl_c_before(monkeypatch, owner, name: str) -> None:
    original = getattr(owner, name)

    def pressed(*args, **named):
        signal.raise_signal(signal.SIGINT)
        return original(*args, **named)

    monkeypatch.setattr(owner, name, pressed)


@pytest.mark.parametrize(
    ("owner", "name", "flags", "verdict"),
    [
        (ScenarioRunner, "advance", (), "undecided"),
        (ScenarioRunner, "finish", (), "pass"),
        (determinism, "verify_determinism", ("--verify",), "pass"),
        (Run, "save", (), "pass"),
    ],
)
@pytest.mark.slow
def test_ctrl_c_keeps_bundle_and_trace_in_every_phase(
    cli, here, monkeypatch, owner, name, flags, verdict
):
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    press_ctrl_c_before(monkeypatch, owner, name)
    try:
        code, out, err = cli("run", "tiny.yaml", "--trace", "t.ndjson", *flags)
    finally:
        signal.signal(signal.SIGINT, before)
    bundle = newest(here)
    assert (code, bundle.result["verdict"]) == (130, verdict)
    assert bundle.path.name in out + err
    assert (here / "t.ndjson").read_bytes().splitlines() == list(bundle.lines())


@pytest.mark.slow
def test_a_sweep_loads_no_library_that_it_does_not_use(here):
    words = ["sweep", "tiny.yaml", "--seeds", "1..1", "-j", "1", "--out", "o"]
    command = [sys.executable, "-X", "importtime", "-m", "simswarm", *words]
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    for module in ("matplotlib", "rich.console"):
        assert f" {module}\n" not in printed


def test_the_replay_of_an_interrupted_run_decides_no_more_than_it(cli, here, monkeypatch):
    kept = "{name: kept, raft: {committed_lost: 0}}"
    file = variant(here, "kept.yaml", "{name: comes up, converged: {after: 0s, within: 14s}}", kept)
    with monkeypatch.context() as patch:
        press_ctrl_c_before(patch, ScenarioRunner, "advance")
        code, out, _ = cli("run", file)
    line = "UNDECIDED kept the run was interrupted; partial result: nothing was lost"
    assert code == 130
    assert line in " ".join(out.split())
    code, out, _ = cli("replay", "last")
    assert code == 3
    assert line in " ".join(out.split())


def test_an_interrupted_run_does_not_suggest_changing_its_events(cli, here, monkeypatch):
    (here / "late.yaml").write_text(
        "simswarm: 1\nevents: [{at: 1m, crash: w1}]\nexpect: [{converged: {within: 2m}}]\n"
    )
    press_ctrl_c_before(monkeypatch, ScenarioRunner, "advance")
    code, out, _ = cli("run", "late.yaml")
    assert code == 130
    assert "never fired" in out
    assert "may_fail" not in out


@pytest.mark.parametrize("kind", ["*", "process.crash", "live.waited"])
@pytest.mark.slow
def test_a_trace_as_json_has_the_records_of_its_lines(cli, kind):
    cli("run", "tiny.yaml", "-q")
    lines = cli("trace", "last", "--kind", kind)[1].splitlines()
    whole = json.loads(cli("trace", "last", "--kind", kind, "--format", "json")[1])
    assert whole["records"] == [json.loads(line) for line in lines]
    assert whole["bundle"].endswith(".swrun")


def test_a_misspelt_trace_kind_is_a_usage_error(cli):
    code, _, err = cli("trace", "last", "--kind", "tsak.*")
    assert code == 2
    assert "--kind: no trace kind matches 'tsak.*'; did you mean 'task.*'?" in err


@pytest.mark.slow
@pytest.mark.usefixtures("raft_mutants")
def test_a_planted_bug_that_aborts_the_run_is_a_failure_and_no_bug_report(cli, here):
    (here / "planted.yaml").write_text(
        "simswarm: 1\n"
        "cluster: {managers: 3, workers: 0}\n"
        "x-mutant: R11\n"
        "events:\n"
        "- {at: 1s, partition: m1, for: 40s}\n"
        "- {at: 2s, docker: --host m1 network create -d overlay x, may_fail: true}\n"
        "until: 150s\n"
    )
    code, _, err = cli("run", "planted.yaml")
    assert code == 1
    assert "with R11 planted, the run aborted with AssertionError" in err
