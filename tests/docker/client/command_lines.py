"""Generates docker command lines from the commands and flags of docker's client.

Values come from short lists, so that later lines refer to the objects of earlier ones. Some values
are invalid, but none names a plugin, because docker would search for it for 15 s.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from random import Random

from tests.docker.client.real_client import RealCommand, RealFlag, commands

CASES = 105
"""The number of drawn cases of each kind: for services, for stacks, and others."""
FILES = {
    "data": b"some data\n",
    "empty": b"",
    "a.env": b"A=3\n# no\nF=\n",
    "ca.pem": b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
}
"""The files in the folder in which the lines are typed."""
COMPARED = ("swarm", "node", "secret", "config", "network")
"""Groups of commands that are drawn."""
LEFT_OUT = {
    "network connect": "containers of one machine",
    "network disconnect": "containers of one machine",
    "swarm init": "the machine is in a swarm already",
    "swarm join": "the machine is in a swarm already",
    "swarm leave": "tested by itself: it ends the swarm",
}
FLAGS_LEFT_OUT = {
    "swarm ca": ("rotate", "detach"),  # a rotation takes seconds
    "network prune": ("force",),  # is always given
    "secret create": ("driver",),  # docker looks for a plugin for 15 s
    "network create": ("config-from", "config-only"),
}

_NAMES = {
    "NODE": "m1 m1 m1 self nosuch",
    "NETWORK": "n1 n1 n2 n10 nosuch N1",
    "SECRET": "s1 s1 s2 s10 s-1 nosuch",
    "CONFIG": "c1 c1 c2 c10 c-1 nosuch",
    "(worker|manager)": "worker manager both",
    "file|-": "data data data empty nosuch",
    "[file|-]": "data data data empty nosuch",
}
_SUBNETS = "10.11.0.0/24 10.12.0.0/16 10.11.0.0/25 fd00::/64 10.11.0.0 x"
_BY_FLAG = {
    "availability": "active pause drain Active sleep",
    "role": "manager manager leader",
    "ca-cert": "ca.pem",
    "ca-key": "ca.pem",
    "driver": "overlay",
    "format": "{{.ID}} {{.Name}} {{json.}} {{.Nosuch}} {{ json",
    "label": "a=1 a=2 b= b a=b=c =x",
    "label-add": "a=1 a=2 b= b c=x=y",
    "label-rm": "a b nosuch a=1",
    "template-driver": "golang",
    "opt": "a=1 encrypted encrypted=",
    "subnet": _SUBNETS,
    "ip-range": "10.11.0.0/26 10.12.3.0/24 10.13.0.0/24",
    "gateway": "10.11.0.1 10.12.0.9 10.13.0.1 x",
    "scope": "swarm swarm local global",
    "ipam-driver": "default",
    "ipam-opt": "a=1 b",
    "aux-address": "a=10.11.0.7 b=10.12.0.7 c=x",
}
_BY_TYPE = {
    "duration": "3h 90m 5s 1h30m 0 -5s 5 soon",
    "uint": "0 1 3 500 -1 x",
    "int": "0 1 10 -1 x",
    "external-ca": "protocol=cfssl,url=https://ca.example url=x protocol=x,url=y x",
}
_FILTERS = {
    "node": "name=m id=nosuch role=manager role=worker role=x membership=x label=a "
    "node.label=a node.label=a=1 name node=m1 foo=bar",
    "secret": "name=s name=s1 label=a label=a=1 id=nosuch foo=bar s1",
    "config": "name=c name=c1 label=a label=a=1 id=nosuch foo=bar c1",
    "network": "name=n1 driver=overlay driver=bridge scope=swarm type=custom type=x label=a "
    "label=a=1 id=nosuch foo=bar dangling=true dangling=x",
}
_FORMATS = {
    "node ls": (
        *("{{.Hostname}} {{.Status}},{{.Availability}} {{.ManagerStatus}}", "{{.Self}}"),
        *("{{.TLSStatus}}", r"table {{.Hostname}}\t{{.Status}}", "{{.Nosuch}}", "{{.Hostname"),
    ),
    "secret ls": (
        *("{{.Name}} {{.Driver}} {{.Labels}}", '{{.Label "a"}}', "{{json .Name}}", "{{foo}}"),
        *(r"table {{.Name}}\t{{.Labels}}", "{{.Nosuch}}"),
    ),
    "network ls": (
        *("{{.Name}} {{.Driver}},{{.Scope}}", "{{.IPv6}}{{.Internal}} {{.Labels}}", "{{foo}}"),
        *(r"table {{.Name}}\t{{.Driver}}", "{{.Nosuch}}", '{{.Label "a"}}'),
    ),
    "network inspect": (
        *("{{.Name}} {{json .Labels}}", "{{json .IPAM}}", "{{.Driver}}{{.Scope}}", "{{.Nosuch}}"),
        *("{{foo}}", "{{.EnableIPv6}}", "{{.Options}}", "{{range .IPAM.Config}}{{.Subnet}}{{end}}"),
    ),
    "inspect": (
        *("{{.ID}}", "{{json .Spec}}", "{{.Spec.Name}}", "{{json .Spec.Labels}}", "{{.Nosuch}}"),
        *("{{foo}}", "{{len .Spec.Labels}}", "{{range $k, $v := .Spec.Labels}}{{$k}}{{end}}"),
        *("{{if .Spec.Labels}}yes{{else}}no{{end}}", '{{index .Spec.Labels "a"}}'),
    ),
}


def _choice(random: Random, values: str) -> str:
    return random.choice(shlex.split(values))


def _value(random: Random, command: RealCommand, flag: RealFlag) -> str:
    group, name = command.name.split()
    if flag.name == "filter":
        return _choice(random, _FILTERS[group if name != "ps" else "node"])
    if flag.name == "format":
        similar = command.name.replace("config ls", "secret ls")
        return random.choice(_FORMATS.get(similar, _FORMATS["inspect"]))
    return _choice(random, _BY_FLAG.get(flag.name) or _BY_TYPE.get(flag.type) or "a=1 x")


def _arguments(random: Random, usage: str) -> Iterable[str]:
    """Draw arguments from a usage such as `NODE [NODE...]`: now and then one too many or few."""
    for word in usage.replace("[OPTIONS]", "").replace("self|", "").split():
        if word.endswith("...]"):
            if random.random() < 0.2:
                yield _choice(random, _NAMES[word.strip("[.]")])
        elif random.random() < (0.5 if word.startswith("[") else 0.98):
            yield _choice(random, _NAMES.get(word) or _NAMES[word.strip("[]")])
    if random.random() < 0.02:
        yield "x"


def drawn_line(random: Random) -> str:
    """Draw one command line."""
    known = [
        one
        for one in commands().values()
        if one.name.split()[0] in COMPARED and one.name not in LEFT_OUT
    ]
    command = random.choice(known + [one for one in known if "create" in one.name] * 3)
    out = FLAGS_LEFT_OUT.get(command.name, ())
    flags = [one for one in command.flags if one.name not in out]
    given = random.sample(flags, min(len(flags), random.choice((0, 0, 1, 1, 2, 3))))
    if command.name == "network create" and random.random() < 0.9:
        given = [one for one in given if one.name not in ("driver", "scope")]
        words = ["--driver=overlay"]
    else:
        words = ["--force"] if command.name == "network prune" else []
    for flag in given:
        name = f"-{flag.letter}" if flag.letter and random.random() < 0.3 else f"--{flag.name}"
        if not flag.type:
            words.append(name if random.random() < 0.9 else f"--{flag.name}=false")
        elif random.random() < 0.5:
            words += [name, _value(random, command, flag)]
        else:
            words.append(f"--{flag.name}={_value(random, command, flag)}")
    return f"{command.name} {shlex.join([*words, *_arguments(random, command.arguments)])}".strip()


def drawn_lines(seed: int | str, count: int = 4) -> tuple[str, ...]:
    """Draw command lines that are typed one after the other."""
    random = Random(f"docker {seed}")
    return tuple(drawn_line(random) for _ in range(count))
