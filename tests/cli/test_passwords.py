"""No command prints or stores a password, its Base64, or a fingerprint that confirms a guess."""

from __future__ import annotations

import base64
import gzip
import io
import json
import re
import shlex
import signal
import subprocess
import sys
import time
import zipfile
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.interpreter import python_command
from simswarm.swarm.model.secrets_configs import fingerprint
from tests.cli.commands import ALL_COMMANDS
from tests.live.conftest import engine, machine
from tests.unpacking import unpack

__all__ = ["engine", "machine"]

PLACES = (
    "written url flag label config secret envfile scenario dotenv event command "
    "option optionfile setting fork typed"
)
PASSWORDS = {place: f"tulip{place}41" for place in PLACES.split()}
CONFIG = "password = {config}\n".format(**PASSWORDS)
STACK = """\
services:
  web:
    image: simswarm-test/absent:1
    command: [sh, -c, 'serve --token "%(flag)s"']
    env_file: web.env
    environment:
      EMAIL_HOST_PW: %(written)s
      STORE: postgres://me:%(url)s@store.example/shop
      A: ${A_PASSWORD}
      B: ${B_PASSWORD}
      C: ${C_PASSWORD:-}
      D: ${D_PASSWORD:-}
    secrets: [db]
    configs: [app]
    deploy:
      labels: ["traefik.http.middlewares.a.basicauth.users=me:%(label)s"]
secrets: {db: {file: db.txt}}
configs: {app: {file: app.conf}}
"""
SCENARIO = """\
simswarm: 1
stack: stack.yml
env: {A_PASSWORD: %(scenario)s}
env_file: project.env
cluster: {managers: 1, workers: 0, raft: {tick: 100ms}}
until: 4s
events:
  - {at: 2s, update: {service: web, env: {E_PASSWORD: %(event)s}}}
  - {at: 3s, docker: service update -d --env-add F_PASSWORD=%(command)s web}
expect:
  - {name: impossible, at_end: services.web.running == 9}
"""
FILES = {
    "stack.yml": STACK % PASSWORDS,
    "s.yaml": SCENARIO % PASSWORDS,
    "app.conf": CONFIG,
    "db.txt": PASSWORDS["secret"],
    "web.env": "MAIL={envfile}\n".format(**PASSWORDS),
    "project.env": "B_PASSWORD={dotenv}\n".format(**PASSWORDS),
    "option.env": "D_PASSWORD={optionfile}\n".format(**PASSWORDS),
}
TYPED = "docker service update -d --env-add G_PASSWORD={typed} web".format(**PASSWORDS)
ENV = "--env C_PASSWORD={option} --env-file option.env".format(**PASSWORDS)
SET = "--set events.0.update.env.H_PASSWORD={setting}".format(**PASSWORDS)
FORK = "--fork-at 1s --with 'update: {{service: web, env: {{I_PASSWORD: {fork}}}}}'".format(
    **PASSWORDS
)
RUN = f"run s.yaml {ENV} {SET} {FORK}"
LIVE = "--engine none --dir state"
"""The directory of a live swarm has its Raft log, which is as private as the input files."""

LINES = {
    "init": [f"init stack.yml --out new.yaml {ENV}"],
    "check": [f"check s.yaml {ENV}"],
    "run": [
        f"{RUN} --trace trace.ndjson -v",
        *(f"{RUN} --format {format}" for format in ("json", "junit", "github")),
        f"run last {ENV}",
    ],
    "replay": [RUN, "replay last --verify -v"],
    "view": [RUN, "view last --out saved.html", f"view s.yaml {SET} --out new.html"],
    "explain": [RUN, "explain last task web.1"],
    "trace": [RUN, "trace last"],
    "diff": ["run s.yaml", RUN, "diff --last"],
    "hunt": [f"hunt s.yaml {ENV} {SET} --set expect=[] --seeds 1 -j 1"],
    "shrink": [RUN, "shrink last --out small.yaml"],
    "sweep": [f"sweep s.yaml {ENV} {SET} --seeds 1..2 -j 1 --grid cluster.workers=0,1"],
    "plot": [RUN, "plot last --out figure"],
    "play": ["play s.yaml --terminal"],
    "serve": [f"serve s.yaml {ENV} {SET} --socket api.sock --record saved.yaml"],
    "audit": [f"audit s.yaml {ENV} -j 1 --save audit.html --fix fixed.yml -v"],
    "live check": [f"live check s.yaml {ENV} {SET} --engine none"],
    "live run": [f"live run s.yaml {ENV} {SET} {LIVE} -v", "view last --out live.html"],
    "live watch": [
        f"live run s.yaml {ENV} {SET} {LIVE} --keep",
        "live watch --dir state --for 1s --format ndjson",
        "live down --dir state",
    ],
    "validate": [
        f"validate s.yaml {ENV} {SET} --columns live --seeds 1..20 -j 1 --calibrate measured.yaml"
    ],
}
WITHOUT_SECRETS = {"demo", "doctor", "lab", "lab hunt", "lab grade"}
WITHOUT_SECRETS |= {"live", "live up", "live env", "live down"}
"""The commands that read no scenario, stack or run of the user."""


def find_leaks(data: bytes) -> set[str]:
    """Return the places whose password is in some data, in any form."""
    content = b"\n".join(unpack(data))
    secrets = {place: text.encode() for place, text in (PASSWORDS | {"file": CONFIG}).items()}
    return {
        place
        for place, secret in secrets.items()
        if secret in content
        or base64.b64encode(secret).rstrip(b"=") in content
        or re.search(rb"(?<![0-9a-f.])%b" % fingerprint(secret).encode(), content)
    }


def call(words: list[str]) -> int:
    """Run a command. A session gets its own process, and ends after it has saved itself."""
    program = python_command("-m", "simswarm", *words)
    if words[0] == "play":
        subprocess.run(program, input=f"{TYPED}\nsim save saved.yaml\n", text=True, check=True)
    elif words[0] == "serve":
        with subprocess.Popen(program) as server:
            while server.poll() is None and not Path("api.sock").exists():
                time.sleep(0.1)
            time.sleep(1)
            server.send_signal(signal.SIGINT)
    else:
        return run(words)
    assert Path("saved.yaml").exists()
    return 0


def test_every_command_is_searched_or_reads_no_secret():
    assert {*LINES, *WITHOUT_SECRETS} == set(ALL_COMMANDS)


def test_the_search_looks_inside_archives_and_pages():
    hidden = json.dumps([PASSWORDS["url"], f"hidden-{fingerprint(b'tulipflag41')}"]).encode()
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as bundle:
        bundle.writestr("page", b"<p>%b</p>" % base64.b64encode(gzip.compress(hidden)))
    assert find_leaks(archive.getvalue()) == {"url", "flag"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [pytest.param(name, marks=[pytest.mark.live] if name == "validate" else []) for name in LINES],
)
def test_no_output_has_a_password(command, tmp_path, monkeypatch, capfd, request):
    if command.startswith(("live", "validate", "serve")) and sys.platform != "linux":
        pytest.skip("the command needs Linux")
    if command == "validate":
        request.getfixturevalue("machine")
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text)
    codes = [call(shlex.split(line)) for line in LINES[command]]
    printed = "".join(capfd.readouterr()).replace(TYPED, "", 1)  # The playground echoes its input.
    assert set(codes) <= {0, 1, 3}, printed
    written = (path for path in Path().rglob("*") if path.is_file() and str(path) not in FILES)
    outputs = {"printed": printed.encode(), **{str(path): path.read_bytes() for path in written}}
    leaks = {name: places for name, data in outputs.items() if (places := find_leaks(data))}
    assert leaks == {}
