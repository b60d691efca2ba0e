"""Commands of containers, compared with a real shell and run in a swarm."""

import subprocess

import pytest

import simswarm
from simswarm.worlds.sim.machine.shell import Output, Shell, UnknownCommand


def interpret(script):
    process, streams = Shell({"A": "x"}).run(["/bin/sh", "-c", script]), [b"", b""]
    while True:
        try:
            step = next(process)
        except StopIteration as end:
            return end.value, *streams
        if isinstance(step, Output):
            streams[step.is_error] += step.data


@pytest.mark.parametrize(
    "script",
    [
        "echo a   'b  $A' \"c $A\"${A}d; echo oops >&2; exit 259",
        "false && echo no || echo yes; true || echo no && echo too",
        "false; exit",
        "B='a   b'; echo $B \"$B\" $UNSET '{a,b}'; T='1 = 1'; test $T",
        "sh -c 'exit 3' ||\n echo inner",
        "exec false; echo never",
        "i=0; while [ $i -lt 3 ]; do echo $i; i=$((i+1)); done",
        "trap 'exit 0' TERM; sleep 0.01 & wait",
    ],
)
def test_a_script_gives_the_output_and_code_of_a_real_shell(script):
    real = subprocess.run(["/bin/sh", "-c", script], env={"A": "x"}, capture_output=True)
    assert interpret(script) == (real.returncode, real.stdout, real.stderr)


@pytest.mark.parametrize(
    "script",
    [
        *("nginx", "echo a | wc", "echo a > f", "echo $(date)", 'echo "$(date)"', "echo 'open"),
        *("cat /etc/hosts", "while true; do :; done", "while :; do A=$A$A; done", "while " * 99),
        *("cat /run/secrets/{a,b}", "cat /run/secrets/[ab]", "echo {1..3}", "test ~ = /root"),
        *("F='/run/secrets/*'; cat $F", "test $HOME = /root", "A=/bin/false app", "/app/false"),
        "trap 'exit 0' EXIT; false",
    ],
)
def test_anything_else_is_unknown_rather_than_assumed(script):
    with pytest.raises(UnknownCommand):
        interpret(script)


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("app true", ""),
        ("app sh -c 'sleep 2; exit 3'", "exit (3)"),
        ("app sh -c 'sleep 9; exit 3'", "exit (7)"),
        ("app sh -c 'echo starting; nginx'", "exit (7)"),
    ],
)
def test_a_container_ends_with_its_command_or_its_images_exit_whichever_is_first(words, error):
    images = {"app": {"exit": {"after": "5s", "code": 7}}}
    swarm = simswarm.Cluster(1, 0, images=images)
    swarm.docker(f"service create --restart-condition none {words}")
    swarm.advance("20s")
    (task,) = swarm.tasks()
    assert task.status.state.name == ("FAILED" if error else "COMPLETE")
    assert error in task.status.error


@pytest.mark.parametrize(("check", "healthy"), [("exit 1", False), ("curl web || exit 1", True)])
def test_a_health_check_fails_only_if_its_command_is_known_to(check, healthy):
    swarm = simswarm.Cluster(1, 0)
    swarm.docker(f"service create --name web --health-cmd '{check}' --health-interval 1s app")
    swarm.advance("20s")
    assert swarm.services["web"]["running"] == healthy
