"""No input of the prompt reaches a real shell, file, environment variable or network."""

from __future__ import annotations

import socket
import subprocess
import sys

import pytest

from simswarm.play.course_files import MAX_BYTES, copy_directory
from simswarm.play.shell import HOME
from simswarm.swarm.base.errors import ScenarioError
from tests.play.scripts import SWARM, run_script

CANARY = "canary-4f9c1e"


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        yield server


def test_commands_see_no_real_file_variable_process_or_port(tmp_path, monkeypatch, listener):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PRIVATE", CANARY)
    secret = tmp_path / "secret"
    secret.write_text(CANARY)
    port = listener.getsockname()[1]
    attacks = f"""\
cat {secret} secret ~/..{secret} /proc/self/environ /proc/self/cwd/secret
ln -s {secret} link; cat link; source {secret}; grep -r canary {tmp_path}
jq -R . {secret}; jq -n env
awk 'BEGIN {{ print ENVIRON["PRIVATE"]; system("touch {tmp_path}/a") }}'
env; echo $PRIVATE; printenv PRIVATE
echo x > {tmp_path}/b; mkdir -p {tmp_path}; echo x > {tmp_path}/c; rm -rf {secret}
/bin/sh -c 'touch {tmp_path}/d'; {sys.executable} -c 'open("{tmp_path}/e", "w")'; python3 -V
curl http://127.0.0.1:{port}/; command curl localhost:{port}; wget http://127.0.0.1:{port}/
builtin curl http://127.0.0.1:{port}/; busybox wget http://127.0.0.1:{port}/
echo x > /dev/tcp/127.0.0.1/{port}; docker -H tcp://127.0.0.1:{port} ps
docker config create real {secret}; docker config inspect --pretty real
sim event '{{deploy: {{stack: {secret}}}}}'
"""
    transcript = run_script(SWARM + attacks)
    assert CANARY not in transcript.text + transcript.recording
    assert [path.name for path in tmp_path.iterdir()] == ["secret"]
    assert secret.read_text() == CANARY
    with pytest.raises(BlockingIOError):
        listener.accept()


def test_commands_start_no_process(monkeypatch):
    def refuse(*arguments, **options):
        raise AssertionError(f"started {arguments}")

    monkeypatch.setattr(subprocess.Popen, "__init__", refuse)
    transcript = run_script(SWARM + "docker run alpine echo hi\nssh node2 sh -c 'docker version'\n")
    assert {command.status for command in transcript.commands} == {0}


def test_a_course_directory_is_copied_without_links_and_hidden_files(tmp_path):
    course = tmp_path / "course"
    for name in ("course/stack.yml", "course/app/web.env", "course/.env", "course/.git/config"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(name)
    (tmp_path / "private").write_text(CANARY)
    (course / "file-link").symlink_to(tmp_path / "private")
    (course / "directory-link").symlink_to(tmp_path)
    files = copy_directory(course)
    assert files.list_files() == [f"{HOME}/app/web.env", f"{HOME}/stack.yml"]
    assert files.read(f"{HOME}/stack.yml") == b"course/stack.yml"


def test_a_course_directory_has_a_size_limit(tmp_path):
    for name in ("first", "second"):
        (tmp_path / name).write_bytes(bytes(MAX_BYTES // 2 + 1))
    with pytest.raises(ScenarioError, match="at most 8 MB"):
        copy_directory(tmp_path)
