"""The prompt's shell: the terminal contract, `ssh`, `watch`, and the limits of a command."""

from __future__ import annotations

import asyncio
import gc
import io
import os

import pytest

from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal
from simswarm.swarm.base.time import SECOND
from tests.play.scripts import SWARM, run_script


def test_a_script_prints_first_lines_output_and_exit_statuses():
    script = """\
# a comment

  echo one   # stays
printf 'no newline'
for i in 1 2; do
  echo $i
done
echo error >&2; false
echo $?
"""
    transcript = run_script(script)
    assert transcript.text == (
        "node1$   echo one   # stays\none\n"
        "node1$ printf 'no newline'\nno newline\n"
        "node1$ for i in 1 2; do\n1\n2\n"
        "node1$ echo error >&2; false\nerror\n[exit 1]\n"
        "node1$ echo $?\n1\n"
    )
    assert transcript.exit_code == 0


@pytest.mark.parametrize(
    ("command", "output"),
    [
        ("echo a \\\n  b", "a b\n"),
        ("echo 'a\n\n# b'", "a\n\n# b\n"),
        ("true &&\n  echo a", "a\n"),
        ("echo a |\n  cat", "a\n"),
        ("cat <<EOF\nit's\n\n# b\nEOF", "it's\n\n# b\n"),
        ("cat <<-'A'; cat <<B\n\t$x\n\tA\n}\nB", "$x\n}\n"),
        ("echo $(\necho a\n)", "a\n"),
        ("if true\nthen echo a\nfi", "a\n"),
        ("echo a # it's not <<EOF \\", "a\n"),
        ("echo '<<EOF' $((1<<2))", "<<EOF 4\n"),
    ],
)
def test_a_command_takes_exactly_the_lines_that_it_needs(command, output):
    first, second = run_script(f"{command}\necho next\n").commands
    assert (first.line, first.output, second.output) == (command, output, "next\n")


def test_no_command_reads_the_script_as_its_input():
    transcript = run_script("cat\nread line\necho next\n")
    assert [command.output for command in transcript.commands] == ["", "", "next\n"]


def test_a_typo_fails_only_its_own_command():
    transcript = run_script("dokcer ps\necho )\nsim crahs node2\nssh nod2\necho next\n")
    assert [command.status for command in transcript.commands] == [127, 2, 1, 255, 0]
    assert "did you mean 'crash'" in transcript.output("sim")
    assert "did you mean 'node2'" in transcript.output("ssh")
    assert transcript.exit_code == 2


def test_ssh_switches_the_node_until_exit_and_keeps_variables():
    script = (
        "A=1\nssh node2\nssh root@node3\necho $HOSTNAME $A\nexit\nhostname\nexit\nexit\nhostname"
    )
    transcript = run_script(script)
    nodes = [command.node[-1] for command in transcript.commands]
    assert "".join(nodes) == "112332211"
    assert transcript.output("echo") == "node3 1\n"
    assert transcript.last.output == "node1\n"


def test_ssh_with_a_command_returns_its_status_and_stays_on_the_node():
    transcript = run_script("echo in | ssh -t node2 'hostname; cat; exit 3'\nhostname\n")
    first, second = transcript.commands
    assert (first.output, first.status, second.output) == ("node2\nin\n", 3, "node1\n")


def test_a_script_file_can_use_ssh_and_its_exit_ends_only_the_script():
    files = {"setup.sh": "ssh node2 hostname\nhostname\nexit 3\necho unreachable\n"}
    _, script, following = run_script("ssh node3\nbash setup.sh\nhostname", files=files).commands
    assert (script.output, script.status, following.output) == ("node2\nnode3\n", 3, "node3\n")


def test_exit_in_a_function_ends_the_command_but_stays_on_the_node():
    *_, call, following = run_script("ssh node2\nf() { exit 3; echo no; }; f\nhostname").commands
    assert (call.output, call.status, following.output) == ("", 3, "node2\n")


@pytest.mark.slow
def test_a_long_session_has_no_limit_on_its_number_of_commands():
    transcript = run_script("true\n" * 1100 + "echo still here")
    assert transcript.last.output == "still here\n"


@pytest.mark.slow
def test_discarded_prompts_release_their_file_descriptors():
    def count_descriptors_after(sessions: int) -> int:
        for _ in range(sessions):
            run_script("hostname\necho 1 | jq .\n")
        gc.collect()
        return len(os.listdir("/dev/fd"))

    before = count_descriptors_after(1)
    assert count_descriptors_after(10) < before + 10


def test_a_node_is_reachable_by_its_address():
    assert run_script("ssh $(ssh node3 hostname -i) hostname").last.output == "node3\n"


def test_time_passes_only_inside_commands():
    transcript = run_script("sim speed 100\nseq 50000 >/dev/null\nsleep 2.5\nsim status\n")
    assert transcript.last.output.startswith("time 2.5 s, leader none\n")


def test_watch_ends_after_ten_seconds_even_if_its_command_fails():
    watch, status = run_script("watch -n 4 'sim status | grep time; false'\nsim status").commands
    assert watch.output == "".join(f"time {time}.0 s, leader none\n" for time in (0, 4, 8))
    assert watch.status == 0
    assert status.output.startswith("time 10.0 s")


@pytest.mark.parametrize(
    "command",
    [
        "while true; do :; done",
        "while true; do hostname; done | wc -l",
        "f() { f; }; f",
        "text=a; while true; do text=$text$text; done",
        "while true; do seq 100000; done",
        "sleep 99999999",
        pytest.param("while true; do sleep 600; done", marks=pytest.mark.slow),
    ],
)
@pytest.mark.slow
def test_an_endless_command_fails_at_a_limit_and_the_session_continues(command):
    endless, following = run_script(f"{command}\necho next\n").commands
    assert endless.status == 1
    assert "limit" in endless.output[-200:]
    assert following.output == "next\n"


@pytest.mark.slow
def test_an_endless_jq_program_times_out(monkeypatch):
    monkeypatch.setattr("simswarm.play.native_shell._FILTER_TIMEOUT_SECONDS", 0.5)
    endless, following = run_script("jq -n 'def f: f; f'\necho '{\"a\": 1}' | jq .a").commands
    assert endless.status != 0
    assert "time" in endless.output
    assert following.output == "1\n"


def test_ctrl_c_stops_a_command_and_the_clock():
    async def interrupt_watch() -> None:
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=True)
            running = asyncio.create_task(terminal.prompt.execute("watch hostname"))
            playground.session.set_speed(1000)
            while playground.session.now < 20 * SECOND:  # A script would have stopped at 10 s.
                await asyncio.sleep(0.001)
            playground.session.set_speed(0)
            terminal.prompt.interrupt()
            assert await running == 130
            stopped = playground.session.now
            await asyncio.sleep(0.05)
            assert playground.session.now <= stopped + SECOND
            assert await terminal.prompt.execute("hostname") == 0

    asyncio.run(interrupt_watch())


def test_a_pause_holds_a_running_command_but_not_one_that_is_typed_during_the_pause():
    async def pause_during_sleep() -> None:
        async with Playground(load_start_scenario(), speed=1) as playground:
            first, second = (
                Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=True).prompt
                for _ in range(2)
            )
            sleeping = asyncio.create_task(first.execute("sleep 100"))
            await second.execute("sleep 0.1; sim speed 0; sleep 10")
            paused_at = playground.session.now
            await asyncio.sleep(0.1)
            assert 10 * SECOND <= paused_at == playground.session.now < 100 * SECOND
            await second.execute("sleep 100")
            assert await sleeping == 0

    asyncio.run(pause_during_sleep())


@pytest.mark.slow
def test_the_same_script_and_seed_print_the_same_bytes():
    script = SWARM + (
        "docker service create --name web --replicas 3 -p 80:80 nginx\nsim crash node2\nsim wait\n"
        "docker service ps web\ndocker service inspect web\ndocker ps\nwatch curl localhost\n"
    )
    first = run_script(script).text
    assert run_script(script).text == first
    assert run_script(script, seed=2).text != first


def test_docker_answers_after_a_restart_of_the_daemon():
    transcript = run_script(
        SWARM + "sudo systemctl restart docker\ndocker node ls\nservice docker stop\ndocker ps\n"
    )
    *_, restart, listing, stop, stopped = transcript.commands
    assert (restart.status, listing.status, stop.status, stopped.status) == (0, 0, 0, 1)
    assert "Leader" in listing.output
    assert "Cannot connect to the Docker daemon" in stopped.output
    assert transcript.recording.count("graceful: true") == 2
    transcript.assert_replays()
