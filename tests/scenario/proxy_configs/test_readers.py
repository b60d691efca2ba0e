"""The readers find a proxy's upstreams, or say that there may be more."""

import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.scenario.proxy_configs import caddy, haproxy, nginx
from simswarm.scenario.proxy_configs.includes import ConfigFile
from simswarm.scenario.proxy_configs.pools import Pool, parse_host
from simswarm.scenario.secrets_configs import MAX_BYTES
from tests.integration.traffic.deployments import format_config
from tests.scenario.proxy_configs.examples import (
    EXAMPLES,
    MAIN_FILES,
    list_pools,
    read_proxy,
    write_files,
)
from tests.searches import scale_examples

READERS = {"nginx": nginx, "caddy": caddy, "haproxy": haproxy}
API = "location / { proxy_pass http://api; }\n"
BLOG = "location /blog { proxy_pass http://blog; }\n"
NGINX_FILE = "./conf/nginx.conf:/etc/nginx/nginx.conf"


def read_text(folder, program, text):
    return read_proxy(folder, program, {MAIN_FILES[program]: text})


@pytest.mark.parametrize("name", EXAMPLES)
@pytest.mark.parametrize(
    ("newline", "encoding"), [("\n", "utf-8"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16")]
)
def test_an_example_is_understood_in_any_encoding(tmp_path, name, newline, encoding):
    program, files, pools, is_resolved_once = EXAMPLES[name]
    files = {path: text.replace("\n", newline).encode(encoding) for path, text in files.items()}
    config = read_proxy(tmp_path, program, files)
    assert (config.program, list_pools(config), config.is_complete) == (program, pools, True)
    assert all(upstream.is_resolved_once == is_resolved_once for upstream in config.upstreams)


@pytest.mark.parametrize(
    ("program", "text"),
    [
        ("nginx", "proxy_pass http://unix:/run/app.sock; fastcgi_pass 127.0.0.1:9000;"),
        ("nginx", "proxy_pass https://maps.example.com;"),
        ("nginx", "include mime.types; include /etc/letsencrypt/options-ssl-nginx.conf;"),
        ("nginx", "include /etc/nginx/conf.d/*.conf; include sites-enabled/*;"),
        ("nginx", ""),
        ("caddy", "reverse_proxy :8080 localhost:81 unix//run/app.sock"),
        ("caddy", 'a.example {\nrespond <<TEXT\n  reverse_proxy api "{\n  TEXT 200\n}'),
        ("haproxy", "backend a\n server one /run/app.sock\n server two 127.0.0.1:80"),
    ],
)
def test_an_address_that_is_no_service_is_no_route(tmp_path, program, text):
    config = read_text(tmp_path, program, text)
    assert (config.upstreams, config.is_complete) == ((), True)


@pytest.mark.parametrize(
    ("program", "text"),
    [
        ("nginx", "proxy_pass http://${API_HOST}:80;"),
        ("nginx", "map $host $to { default api; } proxy_pass http://$to;"),
        ("nginx", "set $a $b; set $b $a; proxy_pass http://$a;"),
        ("nginx", "proxy_pass http://10.0.0.5;"),
        ("nginx", "proxy_pass http://host.docker.internal;"),
        ("nginx", "upstream pool { include servers; } proxy_pass http://pool;"),
        ("nginx", "content_by_lua_file app.lua;"),
        ("nginx", "server { proxy_pass http://api;"),
        ("nginx", "include /srv/routes.conf;"),
        ("nginx", "include /srv/ssl-sites/*.conf;"),
        ("nginx", "include /etc/nginx/generated.conf;"),
        ("caddy", "reverse_proxy {$API}"),
        ("caddy", "reverse_proxy {\ndynamic a tasks.api 80\n}"),
        ("caddy", "a.example { reverse_proxy api }"),
        ("caddy", "import /srv/sites/*"),
        ("caddy", "import sites"),
        ("caddy", "a.example {\nfile_server\n"),
        ("caddy", '{"apps":{"http":{"handler":"reverse_proxy","dial":"api:80"}}}'),
        ("haproxy", 'backend a\n server one "${API}:80"'),
        ("haproxy", "not a configuration"),
    ],
)
def test_what_is_not_understood_leaves_the_routes_unknown(tmp_path, program, text):
    config = read_text(tmp_path, program, text)
    assert (config.upstreams, config.is_complete) == ((), False)


def test_caddy_1_is_understood(tmp_path):
    config = read_text(tmp_path, "caddy", ":80 {\nproxy / api:80 {\nupstream blog\n}\n}")
    assert (list_pools(config), config.is_complete) == ({("api", "blog")}, True)


@pytest.mark.parametrize(
    ("files", "volumes"),
    [
        ({"a.conf": API, "b.conf": BLOG, "c.conf.old": "?"}, ["./conf:/etc/nginx/conf.d"]),
        ({"nginx.conf": API, "b.conf": BLOG}, ["./conf:/etc/nginx/conf.d"]),
        ({"a.conf.template": API + BLOG}, ["./conf:/etc/nginx/templates"]),
        ({"a": API, "blog": BLOG}, ["./conf:/etc/nginx/sites-enabled"]),
        ({"nginx.conf": "include */*.conf;", "a/a.conf": API, "blog/a.conf": BLOG}, None),
        ({"nginx.conf": "include *.conf;", "a.conf": f"include nginx.conf; {API}{BLOG}"}, None),
        (
            {"nginx.conf": f"{API} include routes.inc;", "b": BLOG},
            [NGINX_FILE, "./conf/b:/etc/nginx/routes.inc"],
        ),
        (
            {"nginx.conf": API + BLOG, "d/a.conf": "proxy_pass http://unused;"},
            [NGINX_FILE, "./conf/d:/etc/nginx/conf.d"],
        ),
        (
            {"nginx.conf": f"{API} include conf.d/*.conf;", "d/a.conf": BLOG},
            [NGINX_FILE, "./conf/d:/etc/nginx/conf.d"],
        ),
        (
            {"d/a.conf": API, "d/b.conf": "proxy_pass http://hidden;", "b": BLOG},
            ["./conf/b:/etc/nginx/conf.d/b.conf", "./conf/d:/etc/nginx/conf.d"],
        ),
    ],
)
def test_the_files_that_nginx_would_load_are_read(tmp_path, files, volumes):
    config = read_proxy(tmp_path, "nginx", files, volumes)
    assert (list_pools(config), config.is_complete) == ({("api",), ("blog",)}, True)


@pytest.mark.parametrize(
    "volume",
    [
        "./absent:/etc/nginx/conf.d",
        "/srv/b.conf:/etc/nginx/conf.d/b.conf",
        "/srv/b.inc:/etc/nginx/conf.d/b.inc",
    ],
)
def test_a_mount_that_is_not_in_the_project_leaves_further_routes_unknown(tmp_path, volume):
    files = {"nginx.conf": f"{API} include conf.d/*;"}
    config = read_proxy(tmp_path, "nginx", files, [NGINX_FILE, volume])
    assert (list_pools(config), config.is_complete) == ({("api",)}, False)


SPACES = st.text(" \t", min_size=1, max_size=3)
NOISE = st.lists(
    st.sampled_from([*"\"'`\\{};#$ \f\u2028é", "server x x", "reverse_proxy x", "proxy_pass x;"])
).map("".join)


@st.composite
def configurations(draw):
    """Draw a program, hosts, and their configuration with any spacing, quotes and comments."""
    program = draw(st.sampled_from(list(READERS)))
    hosts = draw(st.lists(st.from_regex(r"(tasks\.)?[a-f][a-f0-9_-]{0,4}", fullmatch=True)))
    quotes = st.sampled_from(["", '"', "`" if program == "caddy" else "'"])
    text = ""
    for word in format_config(program, hosts).replace("\n", " \n ").replace(";", " ;").split(" "):
        if word == "\n" or (program == "nginx" and draw(st.booleans())):
            text += f"#{draw(NOISE)}" if draw(st.booleans()) else ""
            text += draw(st.sampled_from(["\n", "\r\n", "\n\n"]))
        quote = draw(quotes) if ":" in word else ""
        text += f"{quote}{word.strip()}{quote}{draw(SPACES)}"
    return program, hosts, text


@pytest.mark.slow
@settings(max_examples=scale_examples(150), deadline=None)
@given(configurations())
def test_layout_and_comments_do_not_matter(configuration):
    program, hosts, text = configuration
    found = READERS[program].find_pools([ConfigFile("main", text)])
    pools = [pool for pool in found if isinstance(pool, Pool)]
    assert {parse_host(address) for pool in pools for address in pool.addresses} == set(hosts)


@pytest.mark.parametrize("program", READERS)
@pytest.mark.parametrize(
    "content",
    [bytes(range(256)), bytes(100), b"#" * (MAX_BYTES + 1)],
    ids=["all bytes", "zeros", "oversize"],
)
def test_a_binary_or_oversize_file_leaves_the_routes_unknown(tmp_path, program, content):
    config = read_text(tmp_path, program, content)
    assert (config.upstreams, config.is_complete) == ((), False)


def repeat(line, count=20_000):
    return "".join(line.replace("N", str(number)) for number in range(count))


LARGE = {
    "variables that grow": lambda: f"set $a {'$a' * 50_000}; proxy_pass $a;",
    "variables in a circle": lambda: "set $a $a;" + repeat("proxy_pass $a:N;"),
    "a large pool, often used": lambda: (
        f"upstream p {{ {repeat('server hN;', 5000)} }} {repeat('proxy_pass p/N;', 5000)}"
    ),
    "many routes": lambda: repeat("proxy_pass hN;"),
    "many includes": lambda: repeat("include d/*N*.conf;"),
    "many large files": lambda: "include large/*;",
}


@pytest.mark.slow
@pytest.mark.parametrize("name", LARGE)
def test_a_huge_configuration_is_given_up_quickly(tmp_path, name):
    write_files(tmp_path / "conf/d", {f"{number}.conf": "" for number in range(500)})
    write_files(tmp_path / "conf/large", dict.fromkeys("abcdefgh", "#" * (MAX_BYTES // 2)))
    start = time.process_time()
    config = read_text(tmp_path, "nginx", LARGE[name]())
    assert not config.is_complete
    assert time.process_time() - start < 30


def test_a_directory_that_contains_itself_is_read_once(tmp_path):
    write_files(tmp_path / "conf", {"a.conf": API})
    for name in "xyz":
        (tmp_path / "conf" / name).symlink_to(".")
    config = read_proxy(tmp_path, "nginx", {}, ["./conf:/etc/nginx/conf.d"])
    assert (list_pools(config), config.is_complete) == ({("api",)}, True)
