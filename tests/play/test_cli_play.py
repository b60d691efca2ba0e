"""`simswarm play`: options, exit codes, and the terminal at a keyboard."""

from __future__ import annotations

import io
import re
import subprocess
import sys

import pexpect
import pytest

from simswarm.cli.app import run


@pytest.fixture
def play(tmp_path, monkeypatch, capsys):
    """Return a function that runs a script, and returns the exit code, stdout and stderr."""
    monkeypatch.chdir(tmp_path)

    def run_play(script: str, *options: str) -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO(script))
        code = run(["play", "--terminal", *options])
        return code, *capsys.readouterr()

    return run_play


def test_machines_can_be_counted_or_named(play):
    assert play("ssh node5 hostname", "--nodes", "5")[1].endswith("\nnode5\n")
    assert play("hostname", "--nodes", "manager1,worker-1") == (
        0,
        "manager1$ hostname\nmanager1\n",
        "",
    )


def test_only_an_unknown_command_changes_the_exit_code(play):
    assert play("false\ndocker node ls\n")[0] == 0
    assert play("docker build .\ntrue\n")[0] == 2


def test_a_violated_invariant_is_reported_and_takes_precedence(play, monkeypatch):
    monkeypatch.setattr("simswarm.play.terminal.list_violations", lambda _: ["safety: two leaders"])
    code, output, notices = play("nothing\ntrue\n")
    assert (code, notices) == (1, "invariant violated: safety: two leaders\n")
    assert "leaders" not in output


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--nodes", "0"], "between 1 and 20"),
        (["--nodes", "100000000000"], "between 1 and 20"),
        (["--nodes", "a,a"], "--nodes"),
        (["--nodes", "a,leader"], "--nodes"),
        (["--nodes", ",".join(f"n{number}" for number in range(21))], "at most 20"),
        (["missing.yaml"], "missing.yaml"),
        (["leader-crash", "--nodes", "3"], "leave out --nodes"),
        (["--files", "missing"], "expected a directory"),
        (["--lesson", "missing"], "missing"),
        (["--port", "8080"], "leave out --port"),
    ],
)
def test_invalid_options_are_explained(play, options, message):
    code, output, notices = play("hostname", *options)
    assert (code, output) == (2, "")
    assert message in notices


def test_course_files_are_in_the_home_directory(play, tmp_path):
    (tmp_path / "course").mkdir()
    (tmp_path / "course" / "note").write_text("hello\n")
    assert play("cat ~/note", "--files", "course")[1].endswith("\nhello\n")


def test_a_lesson_starts_on_its_own_first_node(play, tmp_path):
    (tmp_path / "lesson.yaml").write_text(
        "title: Names\nquestion: Who?\nnodes: [boss, hand]\nconclusion: Done.\n"
        "steps: [{text: Ask., node: boss, command: hostname, done_when: {ran: hostname}}]\n"
    )
    code, output, notices = play("hostname", "--lesson", "lesson.yaml")
    assert (code, output) == (0, "boss$ hostname\nboss\n"), notices
    assert "Done." in notices


def test_a_script_that_leaves_its_lesson_incomplete_fails(play):
    code, _, notices = play("hostname", "--lesson", "swarm-init")
    assert code == 1
    assert "The lesson is incomplete" in notices
    assert play("nothing", "--lesson", "swarm-init")[0] == 1


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*use of forkpty:DeprecationWarning")
def test_at_a_keyboard_a_wait_and_the_later_steps_are_shown_only_after_enter(tmp_path):
    (tmp_path / "lesson.yaml").write_text(
        "title: Waits\nquestion: When?\nconclusion: Done.\nsteps:\n"
        "- {text: Predict., wait_until: then, done_when: {cluster: time > 5}, explanation: Five.}\n"
        "- {text: Again., wait_until: then, done_when: {cluster: time > 9}, explanation: Nine.}\n"
    )
    command = ["-m", "simswarm", "play", "--terminal", "--lesson", "lesson.yaml"]
    with pexpect.spawn(
        sys.executable, command, cwd=tmp_path, encoding="utf-8", timeout=60, use_poll=True
    ) as child:
        for typed, expected in [
            ("hostname", ["Predict.", "Press Enter"]),
            ("", ["Press Enter"]),
            ("", ["Five.", "Again.", "Press Enter"]),
            ("exit", ["Nine.", "Done."]),
        ]:
            child.expect_exact("node1$ ")
            shown = re.findall(r"(?:Predict|Five|Again|Nine|Done)\.|Press Enter", child.before)
            assert shown == expected
            child.sendline(typed)


def test_a_changed_recording_gets_a_warning(play):
    play("docker swarm init\nsleep 5\nsim save a.yaml")
    assert "x-digest" not in play("", "a.yaml")[2]
    assert "not the recorded run" in play("", "a.yaml", "--seed", "2")[2]


@pytest.mark.slow
# pytest's workers have threads, which can't harm a child that starts another program at once.
@pytest.mark.filterwarnings("ignore:.*use of forkpty:DeprecationWarning")
def test_at_a_keyboard_the_clock_runs_and_ctrl_c_stops_only_the_command(tmp_path):
    command = ["-m", "simswarm", "play", "--terminal"]
    with pexpect.spawn(
        sys.executable, command, cwd=tmp_path, encoding="utf-8", timeout=60, use_poll=True
    ) as child:
        child.expect_exact("node1$ ")
        child.sendline("watch -n 0.2 sim status")
        child.expect(r"time [1-9]\d*\.\d s")
        child.sendintr()
        child.expect_exact("[exit 130]")
        child.expect_exact("node1$ ")
        child.send("hostn\t\n")
        child.expect_exact("\nnode1\r\n")
        child.sendline("ssh node2")
        child.expect_exact("node2$ ")
        child.sendeof()
        child.expect_exact("node1$ ")
        child.sendline("exit")
        child.expect(pexpect.EOF)
    assert child.exitstatus == 0


@pytest.mark.slow
def test_the_page_stops_cleanly_on_sigterm(tmp_path, monkeypatch):
    monkeypatch.setenv("BROWSER", "true")
    command = [sys.executable, "-m", "simswarm", "play"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, cwd=tmp_path, text=True, **pipes) as process:
        try:
            assert process.stdout.readline().startswith("http://127.0.0.1:")
        finally:
            process.terminate()
        assert "Traceback" not in process.communicate(timeout=60)[1]
    assert process.returncode == 0
