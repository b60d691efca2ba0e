"""Generates command lines with every flag of `service create` and `service update`.

The swarm has the networks n1 and n2, the secret s1 and the config c1.
"""

from __future__ import annotations

import shlex
from random import Random

from tests.docker.client.real_client import RealFlag, commands

_ALWAYS = {
    "create": ("--detach", "--no-resolve-image"),
    "update": ("--detach", "--no-resolve-image"),
    "scale": ("--detach",),
    "rollback": ("--detach",),
}
"""Docker's client would wait for tasks, and ask a registry."""

_DURATION = "5s 1m30s 90m 0 100ms -5s soon"
_POLICY = {
    "parallelism": "0 1 4 -1 x",
    "delay": _DURATION,
    "failure-action": "pause continue rollback x",
    "max-failure-ratio": "0 .2 1 2 -1 x",
    "monitor": _DURATION,
    "order": "start-first stop-first x",
}
VALUES = {
    "args": "'a b' '' \"sh -c 'x y'\" \"a 'b\"",
    "cap-add": "NET_ADMIN CAP_CHOWN net_raw ALL",
    "cap-drop": "NET_ADMIN CAP_CHOWN net_raw ALL",
    "config": "c1 source=c1,target=/x,mode=0440 source=c1,uid=a nosuch mode=x",
    "constraint": "node.role==manager node.labels.a!=1 node.role=manager x",
    "container-label": "a=1 a=2 b b= =x",
    "credential-spec": "file://f registry://r config://nosuch x",
    "dns": "8.8.8.8 8.8.4.4 fd00::1 x",
    "dns-option": "timeout:3 ndots:2",
    "dns-search": "example.com . a_b x y",
    "endpoint-mode": "vip dnsrr x",
    "entrypoint": "sh 'sh -c ls' \"a 'b\" ''",
    "env": "A=1 A=2 B= =x",
    "env-file": "a.env nosuch",
    "generic-resource": "gpu=2 gpu=a ssd=1 x",
    "group": "a 100",
    "health-cmd": "true 'curl x'",
    "health-interval": "5s 0 1us -1s x",
    "health-retries": "3 0 -1 x",
    "health-start-period": "5s 0 1us -1s x",
    "health-timeout": "5s 0 1us -1s x",
    "host": "a:1.2.3.4 b:1.2.3.5 a:x c",
    "hostname": "h {{.Node.Hostname}}",
    "image": "img:1 img:2 img nginx@sha256:0",
    "isolation": "default process",
    "label": "a=1 a=2 b b= =x",
    "limit-cpu": ".5 2 0 0.0001 0.0000000001 -1 x",
    "limit-memory": "64m 1g 4M 1k 0 x",
    "limit-pids": "100 0 -1 x",
    "log-driver": "json-file none",
    "log-opt": "max-size=1m a",
    "max-concurrent": "1 2 x",
    "mode": "replicated replicated global global replicated-job global-job x",
    "mount": "type=volume,source=v,target=/v type=tmpfs,target=/t source=v,target=/w,readonly "
    "type=bind,source=/b,target=/b type=bind,target=/b target=x type=x,target=/x type=volume x",
    "name": "web api a_b -x",
    "network": "n1 n2 name=n1,alias=x nosuch name= x=y",
    "placement-pref": "spread=node.labels.a spread=node.labels.b spread=x binpack=y x",
    "publish": "80 8080:80 published=81,target=80,mode=host 80/udp 53:53/udp 8000-8002:80-82 "
    "published=8080,target=81 target=x 80:x mode=host",
    "replicas": "0 1 3 5 -1 x",
    "replicas-max-per-node": "0 2 -1 x",
    "reserve-cpu": ".5 2 0 -1 x",
    "reserve-memory": "64m 1g 1k x",
    "restart-condition": "none on-failure any x",
    "restart-delay": _DURATION,
    "restart-max-attempts": "0 3 -1 x",
    "restart-window": _DURATION,
    "secret": "s1 source=s1,target=x,mode=0400 source=s1,gid=5 nosuch target=x",
    "stop-grace-period": _DURATION,
    "stop-signal": "SIGTERM 9",
    "sysctl": "net.x=1 net.x=2 net.y=1 b",
    "ulimit": "nofile=10 nofile=20:30 nproc=5 nofile=20:10 x=1 nofile",
    "user": "u 1:2",
    "workdir": "/w",
    **{f"{kind}-{name}": one for kind in ("update", "rollback") for name, one in _POLICY.items()},
}
_GONE = {
    "mount": "/v /t /nosuch",
    "env": "A B",
    "label": "a b",
    "container-label": "a b",
    "network": "n1 n2 nosuch",
    "secret": "s1 nosuch",
    "config": "c1 nosuch",
    "generic-resource": "gpu ssd",
    "sysctl": "net.x net.y",
    "ulimit": "nofile",
    "publish": "80 8080:80 80/udp x",
}
"""Values of `--…-rm` where they aren't like those to add."""
_SERVICES = "web web web api nosuch"
FORMATS = ("{{json .Spec}}", "{{.Spec.Name}}", "{{json .Spec.TaskTemplate.ContainerSpec}}")


def _value(random: Random, flag: RealFlag) -> str:
    name = flag.name.removesuffix("-add") if flag.name != "cap-add" else flag.name
    known = VALUES.get(name)
    if flag.name.endswith("-rm"):
        name = flag.name.removesuffix("-rm")
        known = _GONE.get(name, VALUES[name])
    assert known is not None, flag
    values = shlex.split(known)
    # most values are right: one wrong value ends a command
    return values[0] if random.random() < 0.5 else random.choice(values)


def _line(random: Random, name: str) -> str:
    command = commands()[f"service {name}"]
    words = list(_ALWAYS.get(name, ()))
    match name:
        case "inspect":
            words.append(f"--format={random.choice(FORMATS)}")
        case "create" | "update":
            left_out = ("detach", "no-resolve-image", "name")
            flags = [one for one in command.flags if one.name not in left_out]
            for flag in random.sample(flags, random.choice((1, 2, 3, 4, 6))):
                written = f"-{flag.letter}" if flag.letter else f"--{flag.name}"
                words += [written, _value(random, flag)] if flag.type else [f"--{flag.name}"]
    match name:
        case "create":
            words += ["--name", random.choice(("web", "web", "web", "api")), "img:1"]
            words += random.choice(((), (), ("sleep", "--x", "5")))
        case "scale":
            words += [f"{random.choice(_SERVICES.split())}={random.choice('0123x')}"]
        case _:
            words += [random.choice(_SERVICES.split())]
    return f"service {name} {shlex.join(words)}"


def drawn_service_lines(seed: int | str) -> tuple[str, ...]:
    """Draw four command lines; the first one creates a service."""
    random = Random(f"docker service {seed}")
    others = [*["update"] * 5, "create", "scale", "rollback", "inspect", "rm"]
    return tuple(_line(random, name) for name in ("create", *random.choices(others, k=3)))
