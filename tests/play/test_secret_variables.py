"""Tests that saved sessions contain no secret variable, while commands show the real values."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.play.scripts import run_script
from tests.serve.saved_files import replay_and_decode

pytestmark = pytest.mark.slow

INIT = "docker swarm init\n"
INSPECT = "docker service inspect -f '{{json .Spec.TaskTemplate.ContainerSpec}}'"
FILES = {
    "stack.yml": """\
x-env: &env {API_KEY: anchor-pw}
services:
  app:
    image: alpine
    command: sh -c 'echo stack-pw; sleep 999'
    environment:
      <<: *env
      DB_PASSWORD: stack-pw
      PIN_SECRET: 73914682
      SALT: cost$$ly-pw
      TOKEN: ${UNSET:-default-pw}
      URL: postgres://me:url-pw@${HOST:-db}/shop
""",
    "more.yml": "services: {app: {environment: [JWT_SECRET=more-pw]}}",
    "app.env": "DB_PASSWORD=file-pw\n",
}


def test_typed_lines_and_stack_files_are_saved_without_secrets(tmp_path: Path) -> None:
    deploy = "docker stack deploy -c stack.yml -c more.yml shop\nsleep 20\n"
    transcript = run_script(
        f"{INIT}{deploy}export MY_TOKEN=shell-pw\n"
        "docker service create -d --name a -e PASSWORD='it\"s-pw' --env=KEY=long-pw -eSALT=short-pw"
        " --env-file app.env --health-cmd 'true -plong-pw' nginx nginx --auth $MY_TOKEN\n"
        "docker service update -d --env-add SECRET=added-pw a\n"
        "docker run -d -e PASSWORD=run-pw nginx\n"
        f"{deploy}sim rewind 1s\n{INSPECT} a\n{INSPECT} shop_app\n"
        "docker exec $(docker ps -qf name=shop_app) sh -c 'echo $DB_PASSWORD'\n"
        "docker service logs --raw shop_app\ndocker service ps -q shop_app",
        files=FILES,
    )
    typed, deployed, variable, logs, tasks = (item.output for item in transcript.commands[-5:])
    assert {'PASSWORD=it"s-pw', "KEY=long-pw", "SALT=short-pw"} <= set(json.loads(typed)["Env"])
    assert json.loads(typed)["Args"] == ["nginx", "--auth", "shell-pw"]
    expected = {"SALT=cost$ly-pw", "TOKEN=default-pw", "URL=postgres://me:url-pw@db/shop"}
    assert expected <= set(json.loads(deployed)["Env"])
    assert (variable, logs, len(tasks.split())) == ("stack-pw\n", "stack-pw\n", 1)
    _, saved = replay_and_decode(transcript.recording, tmp_path)
    assert "-pw" not in saved
    assert "73914682" not in saved


def test_a_password_that_is_a_common_word_changes_no_name_image_or_path(tmp_path: Path) -> None:
    transcript = run_script(
        f"{INIT}echo content | docker secret create db -\n"
        "docker service create --name postgres -e POSTGRES_PASSWORD=postgres postgres postgres\n"
        "docker service create --name app --secret db -e PASSWORD=secret -e DB_HOST=postgres "
        "alpine sh -c 'cat /run/secrets/db; sleep 999'\n"
        "docker service logs --raw app"
    )
    assert transcript.last.output == "content\n"
    _, saved = replay_and_decode(transcript.recording, tmp_path)
    assert "--name postgres -e POSTGRES_PASSWORD=hidden-b408fc postgres postgres" in saved
    assert "DB_HOST=postgres" in saved
    assert "PASSWORD=secret" not in saved
    assert "PASSWORD=postgres" not in saved


def test_only_a_changed_password_replaces_tasks_in_a_continued_session(tmp_path: Path) -> None:
    first = run_script(f"{INIT}docker service create --name a -e PASSWORD=abc123 nginx")
    assert "abc123" not in first.recording
    (tmp_path / "saved.yaml").write_text(first.recording)
    update = "docker service update --env-add PASSWORD={} a\ndocker service ps -q a\n"
    second = run_script(
        update.format("abc123") + update.format("abc124"), file=str(tmp_path / "saved.yaml")
    )
    assert [len(command.output.split()) for command in second.commands[1::2]] == [1, 2]
    second.assert_replays()
