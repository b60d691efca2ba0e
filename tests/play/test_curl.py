"""`curl` sends one simulated request, reports its outcome as curl does, and is recorded."""

from __future__ import annotations

import re

import pytest

from tests.play.scripts import SWARM, Transcript, run_script

WEB = f"{SWARM}docker service create --name web --replicas 3 -p 8080:80 -p 53:53/udp nginx\n"
HELLO = r"Hello from web\.[123] on node[123] \(nginx:latest\)\n"
FAILURES = {
    "curl localhost:9999": (7, "Failed to connect to localhost port 9999: Connection refused"),
    "curl node2:53": (7, "Connection refused"),
    "curl -s node2": (7, "Failed to connect to node2 port 80: Connection refused"),
    "curl https://example.com/": (6, "Could not resolve host: example.com"),
    "curl 10.9.9.9:8080": (6, "Could not resolve host: 10.9.9.9"),
    "curl node1:99999": (3, "bad/illegal format"),
    "curl 'http://[x'": (3, "bad/illegal format"),
    "curl file:///etc/passwd": (1, 'Protocol "file" not supported'),
}
HOSTS = ("localhost", "127.0.0.1", "0.0.0.0", "http://node2", "NODE3", "10.20.0.12")


def get_result(transcript: Transcript, line: str) -> tuple[int, str]:
    command = [command for command in transcript.commands if command.line == line][-1]
    return command.status, command.output


@pytest.fixture(scope="module")
def healthy() -> Transcript:
    lines = [
        "for i in 1 2 3; do curl -s localhost:8080; done",
        *(f"curl {host}:8080/a?b=c" for host in HOSTS),
        *FAILURES,
        "curl -sSfL -H 'Host: x' -o /dev/null -w '%{http_code}\\n' node2:8080",
        "curl -I node2:8080",
        "curl node2:8080 -o page; cat page",
        *("curl", "curl --bogus node1", "curl -m soon node1", "curl --help"),
    ]
    return run_script(WEB + "\n".join(lines))


def test_consecutive_requests_rotate_over_the_replicas(healthy):
    tasks = re.findall(r"Hello from (\S+) on", healthy.output("for"))
    assert sorted(tasks) == ["web.1", "web.2", "web.3"]


@pytest.mark.parametrize("host", HOSTS)
def test_a_node_is_reached_by_any_of_its_names(healthy, host):
    status, output = get_result(healthy, f"curl {host}:8080/a?b=c")
    assert status == 0
    assert re.fullmatch(HELLO, output)


@pytest.mark.parametrize("line", FAILURES)
def test_a_failure_has_the_status_and_message_of_curl(healthy, line):
    status, output = get_result(healthy, line)
    assert status == FAILURES[line][0]
    assert output.startswith(f"curl: ({status}) ")
    assert FAILURES[line][1] in output


def test_options_select_what_is_printed_and_where(healthy):
    assert healthy.output("curl -sSfL") == "200\n"
    assert healthy.output("curl -I").startswith("HTTP/1.1 200 OK\n")
    assert "Hello" not in healthy.output("curl -I")
    assert re.fullmatch(HELLO, healthy.output("curl node2:8080 -o"))
    assert healthy.output("curl --help").startswith("Usage: curl")


@pytest.mark.parametrize("line", ["curl", "curl --bogus node1", "curl -m soon node1"])
def test_a_usage_error_has_status_2(healthy, line):
    assert get_result(healthy, line)[0] == 2


def test_a_session_with_requests_replays(healthy):
    healthy.assert_replays()


def test_a_request_to_a_crashed_or_unreachable_node_times_out():
    transcript = run_script(
        f"{SWARM}docker service create --name web -p 80:80 "
        "--constraint node.hostname==node2 httpd\n"
        "sim partition node1\ncurl -m 2 node2\nssh node3 curl node2\nsim heal\n"
        "sim crash node1\ncurl localhost\ncurl node3\n"
    )
    assert get_result(transcript, "curl -m 2 node2") == (
        28,
        "curl: (28) Connection timed out after 2000 milliseconds\n",
    )
    assert transcript.output("ssh node3 curl") == "Hello from web.1 on node2 (httpd:latest)\n"
    assert get_result(transcript, "curl localhost")[0] == 28
    assert transcript.output("curl node3") == "Hello from web.1 on node2 (httpd:latest)\n"
    transcript.assert_replays()


def test_a_global_task_has_the_name_that_service_ps_shows_and_a_host_port_is_local():
    transcript = run_script(
        f"{SWARM}docker service create --name web --mode global --constraint node.role==manager "
        "-p mode=host,published=80,target=80 nginx\n"
        "docker service ps web --format '{{.Name}}'\ncurl node1\ncurl node2\n"
    )
    name = transcript.output("docker service ps").strip()
    assert transcript.output("curl node1") == f"Hello from {name} on node1 (nginx:latest)\n"
    assert transcript.last.status == 7


def test_a_machine_outside_a_swarm_refuses_connections():
    assert run_script("curl localhost\n").last.status == 7
