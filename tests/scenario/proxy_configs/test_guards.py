"""A site needs the service of `auth_request` or `forward_auth` only within that one's scope."""

import pytest

from tests.scenario.proxy_configs.examples import HOSTS, RESOLVER, caddy, nginx, read_proxy
from tests.scenario.proxy_configs.real_proxy import find_obstacle, observe

AUTH = "location = /auth { internal; proxy_pass http://login:9000/verify; }"
FORWARD = "forward_auth login:9000 {\nuri /verify\n}"
API = "proxy_pass http://api;"
BLOG = "location /b { proxy_pass http://blog; }"
ONLY_API = {"api": ("login",), "blog": ()}
BOTH = {"api": ("login",), "blog": ("login",)}

GUARDED = {
    "nginx: a location": (
        nginx(f"{AUTH} location /a {{ {API} auth_request /auth; }} {BLOG}"),
        ONLY_API,
    ),
    "nginx: a server": (nginx(f"auth_request /auth; {AUTH} location /a {{ {API} }} {BLOG}"), BOTH),
    "nginx: http, and off": (
        nginx(
            f"{AUTH} location /a {{ {API} }}"
            "location /b { auth_request off; proxy_pass http://blog; }",
            http="auth_request /auth;",
        ),
        ONLY_API,
    ),
    "nginx: another server": (
        nginx(
            f"{AUTH} location /a {{ {API} auth_request /auth; }} {BLOG}",
            http="server { listen 127.0.0.1:81; auth_request /x; location /x { return 204; } }",
        ),
        ONLY_API,
    ),
    "nginx: a prefix, and an upstream block": (
        nginx(
            "location /sso/ { internal; proxy_pass http://sso; }"
            f"location /a {{ auth_request /sso/check; {API} }} {BLOG}",
            http="upstream sso { server login:9000; }",
        ),
        ONLY_API,
    ),
    "nginx: a named location": (
        nginx(
            f"{AUTH} location /a {{ auth_request /auth; try_files /none @app; }}"
            f"location @app {{ {API} }} {BLOG}"
        ),
        ONLY_API,
    ),
    "nginx: includes that share a variable": (
        nginx(
            f"{RESOLVER} location = /auth {{ internal; set $sso login; proxy_pass http://$sso; }}"
            "location /a { include ask.conf; set $to api; include pass.conf; }"
            "location /b { set $to blog; include pass.conf; }",
            files={"ask.conf": "auth_request /auth;", "pass.conf": "proxy_pass http://$to;"},
        ),
        ONLY_API,
    ),
    "caddy: a site": (
        caddy(f"handle /a {{\nreverse_proxy api:80\n}}\nreverse_proxy /b blog:80\n{FORWARD}"),
        BOTH,
    ),
    "caddy: a handle block": (
        caddy(f"handle /a {{\n{FORWARD}\nreverse_proxy api:80\n}}\nreverse_proxy blog:80"),
        ONLY_API,
    ),
    "caddy: a handle block that doesn't respond": (
        caddy(f"handle {{\n{FORWARD}\n}}\nreverse_proxy /a api:80\nreverse_proxy /b blog:80"),
        BOTH,
    ),
    "caddy: a snippet from a file": (
        caddy(
            "handle /a {\nroute {\nimport sso\n}\nreverse_proxy api:80\n}\n"
            "handle {\nreverse_proxy blog:80\n}",
            before="import snippets",
            files={"snippets": f"(sso) {{\n{FORWARD}\n}}\n"},
        ),
        ONLY_API,
    ),
    "caddy: another site": (
        caddy(
            "reverse_proxy /a api:80\nreverse_proxy /b blog:80",
            before=f":81 {{\n{FORWARD}\nrespond 204\n}}",
        ),
        {"api": (), "blog": ()},
    ),
}


def map_guards(config):
    return {site.hosts[0]: site.guards for site in config.upstreams if not site.is_guard}


@pytest.mark.parametrize("name", GUARDED)
def test_a_guard_is_no_site_and_belongs_to_the_sites_in_its_scope(tmp_path, name):
    example, guards = GUARDED[name]
    config = read_proxy(tmp_path, example.program, example.files)
    assert (map_guards(config), config.is_complete) == (guards, True)


@pytest.mark.slow
@pytest.mark.parametrize("name", GUARDED)
def test_the_real_proxy_asks_exactly_the_guards_that_were_read(tmp_path, name):
    example, _ = GUARDED[name]
    if obstacle := find_obstacle(example.program):
        pytest.skip(obstacle)
    guards = map_guards(read_proxy(tmp_path, example.program, example.files))
    seen = observe(tmp_path, example.program, (*HOSTS, "login"))
    expected = {"/a": ["api", *guards["api"]], "/b": ["blog", *guards["blog"]]}
    assert seen["reached"] == expected, seen["log"]


def test_a_guard_that_clients_can_reach_is_a_site_too(tmp_path):
    example = nginx(f"{AUTH.replace('internal;', '')} location /a {{ auth_request /auth; {API} }}")
    config = read_proxy(tmp_path, "nginx", example.files)
    assert map_guards(config) == {"login": (), "api": ("login",)}


@pytest.mark.parametrize(
    "server",
    [
        "auth_request /auth;",
        "auth_request /auth; location / { return 204; } location ~ ^/au { return 401; }",
    ],
)
def test_a_guard_whose_location_is_not_found_leaves_the_routes_unknown(tmp_path, server):
    assert not read_proxy(tmp_path, "nginx", nginx(server).files).is_complete


def test_a_lock_keeps_no_outside_guard(tmp_path):
    example = caddy("forward_auth https://sso.example.com\nreverse_proxy api:80")
    config = read_proxy(tmp_path, "caddy", example.files)
    assert ([site.hosts for site in config.upstreams], config.is_complete) == ([("api",)], True)
    assert "example" not in config.model_dump_json()


def test_a_site_remains_if_a_deploy_adds_its_guard(tmp_path):
    before = read_proxy(tmp_path, "caddy", caddy("reverse_proxy api:80").files)
    after = read_proxy(tmp_path, "caddy", caddy(f"{FORWARD}\nreverse_proxy api:80").files)
    assert map_guards(before.combine_with(after)) == {"api": ("login",)}
