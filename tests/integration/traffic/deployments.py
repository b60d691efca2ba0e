"""Writes small deployments with a proxy and its configuration file."""

from simswarm.scenario.loading.write import format_scenario_data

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
