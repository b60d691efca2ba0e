"""The node-local docker commands of the playground."""

from __future__ import annotations

import json
import re

import pytest

from simswarm.play.programs.local.run import MAX_CONTAINERS
from tests.play.scripts import SWARM, Transcript, run_script

WEB = """\
docker swarm init
docker network create -d overlay --attachable net
printf 'hunter2\\n' | docker secret create pw -
docker service create -d --name web --network net --secret pw -e A=1 \
--mount type=volume,src=data,dst=/data nginx:1.27
sleep 15
ID=$(docker ps -q --filter name=web)
"""
TICKER = """\
docker swarm init
docker service create -d --name tick alpine sh -c 'while true; do echo tick; sleep 2; done'
sleep 10
ID=$(docker ps -q)
"""


def run_on_one_node(script: str) -> Transcript:
    return run_script(script, nodes=["node1"])


def get_result(script: str) -> tuple[int, str]:
    last = run_on_one_node(script).last
    return last.status, last.output


def find_answers(output: str) -> list[str]:
    return re.findall(r"^Address:\s*(.*)$", output, re.MULTILINE)


# ── ps and inspect ───────────────────────────────────────────────────────────────────────────


def test_ps_prints_dockers_table_with_simulated_ages():
    transcript = run_on_one_node(WEB + "sleep 300\ndocker ps\ndocker container ls\n")
    header, row = (re.split("  +", line) for line in transcript.last.output.splitlines())
    assert header == ["CONTAINER ID", "IMAGE", "COMMAND", "CREATED", "STATUS", "PORTS", "NAMES"]
    assert row[1:5] == ["nginx:1.27", '""', "5 minutes ago", "Up 5 minutes"]
    assert re.fullmatch(r"[0-9a-f]{12} web\.1\.\w{25}", f"{row[0]} {row[5]}")
    assert transcript.output("docker ps") == transcript.last.output


@pytest.mark.parametrize(
    ("flags", "names"),
    [
        ("", "new old"),
        ("-a", "done new old"),
        ("-l", "done"),
        ("-n 2", "done new"),
        ("-f status=exited", "done"),
        ("-f label=tier=db", "old"),
        ("-f ancestor=nginx", "new"),
        ("-f name=ne -f name=ol", "new old"),
    ],
)
def test_ps_selects_containers(flags, names):
    transcript = run_on_one_node(
        "docker run -d --name old -l tier=db redis\ndocker run -d --name new nginx\n"
        f"docker run --name done alpine true\ndocker ps {flags} --format '{{{{.Names}}}}'\n"
    )
    assert transcript.last.output.split() == names.split()


def test_a_table_can_show_a_label():
    template = r"""table {{.State}}\t{{.Label "com.docker.swarm.service.name"}}"""
    script = f"{WEB}docker ps --format '{template}'\n"
    assert get_result(script) == (0, "STATE     name\nrunning   web\n")


def test_inspect_finds_containers_and_swarm_objects_and_their_times_agree():
    transcript = run_on_one_node(
        WEB + "docker inspect $ID $(docker service ps -q web) web\ndocker service inspect web\n"
    )
    container, task, service = json.loads(transcript.output("docker inspect"))
    assert task["Status"]["ContainerStatus"]["ContainerID"] == container["Id"]
    assert service["CreatedAt"] == json.loads(transcript.last.output)[0]["CreatedAt"]
    assert service["CreatedAt"] < container["Created"] < task["UpdatedAt"]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("inspect -f '{{.ID}}' nope", "Error: No such object: nope"),
        ("logs nope", "Error response from daemon: No such container: nope"),
        ("exec nope ls", "Error response from daemon: No such container: nope"),
        ("ps -f colour=red", "nvalid filter 'colour'"),
        ("ps --format '{{.ID'", "template"),
        ("run NGINX", "invalid reference format"),
        ("run --network nope nginx", "network nope not found"),
    ],
)
def test_a_failed_command_prints_why_with_dockers_status(line, error):
    status, output = get_result(f"docker {line}\n")
    assert status == (125 if line.startswith("run ") else 1)
    assert error in output


@pytest.mark.slow
def test_the_same_script_prints_the_same_bytes():
    script = TICKER + (
        "docker pull alpine\n"  # Otherwise `docker run` writes to two streams, in no fixed order.
        "docker run -d --name own alpine sh -c 'while true; do echo a; sleep 0.3; done'\n"
        "sleep 5\ndocker service scale tick=2\n"
        "docker logs -t own\ndocker logs -t $ID\ndocker inspect own $ID\ndocker images\n"
    )
    first = run_on_one_node(script)
    assert first.text == run_on_one_node(script).text
    seconds = re.findall(r":(\d\d\.\d+)Z", first.output("docker logs -t own"))
    assert float(seconds[5]) - float(seconds[0]) == pytest.approx(1.5)


def test_a_container_keeps_its_id_after_a_rewind():
    transcript = run_on_one_node(WEB + "echo $ID\nsleep 20\nsim rewind 10s\ndocker ps -q\n")
    assert transcript.last.output == transcript.output("echo") != "\n"


# ── logs ─────────────────────────────────────────────────────────────────────────────────────


def test_following_a_log_ends_after_ten_seconds():
    assert get_result(TICKER + "docker logs -f --tail 0 $ID\n") == (0, "tick\n" * 5)


def test_logs_select_lines_by_simulated_age():
    assert get_result(TICKER + "sleep 60\ndocker logs --since 10s $ID\n")[1].count("tick") in (5, 6)


def test_logs_show_the_real_content_of_a_secret():
    create = "docker service create -d --name leak --secret pw alpine cat /run/secrets/pw\n"
    script = f"{WEB}{create}sleep 5\ndocker logs $(docker ps -qf status=exited)\n"
    assert get_result(script) == (0, "hunter2\n")


# ── exec ─────────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("line", "status", "output"),
    [
        ("docker exec $ID cat /run/secrets/pw", 0, "hunter2\n"),
        ("docker exec -w /run/secrets $ID ls", 0, "pw\n"),
        ("docker exec -e B=2 $ID printenv A B", 0, "1\n2\n"),
        ("docker exec $ID sh -c 'echo no >&2; exit 3'", 3, "no\n"),
        ("echo 'echo $A; false' | docker exec -i $ID sh", 1, "1\n"),
        ("test $(docker exec $ID cat /etc/hostname) = $ID", 0, ""),
    ],
)
@pytest.mark.slow
def test_exec_passes_on_its_programs_output_and_status(line, status, output):
    assert get_result(f"{WEB}{line}\n") == (status, output)


@pytest.mark.parametrize(("command", "program"), [("exec $ID", "dig"), ("run --rm alpine", "ping")])
def test_an_unknown_program_in_a_container_is_not_simulated(command, program):
    status, output = get_result(f"{WEB}docker {command} {program} web\n")
    assert status == 127
    assert f"simswarm: not simulated: '{program} web' in a container" in output


@pytest.mark.parametrize("command", ["exec $ID", "run alpine"])
def test_a_script_stops_waiting_for_an_endless_program(command):
    transcript = run_on_one_node(f"{WEB}docker {command} sleep infinity\ndocker ps -q\n")
    assert transcript.commands[-2].status == 124
    assert len(transcript.last.output.split()) == 1


@pytest.mark.parametrize(
    ("user", "status", "output"),
    [
        ("", 1, "Permission denied"),
        ("-u 70", 0, "hunter2"),
        ("-u root", 0, "hunter2"),
        ("-u 1000:80", 0, "hunter2"),
        ("-u postgres", 127, "not simulated"),
    ],
)
@pytest.mark.slow
def test_exec_enforces_the_mode_of_a_secret(user, status, output):
    secret = "source=pw,uid=70,gid=80,mode=0440"
    create = f"docker service create -q --name db --user 1000:1000 --secret {secret} nginx\n"
    read = f"docker exec {user} $(docker ps -qf name=db) cat /run/secrets/pw\n"
    actual_status, actual_output = get_result(WEB + create + read)
    assert actual_status == status
    assert output in actual_output


def test_an_interactive_shell_keeps_its_directory_and_variables_until_exit():
    lines = "docker exec -it $ID bash\ncd /run/secrets\nF=pw\ncat $F\nexit\nhostname\n"
    transcript = run_on_one_node(WEB + lines)
    assert (transcript.output("cat"), transcript.last.output) == ("hunter2\n", "node1\n")


def test_an_interactive_shell_ends_with_its_container():
    lines = "docker run -d --name brief alpine sleep 5\ndocker exec -it brief sh\nsleep 9\n"
    transcript = run_on_one_node(lines + "echo a\nhostname\n")
    assert "no longer running" in transcript.output("echo")
    assert transcript.last.output == "node1\n"


def test_nslookup_prints_the_virtual_ip_or_the_address_of_each_task():
    transcript = run_script(
        SWARM + "docker network create -d overlay --attachable net\n"
        "docker service create -d --name web --replicas 3 --network net nginx\n"
        "docker service create -d --name rr --replicas 2 --network net "
        "--endpoint-mode dnsrr redis\n"
        "docker service create -d --name apart nginx\nsleep 15\nID=$(docker ps -q -f name=web)\n"
        "docker service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' web\n"
        + "".join(f"docker exec $ID nslookup {name}\n" for name in ("web", "tasks.web", "rr"))
        + "docker run --network net alpine nslookup tasks.web\ndocker exec $ID nslookup apart\n"
    )
    virtual, tasks, round_robin, from_run, unknown = (
        find_answers(command.output) for command in transcript.commands[-5:]
    )
    assert virtual == [transcript.output("docker service inspect").partition("/")[0]]
    assert len({*virtual, *tasks, *round_robin}) == 6
    assert sorted(from_run) == sorted(tasks)
    assert (unknown, transcript.last.status) == ([], 1)


# ── stop, kill, rm and run ───────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(("verb", "code"), [("stop", 0), ("kill", 137), ("rm -f", 137)])
@pytest.mark.slow
def test_swarm_replaces_a_task_whose_container_is_ended_and_the_session_replays(verb, code):
    transcript = run_on_one_node(f"{WEB}docker {verb} $ID\nsleep 15\ndocker ps -q\n")
    assert len(transcript.last.output.split()) == 1
    assert transcript.last.output != transcript.output(f"docker {verb}")
    assert re.search(rf"container: .*exit: {code}", transcript.recording)
    transcript.assert_replays()


def test_rm_refuses_a_running_container():
    status, output = get_result(WEB + "docker rm $ID\n")
    assert status == 1
    assert "running" in output


def test_run_lists_its_ports_and_keeps_the_digest_of_the_session():
    transcript = run_on_one_node(
        WEB + "docker run -d --name own -p 8080:80 -v cache:/cache --network net redis\n"
        "sleep 5\ndocker ps -l --format '{{.Ports}} {{.Mounts}} {{.Networks}}'\n"
    )
    assert transcript.last.output == "0.0.0.0:8080->80/tcp, [::]:8080->80/tcp cache net\n"
    transcript.assert_replays()


def test_an_attached_run_prints_the_output_and_returns_the_exit_code():
    transcript = run_on_one_node(
        "docker pull alpine\ndocker run --rm -e A=1 alpine sh -c 'sleep 2; echo $A; exit 4'\n"
        "docker ps -aq\n"
    )
    assert (transcript.commands[1].status, transcript.commands[1].output) == (4, "1\n")
    assert transcript.last.output == ""


def test_leaving_the_shell_of_run_stops_its_container():
    transcript = run_on_one_node(
        "docker run -it -h box ubuntu\nhostname\nexit\ndocker ps -a --format '{{.State}}'\n"
    )
    assert (transcript.output("hostname"), transcript.last.output) == ("box\n", "exited\n")


def test_containers_on_a_local_network_resolve_each_other():
    status, output = get_result(
        "docker network create local\ndocker run -d --name db --network local redis\n"
        "docker run --network local alpine nslookup db\n"
    )
    assert status == 0
    assert re.fullmatch(r"[0-9.]+", *find_answers(output))


def test_the_number_of_containers_is_limited():
    status, output = get_result(
        f"for i in $(seq {MAX_CONTAINERS}); do docker run -d redis; done\ndocker run -d redis\n"
    )
    assert status == 125
    assert f"at most {MAX_CONTAINERS} containers" in output


# ── volumes, images and version ──────────────────────────────────────────────────────────────


def test_a_volume_can_be_removed_only_after_its_service():
    transcript = run_on_one_node(
        WEB + "docker volume rm data\ndocker service rm web\nsleep 20\n"
        "docker volume ls -q\ndocker volume remove data\ndocker volume ls -q\n"
    )
    assert "volume is in use" in transcript.output("docker volume rm")
    assert [command.output for command in transcript.commands[-3:]] == ["data\n", "data\n", ""]


def test_a_created_volume_exists_only_on_its_node_and_until_its_disk_is_lost():
    transcript = run_script(
        "ssh node2\ndocker volume create mine\ndocker volume ls -q\nssh node3 docker volume ls -q\n"
        "sim event 'crash: {target: node2, lose: disk}'\nsim restart node2\nsleep 5\n"
        "docker volume ls -q\n"
    )
    assert [command.status for command in transcript.commands] == [0] * 8
    assert [transcript.commands[index].output for index in (2, 3, 7)] == ["mine\n", "", ""]


def test_a_cluster_volume_is_created_and_removed_with_recorded_commands():
    transcript = run_on_one_node(
        "docker swarm init\ndocker volume create -d csi --type mount shared\n"
        "docker volume rm shared\n"
    )
    assert transcript.last.output == "shared\n"
    assert re.search("docker: .*volume rm shared", transcript.recording)
    transcript.assert_replays()


def test_images_lists_what_tasks_have_pulled():
    script = WEB + "docker images --format '{{.Repository}}'\n"
    assert get_result(script) == (0, "nginx\n")


def test_version_reports_the_engine_of_the_node():
    transcript = run_on_one_node(
        "docker swarm init\ndocker node ls --format '{{.EngineVersion}}'\n"
        "docker version -f '{{.Server.Version}}'\n"
    )
    assert transcript.last.output == transcript.output("docker node")
