"""A task's container reaches other services with `curl`, `wget` and `ping`, and is recorded."""

from __future__ import annotations

import re

import pytest

from tests.play.scripts import SWARM, Transcript, run_script

pytestmark = pytest.mark.slow

SETUP = f"""{SWARM}cat > shop.yml <<END
services:
  web:
    image: nginx:1.27
    ports: ["8080:80"]
    networks: {{default: {{aliases: [www]}}}}
    deploy: {{replicas: 2, placement: {{constraints: [node.hostname!=node1]}}}}
  client:
    image: alpine
    command: sleep 1d
    deploy: {{placement: {{constraints: [node.hostname==node1]}}}}
END
docker stack deploy -c shop.yml shop
docker service create --name lone -p 81:80 --mode global nginx
sleep 10
C=$(docker ps -q -f name=client); L=$(docker ps -q -f name=lone)
"""
HELLO = r"Hello from shop_web\.[12] on node[23] \(nginx:1\.27\)\n"
LOST = r"PING .*\n1 packets transmitted, 0 packets received, 100% packet loss\n"
HOSTS = ("web", "shop_web:80", "WWW", "tasks.web", "web.shop_default", "node1:8080")
CONNECTED = {
    **{f"docker exec $C curl {host}": (0, HELLO) for host in HOSTS},
    "docker exec $C curl $(docker exec $C getent hosts tasks.web | awk 'NR==1{print $1}')": (
        0,
        HELLO,
    ),
    "docker exec $C wget -qO- http://web/": (0, HELLO),
    "docker exec $C sh -c 'wget -q web && cat index.html'": (0, HELLO),
    "docker exec $C sh -c 'curl web >&2' 2>/dev/null": (0, ""),
    "docker exec $C curl -o page web; test -e page": (1, ""),
    "docker exec $C ping -c 2 web": (0, r"PING web .* seq=1 .* 2 packets received, 0% .*"),
    "docker exec $C ping -c 1 client": (0, r".* 1 packets received.*"),
    "docker exec $C curl client": (7, r"curl: \(7\) .* client port 80: Connection refused\n"),
    "docker exec $C curl web:8080": (7, r"curl: \(7\) .* web port 8080: Connection refused\n"),
    "docker exec $C wget -q web:81": (1, r"wget: can't connect to .*: Connection refused\n"),
    "docker exec $L curl localhost": (0, r"Hello from lone\.\w+ on node1 \(nginx:latest\)\n"),
    "docker exec $L curl shop_web": (6, r"curl: \(6\) Could not resolve host: shop_web\n"),
    "docker exec $L ping shop_web": (1, "ping: bad address 'shop_web'\n"),
    "docker exec $L sh -c 'wget web || echo no'": (0, "wget: bad address 'web'\nno\n"),
    "docker exec $C ping 8.8.8.8": (127, "simswarm: not simulated: .*"),
}
PARTITIONED = {
    "docker exec $C curl -m 1 web": (28, r"curl: \(28\) Connection timed out after 1000 .*"),
    "docker exec $C wget -q -T 1 web": (1, "wget: download timed out\n"),
    "docker exec $C ping -c 1 tasks.web": (1, LOST),
}
ROTATION = "docker exec $C curl web web"


@pytest.fixture(scope="module")
def session() -> Transcript:
    shell = ["docker -H node2 exec -it $(docker -H node2 ps -q -f name=web) sh", "curl localhost"]
    lines = [*CONNECTED, ROTATION, *shell, "curl tasks.web", "exit", "sim partition node1"]
    return run_script(SETUP + "\n".join([*lines, *PARTITIONED]))


@pytest.mark.parametrize(("line", "expected"), (CONNECTED | PARTITIONED).items())
def test_a_call_has_the_output_and_status_of_the_real_program(session, line, expected):
    [command] = [command for command in session.commands if command.line == line]
    assert re.fullmatch(expected[1], command.output, re.DOTALL), command.output
    assert command.status == expected[0]


def test_the_virtual_ip_rotates_over_the_tasks(session):
    assert sorted(re.findall(r"shop_web\.(\d)", session.output(ROTATION))) == ["1", "2"]


def test_an_interactive_shell_calls_from_its_containers_node(session):
    assert " on node2 " in session.output("curl localhost")
    assert re.fullmatch(HELLO, session.output("curl tasks.web"))


def test_a_session_with_calls_replays(session):
    session.assert_replays()


def test_a_task_that_is_cut_off_does_not_call_through_its_replacement():
    transcript = run_script(
        f"{SWARM}docker network create -d overlay net\n"
        "docker service create --name web --network net --constraint node.hostname==node1 nginx\n"
        "docker service create --name client --network net --constraint node.role==worker "
        "alpine sleep 1d\n"
        "N=$(docker service ps client --format '{{.Node}}')\nsim partition $N\nsleep 60\n"
        "docker -H $N exec $(docker -H $N ps -q -f name=client) curl web\n"
    )
    assert transcript.last.status == 6
    transcript.assert_replays()
