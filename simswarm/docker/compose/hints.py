"""Hints for refusals of stack files whose message, which is Docker's, doesn't say what to do.

Some messages have a remedy of their own. For the others the hint shows a right value of the key.
"""

from __future__ import annotations

from simswarm.docker.compose.model import Path

_REMEDIES = {
    "Additional property": "remove it: docker stack deploy knows fewer keys than docker compose",
    "unsupported options": "remove it: only docker compose knows this key",
    "invalid interpolation format": "write ${NAME} for a variable, and $$ for a dollar sign",
    "failed to cast": "give the variable a value that fits here, or a default: ${NAME:-1}",
    "Non-string key": "write keys in quotes",
    "json: unsupported value": "write it in quotes",
    "no such file or directory": "paths are relative to the first stack file",
    "is a directory": "name a file: file: ./name",
    "data must be larger than 0": "the file can't be empty; put large ones in a volume",
    "poorly formatted environment": "each line is NAME=value, without 'export'",
    "invalid env file": "each line is NAME=value, without 'export'",
    "replicas can only be used": "remove 'replicas': a global service has a task on each node",
    "name must be": "use up to 63 letters, digits, - and _",
    "invalid name": "use up to 64 letters, digits, -, _ and .",
    " conflict": "remove one of the two",
    "test and disable": "remove one of the two",
    "cannot specify both": "keep only one of them",
    "options are incompatible": "remove them, or change the type",
    "invalid tmpfs source": "remove 'source'",
    "duplicate published ports": "publish each port once",
    "duplicate ": "give each one a target of its own",
    "dnsrr mode": "publish the port with mode: host, or remove endpoint_mode",
    "cannot be negative": "use 0s or more",
    "less than 1ms": "use 1ms or more",
    "maxfailureratio": "such as max_failure_ratio: 0.2",
    "overflows uint": "use 0 or more",
    "expanding ": "templates have fields such as {{.Node.Hostname}} and {{.Task.Slot}}",
    "plugin ": "network plugins aren't simulated: say driver: overlay",
    "nvalid subnet": "such as subnet: 10.1.0.0/24",
}
"""Part of a message → hint; the first one that occurs counts."""
_UPDATE = "{parallelism: 2, delay: 10s, failure_action: pause, order: start-first}"
_EXAMPLES = {
    "image": "nginx:1.27",
    **dict.fromkeys(("command", "entrypoint"), "[sh, -c, 'echo a']"),
    **dict.fromkeys(("environment", "labels", "sysctls", "driver_opts", "options"), "{NAME: 'a'}"),
    "env_file": "[./web.env]",
    "depends_on": "[db]",
    "ports": "['8080:80', {target: 53, published: 53, protocol: udp}]",
    "volumes": "['data:/data', {type: bind, source: /etc/app, target: /app}]",
    "networks": "[front], or {front: {aliases: [db]}}",
    **dict.fromkeys(("secrets", "configs"), "[first, {source: second, target: /etc/second}]"),
    "ulimits": "{nproc: 512, nofile: {soft: 1024, hard: 4096}}",
    "healthcheck": "{test: [CMD, 'true'], interval: 10s, retries: 3}",
    "logging": "{driver: json-file, options: {max-size: 10m}}",
    "restart": "on-failure",
    "deploy": "{mode: global}, or {mode: replicated, replicas: 2}",
    "replicas": "2",
    "endpoint_mode": "vip, or dnsrr",
    **dict.fromkeys(("update_config", "rollback_config"), _UPDATE),
    "restart_policy": "{condition: on-failure, delay: 5s}; the other conditions are any and none",
    "resources": "{limits: {cpus: '0.5', memory: 512M}}",
    "cpus": "'0.5'",
    "memory": "512M",
    "placement": "{constraints: [node.role == manager], preferences: [{spread: node.labels.zone}]}",
    "constraints": "[node.role == manager, node.labels.disk != hdd]",
}
"""Key of a service → right values."""
_DECLARED = {
    "services": "{web: {image: 'nginx:1.27'}}",
    "networks": "{front: {driver: overlay}, proxy: {external: true}}",
    "volumes": "{data: {}, old: {external: true}}",
    **dict.fromkeys(("secrets", "configs"), "{first: {file: ./first}, second: {external: true}}"),
}
"""Key at the top of a file → right values."""
_OTHERWISE = "correct the value, or remove the key"


def hint_for(message: str, path: Path) -> str:
    """Return a hint for Docker's message about a part of a stack file."""
    for words, remedy in _REMEDIES.items():
        if words in message:
            return remedy
    is_in_service = len(path) > 2 and path[0] == "services"
    keys, examples = (reversed(path[2:]), _EXAMPLES) if is_in_service else (path[:1], _DECLARED)
    known = (f"such as {key}: {examples[key]}" for key in map(str, keys) if key in examples)
    return next(known, _OTHERWISE)
