"""Prompts, files and polling, through the page's HTTP requests."""

from __future__ import annotations

import re
from base64 import b64encode

import pytest

from simswarm.play.lessons import load_lesson
from simswarm.play.shell import HOME
from simswarm.play.web.console import MAX_QUEUED_LINES
from tests.play.web.served import SWARM, served_page, wait_until

LONG_COMMAND = "sim speed 1; echo started; sleep 3000"


def start_long_command(server, more=""):
    server.call("console/type", console="node1", text=LONG_COMMAND + more)
    wait_until(lambda: "\nstarted\n" in server.read_screen())


def test_a_poll_sends_only_what_is_new(server):
    server.run("echo one")
    first = server.call("poll")
    known = {"cursor": first["cursor"], "run_version": first["run_version"]}
    assert first["run"]["nodes"]
    assert first["consoles"][0]["history"] == ["echo one"]
    server.run("echo two")
    second = server.call("poll", **known)
    assert second["run"] is None
    assert "".join(entry["text"] for entry in second["consoles"][0]["entries"]) == "echo twotwo\n"
    server.run("docker swarm init")
    wait_until(lambda: server.call("poll", **known)["run"])


def test_an_unfinished_command_continues_on_the_next_lines(server):
    server.run("# a comment's quote\ncat <<END")
    assert server.read_console()["label"] == "> "
    assert server.run("\n# text\nEND\nfalse").endswith(
        "node1$ cat <<END\n> \n> # text\n> END\n\n# text\nnode1$ false\n[exit 1]\n"
    )


def test_ctrl_c_abandons_an_unfinished_command(server):
    server.run("echo 'open")
    server.call("console/interrupt", console="node1", text="more")
    assert server.run("echo next").endswith("> more^C\nnode1$ echo next\nnext\n")


def test_lines_wait_for_a_running_command_and_ctrl_c_discards_them(server):
    start_long_command(server, "\necho queued")
    assert server.read_console()["queued"] == ["echo queued"]
    server.call("console/interrupt", console="node1")
    assert server.run("echo next").endswith("started\n^C\n[exit 130]\nnode1$ echo next\nnext\n")


def test_the_queue_is_limited(server):
    start_long_command(server, "\n:" * (MAX_QUEUED_LINES - 1))
    assert server.post("console/type", console="node1", text=":\n:").status == 429


def test_a_button_works_while_the_prompt_is_busy(server):
    start_long_command(server)
    server.call("console/click", console="node1", text="sim crash node2")
    wait_until(lambda: server.call("poll")["run"]["faults"])
    assert "node1$ sim crash node2\n" in server.read_screen()
    assert server.read_console()["is_busy"]


def test_a_rewind_stops_the_running_command_and_discards_the_lines_behind_it(server):
    start_long_command(server, "\necho queued")
    server.call("console/click", console="node1", text="sim rewind --to 0s")
    wait_until(lambda: not server.read_console()["is_busy"])
    assert "[exit 130]" in server.read_screen()
    assert "queued" not in server.read_screen()


@pytest.mark.parametrize("command", ["watch hostname", "docker events"])
def test_a_command_that_follows_output_does_not_drive_a_paused_clock(server, command):
    server.run("docker swarm init")
    paused_at = server.call("poll")["now"]
    server.call("console/type", console="node1", text=command)
    for _ in range(3):
        server.run("hostname", "node2")
    assert server.read_console()["is_busy"]
    assert server.call("poll")["now"] < paused_at + 100


def test_consoles_follow_the_nodes(server):
    server.run("docker swarm init; sleep 2; sim event '{join: {node: node4}}'; sleep 2")
    assert server.run("hostname", "node4").endswith("node4\n")
    server.run("sim rewind --to 1s")
    assert [state["name"] for state in server.call("poll")["consoles"]] == [
        "node1",
        "node2",
        "node3",
    ]


def test_a_reload_does_not_repeat_a_download(server):
    cursor = server.call("poll")["cursor"]
    server.run("sim save a.yaml")
    update = server.call("poll", cursor=cursor)
    assert [effect["name"] for effect in update["effects"]] == ["a.yaml"]
    assert server.call("poll", cursor=update["cursor"])["effects"] == []
    assert server.call("poll")["effects"] == []


def test_the_editor_and_the_shell_share_their_files(server):
    server.call("files/write", path="a/b.txt", content=b64encode("é\n".encode()).decode())
    assert server.run("cat a/b.txt; echo new > c").endswith("é\n")
    assert server.call("files/list") == [f"{HOME}/a/b.txt", f"{HOME}/c"]
    assert server.call("files/read", path="c")["text"] == "new\n"


@pytest.mark.parametrize(
    ("content", "reason"), [(b"\xff", "not UTF-8"), (b"x" * 1_000_001, "exceeds")], ids=["0", "1"]
)
def test_the_editor_refuses_binary_and_large_files(server, content, reason):
    server.call("files/write", path="file", content=b64encode(content).decode())
    assert reason in server.post("files/read", path="file").text


def test_the_server_stops_while_a_command_is_running(server):
    start_long_command(server)
    server.stop()
    with pytest.raises(ConnectionRefusedError):
        server.post("poll")


def test_a_write_that_is_based_on_outdated_content_is_refused(server):
    def write(text, base_hash):
        content = b64encode(text).decode()
        return server.post("files/write", path="a", content=content, base_hash=base_hash).status

    assert write(b"first", "") == 200
    assert write(b"second", "") == 412
    base_hash = server.call("files/read", path="a")["hash"]
    assert write(b"third", base_hash) == 200
    assert write(b"fourth", base_hash) == 412
    assert server.call("files/read", path="a")["text"] == "third"


def test_a_lesson_pauses_the_clock_and_free_play_resumes_it():
    with served_page(speed=10, lessons=[load_lesson("swarm-init")]) as server:
        server.call("lesson", position=0)
        assert server.call("poll")["speed"] == 0
        server.call("lesson", position=None)
        server.run("docker swarm init")  # This would complete the first step.
        assert server.call("poll")["speed"] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("layer", "command", "event"),
    [
        ("raft", "sim crash leader", r"is candidate in term 2|vote for me in term 2"),
        ("tasks", "sim crash node3", "the managers see node3 as down"),
        ("gossip", "true", r"node\d to node\d: ping \(travelling\)"),
        ("trust", "docker service create -d --secret key nginx", "now has key in memory"),
        ("requests", "sim crash node3", "no event for 30 s"),
    ],
)
def test_step_silently_stops_at_what_the_layer_draws(server, layer, command, event):
    managers = SWARM.replace("worker", "manager")
    screen = server.run(f"{managers}\necho x | docker secret create key -\nsim wait\n{command}")
    server.call("clock/step", layer=layer)
    assert re.fullmatch(rf"paused at [\d.]+ s: .*({event}).*", server.call("poll")["pause"])
    server.call("clock/speed", speed=1)
    wait_until(lambda: server.call("poll")["pause"] is None)
    assert server.read_screen() == screen


def wait_for_story(server, words):
    """Return the story once it has these words. On a busy machine, it lags behind the commands."""

    def read_story():
        return [text for _, text, *_ in server.call("poll")["run"]["story"]]

    wait_until(lambda: any(words in text for text in read_story()))
    return read_story()


def test_the_story_names_a_failed_command_once_and_in_full(server):
    server.run("docker swarm init; sim event '{docker: service rm nothing}'; sleep 1")
    (line,) = [text for text in wait_for_story(server, "nothing") if "nothing" in text]
    assert line.startswith("docker service rm nothing failed: ")


def test_the_story_leaves_out_typed_commands_and_names_only_the_cause_of_a_failed_request(server):
    server.run("docker swarm init; docker service create -p 80:80 --name web nginx; sleep 5")
    earlier = wait_for_story(server, "the web task is running")
    assert "web is deployed: 1 task of nginx:latest" in earlier
    server.run("docker service rm nothing; curl node1; curl node1:81")
    story = wait_for_story(server, "node1:81")
    cause = "connection refused (node1 knows no task behind port 81)"
    assert story == [*earlier, f"the request to node1:81 fails: {cause}"]
    assert [text for text in earlier if "docker" in text] == []
