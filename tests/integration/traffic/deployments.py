"""Writes and runs small deployments with a proxy and its configuration file."""

import simswarm
from simswarm.scenario.loading.write import format_scenario_data
from tests.integration.traffic.traefik import SOCKET

APP = {"image": "app:1"}
SHOP = APP | {"ports": ["80:80"]}
DB = {"image": "postgres:17"}
HIDDEN = {"image": "acme/nginx:1", "ports": ["80:80"]}
CONFIGS = {
    "nginx": ("nginx:1.27", "/etc/nginx/conf.d/default.conf"),
    "caddy": ("caddy:2", "/etc/caddy/Caddyfile"),
    "haproxy": ("haproxy:3.0", "/usr/local/etc/haproxy/haproxy.cfg"),
}


def format_config(program, hosts):
    sites = list(enumerate(hosts))
    if program == "nginx":
        lines = (f"location /{n} {{ proxy_pass http://{host}:80; }}" for n, host in sites)
        return f"server {{ {' '.join(lines)} }}\n"
    if program == "caddy":
        return "".join(f"s{n}.example {{\n  reverse_proxy {host}:80\n}}\n" for n, host in sites)
    return "".join(f"backend s{n}\n  server one {host}:80\n" for n, host in sites)


def build_proxy(folder, hosts, program="nginx", name="edge"):
    """Write a configuration with one site for each host, and return the service that mounts it."""
    image, target = CONFIGS[program]
    (folder / f"{name}.conf").write_text(format_config(program, hosts))
    return {"image": image, "ports": ["80:80"], "volumes": [f"./{name}.conf:{target}:ro"]}


def write_stack(folder, services, **sections):
    path = folder / "stack.yml"
    path.write_text(format_scenario_data({"version": "3.9", "services": services, **sections}))
    return path


def write_scenario(folder, services, **keys):
    write_stack(folder, services)
    data = {
        "simswarm": 1,
        "stack": "stack.yml",
        "cluster": {"managers": 1, "workers": 1},
        "begin": "converged",
        "until": "15s",
        **keys,
    }
    path = folder / "scenario.yaml"
    path.write_text(format_scenario_data(data))
    return path


def run(folder, services, targets, *, stopped=(), **keys):
    """Send a flow to each target, and expect that none of its requests fails."""
    flows = [target if isinstance(target, dict) else {"to": target} for target in targets]
    defaults = {
        "traffic": [{"name": flow["to"], "rate": "1/s", **flow} for flow in flows],
        "events": [{"at": "3s", "scale": dict.fromkeys(stopped, 0)}] if stopped else [],
        "expect": [{"availability": {"flow": flow["to"], "failed_requests": 0}} for flow in flows],
    }
    return simswarm.run(write_scenario(folder, services, **(defaults | keys)), seed=1)


def list_verdicts(result):
    return [expectation.verdict for expectation in result.expectations]


def calling(host, **keys):
    return APP | {"environment": {"DB_HOST": host}, **keys}


def build_traefik(middleware):
    flags = ["--providers.swarm.exposedByDefault=false", "--providers.file.filename=/sso.yml"]
    labels = {
        "traefik.enable": "true",
        "traefik.http.routers.wiki.rule": "Host(`wiki`)",
        "traefik.http.routers.wiki.middlewares": middleware,
        "traefik.http.middlewares.zip.compress": "true",
        "traefik.http.middlewares.both.chain.middlewares": "zip,sso@file",
        "traefik.http.services.wiki.loadbalancer.server.port": "80",
    }
    edge = {"image": "traefik:v3.7", "command": flags, "ports": ["80:80"], "volumes": SOCKET}
    return {"edge": edge, "wiki": APP | {"deploy": {"labels": labels}}}
