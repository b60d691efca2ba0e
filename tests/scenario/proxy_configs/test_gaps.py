"""Every command names a proxy's file that wasn't read or understood, and the reason."""

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.secrets_configs import MAX_BYTES
from tests.audits.audited import run_only
from tests.scenario.proxy_configs.examples import read_proxy, write_proxy

MAIN = "/etc/nginx/nginx.conf"
ROUTE = "server { include snippets/sso.conf; location / { proxy_pass http://api; } }"
SNIPPET = "/etc/nginx/snippets/sso.conf"
ONLY_MAIN = f"./conf/nginx.conf:{MAIN}"


@pytest.mark.parametrize(
    ("program", "files", "volumes", "gap"),
    [
        ("nginx", {}, [f"/srv/a.conf:{MAIN}"], (MAIN, "outside")),
        ("nginx", {}, [f"./absent.conf:{MAIN}"], (MAIN, "unreadable")),
        ("nginx", {"nginx.conf": bytes(100)}, None, (MAIN, "unreadable")),
        ("nginx", {"nginx.conf": "#" * (MAX_BYTES + 1)}, None, (MAIN, "limit")),
        ("nginx", {"nginx.conf": "location / { proxy_pass http://api }"}, None, (MAIN, "syntax")),
        ("nginx", {"nginx.conf": "access_by_lua_file a.lua;"}, None, (MAIN, "script")),
        ("nginx", {"nginx.conf": "include /srv/private.conf;"}, None, (MAIN, "include")),
        ("nginx", {"nginx.conf": ROUTE}, None, (SNIPPET, "unreadable")),
        ("nginx", {"nginx.conf": ROUTE}, [ONLY_MAIN], (SNIPPET, "outside")),
        (
            "nginx",
            {"nginx.conf": ROUTE},
            [ONLY_MAIN, "/srv/snippets:/etc/nginx/snippets"],
            (SNIPPET, "outside"),
        ),
        (
            "nginx",
            {"nginx.conf": ROUTE, "snippets/sso.conf": "proxy_pass http://10.0.0.5;"},
            None,
            (SNIPPET, "address"),
        ),
        (
            "caddy",
            {"Caddyfile": "import sites/a.caddy"},
            None,
            ("/etc/caddy/sites/a.caddy", "unreadable"),
        ),
        ("caddy", {"Caddyfile": '{"apps": {}}'}, None, ("/etc/caddy/Caddyfile", "program")),
        ("haproxy", {"haproxy.cfg": "text"}, None, ("/etc/haproxy/haproxy.cfg", "syntax")),
        ("envoy", {"envoy.yaml": ""}, None, ("/etc/envoy", "program")),
    ],
    ids=lambda value: value[1] if isinstance(value, tuple) else "",
)
def test_a_gap_has_its_path_and_its_reason(tmp_path, program, files, volumes, gap):
    config = read_proxy(tmp_path, program, files, volumes)
    assert [(found.path, found.reason) for found in config.gaps] == [gap]
    assert not config.is_complete


TRAFFIC = {"traffic": [{"to": "api", "rate": "1/s"}], "until": "2s"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "check stack.yml",
        "check scenario.yaml",
        "init stack.yml --force",
        "run scenario.yaml --seed 1",
        "run scenario.yaml --seed 1 -v --set applications.edge.calls=[api]",
        "audit stack.yml --nodes 1 -j 1",
    ],
)
@run_only()
def test_a_command_names_the_file_and_the_reason(tmp_path, monkeypatch, capsys, command):
    monkeypatch.chdir(tmp_path)
    write_proxy(tmp_path, "nginx", {"nginx.conf": ROUTE}, **TRAFFIC)
    run(command.split())
    output = " ".join("".join(capsys.readouterr()).split())
    assert f"{SNIPPET} wasn't read, because it is missing" in output


def test_a_lock_keeps_the_gaps_and_one_of_0_5_0_has_none(tmp_path):
    scenario = load_scenario(write_proxy(tmp_path, "nginx", {"nginx.conf": ROUTE}, **TRAFFIC))
    (stack,) = scenario.stack
    assert load_locked(format_locked_scenario(scenario)) == scenario
    del stack.content["x-simswarm"]["upstreams"]["edge"]["gaps"]
    older = load_locked(format_locked_scenario(scenario))
    config = older.stack[0].proxy_configs["edge"]
    assert (config.is_complete, config.gaps) == (False, ())
    assert simswarm.run(older).verdict == "pass"
