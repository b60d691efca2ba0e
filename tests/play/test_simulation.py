"""`sim`: faults, rewinding and saving."""

from __future__ import annotations

import asyncio
import io

import pytest

import simswarm
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal
from simswarm.swarm.base.time import SECOND
from tests.play.scripts import SWARM, run_script

WEB = SWARM + "docker service create --name web --replicas 3 -p 80:80 nginx\n"
RUNNING_NODES = "docker service ps web -f desired-state=running --format '{{.Node}}'\n"


@pytest.fixture(autouse=True)
def empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_the_task_of_a_crashed_node_moves():
    transcript = run_script(WEB + RUNNING_NODES + "sim crash node3\nsim wait\n" + RUNNING_NODES)
    before, *_, after = transcript.commands[4:]
    assert sorted(before.output.split()) == ["node1", "node2", "node3"]
    assert len(after.output.split()) == 3
    assert "node3" not in after.output


def test_the_majority_side_of_a_partition_elects_a_leader():
    transcript = run_script(
        SWARM + "docker node promote node2 node3\nsim wait\nsim partition leader\nsleep 40\n"
        "sim status\nsim heal\nsim wait\n"
    )
    assert "partition node1 | node2 node3" in transcript.output("sim partition")
    assert transcript.output("sim status").split("\n")[0].endswith(("node2", "node3"))
    assert transcript.last.status == 0
    transcript.assert_replays()


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("sim crash node9", "node9"),
        ("sim crash leader", "matches no node"),
        ("sim crash", "usage: sim crash TARGET"),
        ("sim wait", "no swarm"),
        ("sim event '[1]'", "expected a YAML mapping"),
        ("sim event '{crsh: node1}'", "crash"),
        ("sim event '{docker: secret create x /etc/passwd}'", "can't refer to a file"),
        ("sim rewind 1m", "can't rewind"),
        ("sim rewind soon", "expected a duration"),
        ("sim speed fast", "expected a speed factor"),
        ("sim explain task web.1", "no task"),
    ],
)
def test_a_failed_sim_command_says_why_and_the_session_still_replays(command, message):
    transcript = run_script(f"{command}\n")
    assert transcript.last.status == 1
    assert message in transcript.last.output
    transcript.assert_replays()


def test_a_second_partition_is_described_together_with_the_first():
    output = run_script("sim partition node3\nsim partition node1\n").last.output
    assert "node2 can't reach node1, node3\n" in output


def test_a_machine_outside_any_swarm_restarts_with_an_empty_disk():
    transcript = run_script(
        "sim event 'crash: {target: node1, lose: disk}'\nsim restart node1\n"
        "sleep 9; docker swarm init\n"
    )
    assert [command.status for command in transcript.commands] == [0, 0, 0]
    transcript.assert_replays()


def test_the_status_names_a_leader_that_has_lost_its_quorum():
    transcript = run_script(
        SWARM + "docker node promote node2\nsim wait\nsim crash node2\nsim status"
    )
    assert "node1 can't commit changes" in transcript.last.output


def test_a_rewind_restores_the_earlier_state_but_keeps_files_and_variables():
    earlier = run_script(WEB + "sleep 20\n")
    transcript = run_script(
        WEB + "sleep 30\nA=1; echo text > file\nsim crash node2\ndocker service rm web\n"
        f"sim rewind --to {earlier.recording.split('until: ')[1].split()[0]}\necho $A; cat file\n"
    )
    assert transcript.digest == earlier.digest
    assert transcript.last.output == "1\ntext\n"
    assert "crash" not in transcript.recording


def test_a_saved_session_replays_after_a_rewind_and_failed_commands(tmp_path):
    transcript = run_script(
        WEB + "sim event '{id: cut, partition: node2}'\nsleep 10\nsim event '{heal: cut}'\n"
        "curl localhost\nsleep 10\nsim rewind 15s\ndocker service scale nothing=3\n"
        "ssh node3 docker swarm init\nsim restart node1\ncurl localhost\nsim save session.yaml\n"
    )
    assert sum(command.status != 0 for command in transcript.commands) >= 3
    assert transcript.last.output == f"saved session.yaml {transcript.digest}\n"
    assert "saved as typed" in transcript.notices
    run = simswarm.run(tmp_path / "session.yaml")
    assert (run.digest, run.result["verdict"]) == (transcript.digest, "pass")


@pytest.mark.parametrize(
    "commands",
    [
        "docker service create --name db -p 80:5432 postgres:16\n"
        "sim event '{disk: {target: all, full: true}}'\n",
        "docker network create -d overlay net\n"
        "docker service create --name db --network net --replicas 0 mysql\n"
        "docker service create --name blog --network net -e DB_HOST=db -p 80:80 wordpress\n",
    ],
)
@pytest.mark.slow
def test_a_replay_or_rewind_infers_nothing_that_the_session_did_not(commands):
    script = f"docker swarm init\n{commands}curl localhost\n"
    transcript = run_script(script)
    transcript.assert_replays()
    rewound = run_script(f"{script}sleep 1\nsim rewind 1s\n")
    assert rewound.digest == transcript.digest
    rewound.assert_replays()


@pytest.mark.slow
def test_a_saved_session_continues_from_its_end_and_can_be_rewound():
    first = run_script(WEB + "sleep 20\nsim crash node2\nsleep 5\nsim status\nsim save a.yaml\n")
    assert run_script("sim status\n", file="a.yaml").last.output == first.output("sim status")
    second = run_script("sim rewind 10s\nssh node2 docker ps -q\n", file="a.yaml")
    assert len(second.last.output.split()) == 1
    second.assert_replays()


def test_a_rewind_drops_the_events_that_follow_a_dropped_event(tmp_path):
    (tmp_path / "outage.yaml").write_text(
        "simswarm: 1\ncluster: {managers: 1, workers: 1}\nevents:\n"
        "- {id: outage, at: 10s, crash: w1}\n- {after: outage + 5s, restart: w1}\n"
        "expect: [converged: {after: outage, within: 60s}]\n"
    )
    transcript = run_script("sim rewind --to 5s\nsleep 30\n", file="outage.yaml")
    assert "w1" not in transcript.recording
    transcript.assert_replays()


def test_a_rewind_interrupts_the_commands_of_other_prompts():
    async def rewind_during_watch() -> None:
        async with Playground(load_start_scenario()) as playground:
            first, second = (
                Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=True).prompt
                for _ in range(2)
            )
            watching = asyncio.create_task(first.execute("watch hostname"))
            playground.session.set_speed(100)
            while playground.session.now < 5 * SECOND:
                await asyncio.sleep(0.001)
            playground.session.set_speed(0)
            assert await second.execute("sim rewind --to 1s") == 0
            assert await watching == 130
            assert playground.session.now == SECOND

    asyncio.run(rewind_during_watch())


@pytest.mark.parametrize(
    "name", ["../x.yaml", "/tmp/x.yaml", "sub/x", ".bashrc", "''", "old", "link"]
)
def test_saving_creates_only_a_new_file_in_the_current_directory(name, tmp_path):
    (tmp_path / "old").write_text("precious")
    (tmp_path / "link").symlink_to("target")
    assert run_script(f"sim save {name}\n").last.status == 1
    assert sorted(path.name for path in tmp_path.iterdir()) == ["link", "old"]
    assert (tmp_path / "old").read_text() == "precious"


def test_a_step_names_the_event_at_which_it_pauses():
    transcript = run_script(SWARM + "sleep 5\nsim crash node3\nsim step\n")
    assert transcript.commands[-1].output.endswith(" sees node3 as suspect\n")


@pytest.mark.slow
def test_steps_follow_an_election_vote_by_vote():
    script = "docker node promote node2 node3\nsleep 5\nsim crash leader\n"
    transcript = run_script(SWARM + script + "for i in $(seq 12); do sim step; done\n")
    steps = transcript.commands[-1].output
    assert steps.index("vote for me in term 2?") < steps.index("vote granted, term 2")


def test_the_status_says_not_converged_only_until_the_swarm_has_converged():
    transcript = run_script(WEB + "sim crash node3\nsim status\nsim wait\nsim status\n")
    *_, before, _, after = transcript.commands
    assert "not converged: " in before.output
    assert "not converged" not in after.output


@pytest.mark.parametrize("verb", ["freeze", "pause", "restart"])
def test_a_frozen_node_is_called_frozen(verb):
    transcript = run_script(f"sim freeze node2\nsim {verb} node2\n")
    assert f"node2 is frozen: {verb} does nothing" in transcript.last.output


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("sim freeze node2", "node2 is frozen"),
        ("sim crash node2", "node2 is down"),
        ("sim crash node2; sim restart node2", "node2 is still booting"),
        ("sim crash node2; sim restart node2; sleep 20", None),
        ("sim pause node2", None),
        ("ssh node2 systemctl stop docker", None),
    ],
)
def test_ssh_needs_a_machine_that_runs(fault, reason):
    last = run_script(f"{fault}\nssh node2 echo alive\n").last
    assert (reason or "alive") in last.output
    assert last.status == (255 if reason else 0)


@pytest.mark.parametrize(
    ("address", "warnings"), [("10.20.0.12", 1), ("10.20.0.11", 0), ("10.9.9.9", 0)]
)
def test_advertising_another_nodes_address_gets_a_warning(address, warnings):
    last = run_script(f"docker swarm init --advertise-addr {address}\n").last
    assert (last.status, last.output.count("is the address of node2")) == (0, warnings)
