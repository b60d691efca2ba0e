"""Holds the configurations that both the readers and the real programs are tested with.

Each example is the content of a program's configuration directory. It listens on port 80 of
127.0.0.1, and its routes are reachable by the paths `/a` and `/b`.
"""

from typing import NamedTuple

from simswarm.scenario.loading.load import load_scenario
from tests.integration.traffic.deployments import write_scenario

MAIN_FILES = {"nginx": "nginx.conf", "caddy": "Caddyfile", "haproxy": "haproxy.cfg"}
HOSTS = ("api", "blog", "tasks.api", "shop_api", "api.default")
"""The names that resolve for the real programs."""


class Example(NamedTuple):
    program: str
    files: dict[str, str]
    pools: set[tuple[str, ...]]
    is_resolved_once: bool = False


def nginx(server, *pools, http="", files=(), once=True):
    text = f"events {{}}\nhttp {{\n{http}\nserver {{\nlisten 127.0.0.1:80;\n{server}\n}}\n}}\n"
    return Example("nginx", {"nginx.conf": text, **dict(files)}, _split(pools), once)


def caddy(site, *pools, before="", files=()):
    options = "{\nadmin off\ndefault_bind 127.0.0.1\n}\n"
    text = f"{options}{before}\n:80 {{\n{site}\n}}\n"
    return Example("caddy", {"Caddyfile": text, **dict(files)}, _split(pools))


def haproxy(sections, *pools, defaults="", once=True):
    text = (
        "resolvers docker\n nameserver dns 127.0.0.11:53\n"
        f"defaults\n mode http\n timeout connect 5s\n {defaults}\n{sections}\n"
    )
    return Example("haproxy", {"haproxy.cfg": text}, _split(pools), once)


def _split(pools):
    return {tuple(pool.split()) for pool in pools}


RESOLVER = "resolver 127.0.0.11;"
LISTEN = "listen web\n bind 127.0.0.1:80\n"
FRONTEND = "frontend web\n bind 127.0.0.1:80\n use_backend b if { path /b }\n default_backend a\n"

EXAMPLES = {
    "nginx: files only": nginx("location / { return 204; }", once=False),
    "nginx: two sites": nginx(
        "location /a { proxy_pass http://api; } location /b { proxy_pass http://blog:8080/x/; }",
        "api",
        "blog",
    ),
    "nginx: comments and quotes": nginx(
        """# proxy_pass http://blog; it's {
        add_header X-Note "a; proxy_pass http://blog; #"; add_header X-Tag a#b;
        location ~ "^/[ab]{1}" { proxy_pass 'http://API:80' ; }""",
        "api",
    ),
    "nginx: other names of a service": nginx(
        """location /a { proxy_pass http://tasks.api; }
        location /b { if ($arg_x = "") { proxy_pass http://api.default; } }""",
        "tasks.api",
        "api.default",
    ),
    "nginx: an upstream block": nginx(
        "location / { proxy_pass http://blog; }",
        "shop_api",
        http="upstream blog { server shop_api:8080 max_fails=0; server api down; keepalive 2; }",
    ),
    "nginx: a pool": nginx(
        "location / { proxy_pass http://pool; }",
        "api blog",
        http="upstream pool { server api; server blog:8080; }",
    ),
    "nginx: fastcgi": nginx("location / { fastcgi_pass api:9000; }", "api"),
    "nginx: includes": nginx(
        "include routes/*.inc;",
        "api",
        "blog",
        files={
            "routes/a.inc": "location /a { include /etc/nginx/pass.conf; }",
            "routes/b.inc": "location /b { proxy_pass http://blog; }",
            "routes/b.inc.old": "location /b { proxy_pass http://shop_api; }",
            "pass.conf": "proxy_pass http://api;",
            "unused.conf": "proxy_pass http://tasks.api;",
        },
    ),
    "nginx: a resolver alone": nginx(f"{RESOLVER} location / {{ proxy_pass http://api; }}", "api"),
    "nginx: a resolver and a variable": nginx(
        RESOLVER
        + """location /a { set $to api; proxy_pass http://$to:8080; }
        location /b { set $url "http://blog:80"; proxy_pass ${url}$request_uri; }""",
        "api",
        "blog",
        once=False,
    ),
    "nginx: a variable in the path": nginx(
        f"{RESOLVER} location / {{ proxy_pass http://api$request_uri; }}", "api", once=False
    ),
    "nginx: a variable that names an upstream block": nginx(
        f"{RESOLVER} location / {{ set $to pool; proxy_pass http://$to; }}",
        "api",
        http="upstream pool { server api; }",
    ),
    "nginx: an unused upstream block": nginx(
        f"{RESOLVER} location / {{ set $to api; proxy_pass http://$to; }}",
        "api",
        http="upstream old { server blog; }",
        once=False,
    ),
    "caddy: files only": caddy("respond 204"),
    "caddy: two sites": caddy(
        "reverse_proxy /a* api:80\n@b path /b\nreverse_proxy @b http://blog:8080", "api", "blog"
    ),
    "caddy: handle blocks": caddy(
        "handle_path /a* {\nreverse_proxy tasks.api\n}\nhandle {\nreverse_proxy * shop_api:80\n}",
        "tasks.api",
        "shop_api",
    ),
    "caddy: a pool": caddy(
        "reverse_proxy api:80 {\ntransport http {\nkeepalive off\n}\nto blog:80\n"
        "lb_policy round_robin\n}",
        "api blog",
    ),
    "caddy: comments and quotes": caddy(
        '# reverse_proxy blog:80\nheader X-Tag "a # {"\nreverse_proxy \\\n "api:80" # blog:80',
        "api",
    ),
    "caddy: a comment that ends in a backslash": caddy("# C:\\\nreverse_proxy api:80", "api"),
    "caddy: a text of several lines": caddy(
        'respond /c "\nreverse_proxy blog\n"\nrespond /d `\n" {\n`\nreverse_proxy `api:80`', "api"
    ),
    "caddy: a network before the address": caddy("reverse_proxy tcp/api:80", "api"),
    "caddy: fastcgi": caddy("rewrite * /index.php\nphp_fastcgi api:9000", "api"),
    "caddy: snippets and imports": caddy(
        "import to.api\nimport routes",
        "api",
        "blog",
        before="import snippets/*",
        files={
            "snippets/api": "(to.api) {\nreverse_proxy /a api:80\n}\n",
            "routes": "reverse_proxy /b blog:80\n",
            "unused.caddy": "reverse_proxy shop_api:80\n",
        },
    ),
    "haproxy: two sites": haproxy(
        f"{FRONTEND}backend a\n server one api:80\nbackend b\n server one ipv4@blog:8080",
        "api",
        "blog",
    ),
    "haproxy: a pool": haproxy(
        f"{LISTEN} balance roundrobin\n server one api:80\n server two blog:80\n"
        " server old shop_api:80 disabled",
        "api blog",
    ),
    "haproxy: comments and quotes": haproxy(
        f'{LISTEN} # server old blog:80\n\tserver\tone "api:80" # disabled', "api"
    ),
    "haproxy: a template": haproxy(
        f"{LISTEN} server-template api- 2 tasks.api:80 resolvers docker init-addr libc,none",
        "tasks.api",
        once=False,
    ),
    "haproxy: resolvers without init-addr": haproxy(
        f"{LISTEN} server one api:80 resolvers docker", "api", once=False
    ),
    "haproxy: an init-addr that replaces the default": haproxy(
        f"{LISTEN} server one api:80 init-addr last,libc",
        "api",
        defaults="default-server resolvers docker init-addr none",
        once=False,
    ),
    # With 0.0.0.0, HAProxy would forward requests to itself until the name resolves, and may hang.
    "haproxy: an address in init-addr": haproxy(
        f"{LISTEN} default-server init-addr libc,127.0.2.1\n server one api:80 resolvers docker",
        "api",
        once=False,
    ),
    "haproxy: resolvers in the defaults": haproxy(
        f"{LISTEN} server one api:80",
        "api",
        defaults="default-server resolvers docker init-addr none",
        once=False,
    ),
    "haproxy: defaults that later ones replace": haproxy(
        f"defaults\n mode http\n{LISTEN} server one api:80",
        "api",
        defaults="default-server resolvers docker init-addr none",
    ),
    "haproxy: init-addr without resolvers": haproxy(
        f"{LISTEN} server one api:80 init-addr last,libc", "api"
    ),
    "haproxy: resolvers for only one server": haproxy(
        f"{LISTEN} balance roundrobin\n server one api:80\n"
        " server two blog:80 resolvers docker init-addr libc,none",
        "api blog",
    ),
}


def write_files(folder, files):
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())


def write_proxy(folder, program, files, volumes=None, **keys):
    """Write a scenario whose service `edge` mounts the files; by default, as its directory."""
    write_files(folder / "conf", files)
    volumes = [f"./conf:/etc/{program}"] if volumes is None else volumes
    edge = {"image": f"{program}:2", "ports": ["80:80"], "volumes": volumes}
    return write_scenario(folder, {"edge": edge, "api": {"image": "app:1"}}, **keys)


def read_proxy(folder, program, files, volumes=None):
    (stack,) = load_scenario(write_proxy(folder, program, files, volumes)).stack
    return stack.proxy_configs["edge"]


def list_pools(config):
    return {upstream.hosts for upstream in config.upstreams}
