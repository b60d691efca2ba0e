"""A bundle keeps only the service names of a proxy's files, and the audit stays in the project."""

import shutil
import zipfile
from pathlib import Path

import pytest

import simswarm
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.cli.app import run
from simswarm.files import userfiles
from simswarm.scenario.loading.load import load_locked, load_locked_with_overrides, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.text import files as text_files
from tests.integration.traffic.deployments import format_config, write_stack
from tests.scenario.proxy_configs.examples import MAIN_FILES, list_pools, write_files, write_proxy

PRIVATE_PARTS = {
    "nginx": """# hunter2
        proxy_set_header Authorization "Bearer hunter2"; set $key hunter2;
        proxy_pass http://hunter2:hunter2@api/hunter2?key=$key;
        proxy_pass http://hunter2:a/b@vault.example.com; proxy_pass https://hunter2.example.com;
        proxy_pass http://hunter2.corp.internal; proxy_pass http://192.0.2.77;
        include /srv/hunter2.conf;""",
    "caddy": """hunter2.example.com {
        basicauth {
            proxy hunter2
        }
        reverse_proxy /b hunter2.example.com 192.0.2.77
        reverse_proxy /c api:80 { header_up Authorization hunter2 }
        }""",
    "haproxy": """userlist hunter2
        user server insecure-password hunter2
        backend hunter2
        stats auth admin:hunter2
        server hunter2 hunter2.example.com:443 cookie hunter2
        server two 192.0.2.77:80""",
}
SITE_GOES_DOWN = {
    "traffic": [{"to": "edge", "rate": "1/s"}],
    "events": [{"at": "3s", "scale": {"api": 0}}],
    "expect": [{"availability": {"service": "edge", "failed_requests": 0}}],
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "project/.git").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "project")


def write_private_proxy(program):
    text = f"{format_config(program, ['api'])}{PRIVATE_PARTS[program]}\n"
    return write_proxy(Path(), program, {MAIN_FILES[program]: text}, **SITE_GOES_DOWN)


@pytest.mark.parametrize("program", MAIN_FILES)
def test_a_lock_keeps_only_service_names(program):
    scenario = load_scenario(write_private_proxy(program))
    lock = format_locked_scenario(scenario)
    assert "hunter2" not in lock
    assert "192.0.2.77" not in lock
    assert list_pools(scenario.stack[0].proxy_configs["edge"]) == {("api",)}
    assert load_locked(lock) == scenario


@pytest.mark.slow
def test_a_bundle_replays_without_the_files(capsys):
    result = simswarm.run(write_private_proxy("nginx"), seed=1)
    assert result.verdict == "fail"
    result.save("run.swrun")
    shutil.rmtree("conf")
    assert run(["replay", "run.swrun"]) == 1
    assert "api has no reachable task" in capsys.readouterr().out
    assert run(["run", "run.swrun"]) == 1
    with zipfile.ZipFile("run.swrun") as bundle:
        assert b"hunter2" not in bundle.read("scenario.lock.yaml")


LOCK_OF_0_4_0 = """
simswarm: 1
name: old
stack:
  version: "3.9"
  services:
    edge:
      image: "nginx:1.27"
      volumes: ["./edge.conf:/etc/nginx/conf.d/edge.conf"]
      configs: [{source: blog, target: /etc/nginx/conf.d/blog.conf}]
    api: {image: "app:1"}
    blog: {image: "app:1"}
  configs: {blog: {file: ./blog.conf}}
  x-simswarm:
    files:
      config:
        ./blog.conf:
          base64: c2VydmVyIHsgbG9jYXRpb24gLyB7IHByb3h5X3Bhc3MgaHR0cDovL2Jsb2c7IH0gfQo=
"""


def test_an_older_lock_gains_no_routes_from_the_current_directory():
    write_files(Path(), dict.fromkeys(["edge.conf", "blog.conf"], format_config("nginx", ["api"])))
    scenario = load_locked(LOCK_OF_0_4_0)
    swept = load_locked_with_overrides(format_locked_scenario(scenario), {"seed": 2}, Path())
    for (stack,) in (scenario.stack, swept.stack):
        config = stack.proxy_configs["edge"]
        assert (config.upstreams, config.is_complete) == ((), False)


OUTSIDE_PATHS = {
    "a file": ["../outside/a.conf:/etc/nginx/nginx.conf"],
    "a directory": ["../outside:/etc/nginx/conf.d"],
    "a link to a file": ["./links/a.conf:/etc/nginx/nginx.conf"],
    "a link to a directory": ["./links/directory:/etc/nginx/conf.d"],
    "a link in a directory": ["./links:/etc/nginx/conf.d"],
    "an included link": ["./main.conf:/etc/nginx/nginx.conf", "./links:/etc/nginx/routes"],
    "an include that climbs": ["./climbs:/etc/nginx"],
}


@pytest.mark.parametrize("name", OUTSIDE_PATHS)
def test_the_audit_reads_nothing_outside_the_checkout(name, monkeypatch):
    private = "proxy_pass http://hunter2;"
    files = {
        "../outside/a.conf": private,
        "main.conf": "include routes/directory/*.conf;",
        "climbs/nginx.conf": "include ../../outside/a.conf;",
    }
    write_files(Path(), files)
    Path("links").mkdir()
    Path("links/a.conf").symlink_to("../../outside/a.conf")
    Path("links/directory").symlink_to("../../outside")
    stack = write_stack(Path(), {"edge": {"image": "nginx:1.27", "volumes": OUTSIDE_PATHS[name]}})
    opened = []

    def open_file(path):
        opened.append(path.resolve().name)
        return userfiles.open_file(path)

    monkeypatch.setattr(text_files, "open_file", open_file)
    config = read_audit_input([stack], InputOptions()).scenario.stack[0].proxy_configs["edge"]
    assert "stack.yml" in opened
    assert "a.conf" not in opened
    assert (config.upstreams, config.is_complete) == ((), False)
