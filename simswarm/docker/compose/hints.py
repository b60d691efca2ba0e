"""Provides hints for Docker's stack file errors, which do not explain how to fix the problem.

Some errors have a specific remedy. For the others, the hint shows a valid value for the key.
"""

from __future__ import annotations

import re

from simswarm.docker.compose.model import Path

_MISPLACED_DEPLOY_KEY = re.compile(
    r"services\.[^. ]+ Additional property (replicas|mode|placement|resources|restart_policy"
    r"|update_config|rollback_config|endpoint_mode) is not allowed"
)
_REMEDIES = {
    "Additional property": "remove the key: docker stack deploy supports fewer keys than Compose",
    "unsupported options": "remove the key: only docker compose supports it",
    "invalid interpolation format": "write ${NAME} for a variable, and $$ for a dollar sign",
    "failed to cast": "give the variable a value of the right type, or a default: ${NAME:-1}",
    "Non-string key": "put mapping keys in quotes",
    "json: unsupported value": "put the value in quotes",
    "no such file or directory": "check the path, which is relative to the first stack file",
    "is a directory": "specify the path of a file, such as file: ./name",
    "data must be larger than 0": "the file can't be empty; put large files in a volume",
    "invalid utf8 bytes": "save the env file as UTF-8",
    "poorly formatted environment": "write each line as NAME=value, without 'export'",
    "invalid env file": "write each line as NAME=value, without 'export'",
    "replicas can only be used": "remove 'replicas': a global service runs one task on each node",
    "name must be": "use a name of up to 63 letters, digits, - and _",
    "invalid name": "use a name of up to 64 letters, digits, -, _ and .",
    " conflict": "remove one of the two conflicting keys",
    "test and disable": "remove one of the two conflicting keys",
    "cannot specify both": "keep only one of these keys",
    "options are incompatible": "remove these options, or change the mount type",
    "invalid tmpfs source": "remove 'source'",
    "duplicate published ports": "publish each port once",
    "duplicate ": "give each entry a different target",
    "dnsrr mode": "publish the port with mode: host, or remove endpoint_mode",
    "cannot be negative": "use a duration of at least 0s",
    "less than 1ms": "use a duration of at least 1ms",
    "maxfailureratio": "expected a value such as max_failure_ratio: 0.2",
    "overflows uint": "use a non-negative number",
    "expanding ": "use a valid template field, such as {{.Node.Hostname}} and {{.Task.Slot}}",
    "plugin ": "network plugins aren't simulated: use driver: overlay",
    "nvalid subnet": "expected a value such as subnet: 10.1.0.0/24",
}
"""Hints by a substring of Docker's message. The first matching entry is used."""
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
"""Examples of valid values, by service key."""
_TOP_LEVEL_EXAMPLES = {
    "services": "{web: {image: 'nginx:1.27'}}",
    "networks": "{front: {driver: overlay}, proxy: {external: true}}",
    "volumes": "{data: {}, old: {external: true}}",
    **dict.fromkeys(("secrets", "configs"), "{first: {file: ./first}, second: {external: true}}"),
}
"""Examples of valid values, by top-level key."""
_DEFAULT_HINT = "correct the value, or remove the key"


def find_error_hint(message: str, path: Path) -> str:
    """Return a hint for Docker's message about a part of a stack file."""
    if misplaced := _MISPLACED_DEPLOY_KEY.fullmatch(message):
        return f"move '{misplaced[1]}' under the service's 'deploy:' key"
    for fragment, remedy in _REMEDIES.items():
        if fragment in message:
            return remedy
    is_in_service = len(path) > 2 and path[0] == "services"
    keys, examples = (
        (reversed(path[2:]), _EXAMPLES) if is_in_service else (path[:1], _TOP_LEVEL_EXAMPLES)
    )
    hints = (
        f"expected a value such as {key}: {examples[key]}"
        for key in map(str, keys)
        if key in examples
    )
    return next(hints, _DEFAULT_HINT)
