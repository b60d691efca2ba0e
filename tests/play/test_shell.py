"""The shell prints output and errors in order, and shows the node's own name and clock."""

from __future__ import annotations

import asyncio
import io

import pytest

from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal
from tests.play.scripts import run_script

PULL = "Unable to find image 'alpine:latest' locally\n"
MISSING = "Error response from daemon: No such container: x\n"
OUTPUTS = {
    "for i in 1 2; do echo out$i; echo err$i >&2; done": "out1\nerr1\nout2\nerr2\n",
    "(echo a >&2; echo b); bash -c 'echo c >&2; echo d'": "a\nb\nc\nd\n",
    "docker run alpine echo a; echo b >&2; echo c": f"{PULL}a\nb\nc\n",
    "ssh node2 'echo a >&2; docker run alpine echo b'": f"a\n{PULL}b\n",
    "bash -c 'docker run alpine echo a'": f"{PULL}a\n",
    "docker start x | wc -l; echo a": f"0\n{MISSING}a\n",
    "docker start x 2>&1 | wc -l; docker start x 2>/dev/null; echo $?": "1\n1\n",
    'text=$(docker run alpine echo a); echo "[$text]"': f"{PULL}[a]\n",
    "docker run alpine echo a >file; echo b; cat file": f"{PULL}b\na\n",
    "(set -x; docker ps -q)": "+ docker ps -q\n",
}


@pytest.mark.slow
def test_output_and_errors_keep_their_order_and_their_redirections():
    assert {line: run_script(line).last.output for line in OUTPUTS} == OUTPUTS


@pytest.mark.slow
def test_a_script_that_mixes_output_and_errors_prints_the_same_bytes_in_100_runs():
    script = (
        "(echo a >&2; docker run alpine echo b); docker run busybox echo c | cat; "
        "docker start x; echo $?"
    )
    assert len({run_script(script, nodes=["node1"]).text for _ in range(100)}) == 1


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["", " 2>&1", " | grep Hello", " 2>&1 | grep Hello"])
def test_at_a_keyboard_output_appears_while_its_command_runs(ending):
    async def follow() -> None:
        async with Playground(load_start_scenario()) as playground, asyncio.timeout(20):
            output = io.StringIO()
            prompt = Terminal(playground, output, io.StringIO(), is_interactive=True).prompt
            await prompt.execute("docker run -d --name own alpine sh -c 'echo Hello; sleep 999'")
            await prompt.execute("sleep 1")
            running = asyncio.create_task(prompt.execute(f"docker logs -f own{ending}"))
            while "Hello" not in output.getvalue():
                await asyncio.sleep(0.001)
            prompt.interrupt()
            assert await running == 130
            await prompt.execute("docker run busybox echo a")
            assert output.getvalue().endswith("locally\na\n")

    asyncio.run(follow())


def test_every_source_of_the_host_name_follows_ssh():
    names = "cat /etc/hostname /proc/sys/kernel/hostname; hostname; uname -n; echo $HOSTNAME"
    script = f"ssh node2 '{names}; exit 3'; echo $?; {names}\nssh node3; {names}; exit; {names}"
    first, second = (command.output.split() for command in run_script(script).commands)
    assert first == ["node2"] * 5 + ["3"] + ["node1"] * 5
    assert second == ["node3"] * 5 + ["node1"] * 5


@pytest.mark.parametrize(
    ("command", "output"),
    [
        ("date", "Thu Jan  1 00:00:05 UTC 2026"),
        ("ssh node2 date -u +%T.%3N", "00:00:05.500"),
        ("date -ud '5 minutes ago' +%FT%T", "2025-12-31T23:55:05"),
        ("date --date=tomorrow +%F", "2026-01-02"),
        ("date -d @0 +%F", "1970-01-01"),
    ],
)
def test_date_reads_the_simulated_clock(command, output):
    assert run_script(f"sleep 5.5; {command}").last.output == f"{output}\n"
