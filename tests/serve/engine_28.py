"""Send the same requests to `serve` as to a real Engine 28, and list the differences.

    python -m tests.serve.engine_28 [--record SOCKET]

Statuses, messages of errors, stored specs, some headers and the keys of all responses are compared.
`--record` asks a real manager that has the image busybox, and replaces the stored responses.
"""

import argparse
import json
import lzma
import re
import time
from pathlib import Path
from urllib.parse import quote

from tests.paths import DATA
from tests.serve.recordings import masked
from tests.serve.served import Served, served_in_thread

RECORDING = DATA / "engine-api-28.json.xz"
HEADERS = ("Api-Version", "Builder-Version", "Swarm", "Content-Type")
SECOND = 10**9
OWN_KEYS = re.compile(
    r"\.(Labels|Options|Containers|Ports|status|Details|(Containerd|Init)Commit)$"
)
"""The keys below these depend on the machine."""
WAITS = {("GET", "/services/e28-new"): 1, ("DELETE", "/networks/e28-net"): 5}
"""Seconds before a request, for the allocator and for the removal of tasks."""
SLEEP = {"Image": "busybox:latest", "Args": ["sleep", "600"], "StopGracePeriod": 1}
NEW_FIELDS = {
    "Healthcheck": {
        "Test": ["CMD", "echo", "ok"],
        "Interval": 600 * SECOND,
        "StartPeriod": 60 * SECOND,
        "StartInterval": SECOND,
    },
    "Privileges": {
        "Seccomp": {"Mode": "default"},
        "AppArmor": {"Mode": "disabled"},
        "NoNewPrivileges": True,
    },
    "OomScoreAdj": 100,
    "Mounts": [{"Type": "tmpfs", "Target": "/t", "TmpfsOptions": {"Options": [["exec"]]}}],
}
OTHER_MOUNTS = [
    {"Type": "volume", "Source": "v", "Target": "/v", "VolumeOptions": {"Subpath": "a"}},
    {"Type": "bind", "Source": "/", "Target": "/b", "BindOptions": {"CreateMountpoint": True}},
    {"Type": "cluster", "Source": "c", "Target": "/c", "ClusterOptions": {}},
]
VOLUME = {
    "Name": "e28-volume",
    "Driver": "csi",
    "Labels": {"a": "b"},
    "ClusterVolumeSpec": {
        "Group": "g",
        "AccessMode": {
            "Scope": "multi",
            "Sharing": "all",
            "MountVolume": {"FsType": "ext4", "MountFlags": ["ro"]},
        },
        "AccessibilityRequirements": {"Requisite": [{"Segments": {"zone": "a"}}]},
        "CapacityRange": {"RequiredBytes": 5},
    },
}


def service(name, replicas=0, task=(), **container):
    template = {"ContainerSpec": SLEEP | container, **dict(task)}
    return {"Name": name, "TaskTemplate": template, "Mode": {"Replicated": {"Replicas": replicas}}}


def filtered(path, **filters):
    return f"{path}filters={quote(json.dumps({key: [one] for key, one in filters.items()}))}"


def round_trip(version, spec):
    yield "POST", f"/v{version}/services/create", spec
    yield "GET", f"/services/{spec['Name']}"
    yield "DELETE", f"/services/{spec['Name']}"


def network(name="e28-bad", driver="overlay", **more):
    return "POST", "/networks/create", {"Name": name, "Driver": driver, **more}


def subnet(**config):
    return network(IPAM={"Config": [config]})


def requests():
    """Yield method, path and body. `{task}` is the container of a task, and `{since}` the start."""
    for path in ("/_ping", "/version", "/v1.52/version", "/v1.23/version", "/swarm", "/nodes"):
        yield "GET", path
    yield from (("GET", f"/v1.{minor}/info") for minor in (41, 42, 44, 46, 48, 49, 51))
    for version in ("1.43", "1.45", "1.51"):
        yield from round_trip(version, service("e28-new", **NEW_FIELDS))
        yield from round_trip(version, service("e28-new", Mounts=OTHER_MOUNTS))
    odd = {"Seccomp": {"Mode": "odd", "Profile": "e30="}, "AppArmor": {}}
    yield from round_trip("1.51", service("e28-new", Privileges=odd))
    yield from round_trip("1.51", service("e28-new", Privileges={}))
    yield from round_trip("1.51", service("e28-new", task={"Resources": {"SwapBytes": 1}}))
    yield network("e28-net", Attachable=True)
    yield network("e28-local", "bridge")
    for version in ("1.43", "1.51"):
        yield from round_trip(version, service("e28-new") | {"Networks": [{"Target": "e28-net"}]})
    yield from errors()
    yield from containers()
    yield "POST", "/volumes/create", VOLUME
    yield "PUT", "/volumes/e28-volume?version=1", {"Spec": {"Availability": "drain"}}
    yield "PUT", "/volumes/e28-volume?version=x", {}
    yield "PUT", "/volumes/e28-none?version=1", {}
    yield from (("GET", f"/v{version}/volumes/e28-volume") for version in ("1.41", "1.51"))
    yield "GET", "/volumes/e28-none"
    yield "DELETE", "/volumes/e28-none"
    yield "DELETE", "/volumes/e28-volume?force=1"
    yield from (("DELETE", f"/networks/{name}") for name in ("e28-local", "e28-net"))


def errors():
    for kind in ("services", "tasks", "nodes", "secrets", "configs", "networks", "containers/json"):
        yield "GET", filtered(f"/{kind}?", odd="1")
        yield "GET", f"/{kind}?filters=%7B"
        yield "GET", f"/{kind}/e28-none".replace("json/e28-none", "e28-none/json")
    for key in ("status", "health", "is-task", "exited", "before"):
        yield "GET", filtered("/containers/json?", **{key: "odd"})
    yield from (("GET", filtered("/networks?", **{key: "odd"})) for key in ("type", "dangling"))
    yield "GET", filtered("/tasks?", **{"desired-state": "odd"})
    yield from (("GET", f"/events?{query}") for query in ("filters=%7B", "since=x"))
    for body in (b"", b"{", b"[]", b"{} {}", b'{"Name": 1}'):
        yield "POST", "/services/create", body
        yield "POST", "/secrets/create", body
    yield "POST", "/services/create", service("e28-bad", task={"Networks": [{"Target": "odd"}]})
    yield "POST", "/services/create", service("e28-bad", task={"Networks": [{"Target": "none"}]})
    yield "POST", "/services/create", service("e28-bad", Mounts=[{"Type": "image"}])
    yield "POST", "/services/e28-none/update?version=x", service("e28-none")
    yield "GET", "/services/e28-none/logs"
    yield "POST", "/swarm/update?version=x", {}
    yield "POST", "/swarm/unlock", {}
    yield from (network(name, "bridge") for name in ("e28-net", "e28-local", "host", "default", ""))
    yield from (network(driver=driver) for driver in ("host", "odd"))
    yield network("e28-local")
    yield network(Scope="local")
    yield from (network(driver=driver, EnableIPv4=False) for driver in ("bridge", "overlay"))
    yield subnet(Subnet="odd")
    yield subnet(Subnet="10.88.0.1/24", Gateway="10.89.0.1", IPRange="10.0.0.0/8")
    yield from (("DELETE", f"/networks/{name}") for name in ("host", "e28-none"))


def containers():
    attached = {"Networks": [{"Target": "e28-net"}]}
    yield "POST", "/services/create", service("e28-web", 1, attached, **NEW_FIELDS)
    yield "GET", filtered("/tasks?", service="e28-web")
    yield "GET", "/services/e28-web/logs?stdout=1&tail=0"
    for version in ("1.41", "1.44", "1.51"):
        yield "GET", f"/v{version}/containers/{{task}}/json"
        yield "GET", filtered(f"/v{version}/containers/json?", name="e28-web")
        yield from (("GET", f"/v{version}/networks/{name}") for name in ("e28-net", "e28-local"))
    yield "GET", "/events?since={since}&until={now}&" + filtered("", container="e28-web")
    yield (
        "GET",
        "/events?since={since}&until={now}&"
        + filtered("", container="e28-web", event="exec_start"),
    )
    yield "DELETE", "/services/e28-web"
    body = {"Image": "busybox:latest", "Cmd": ["cat"], "OpenStdin": True}
    create = "POST", "/containers/create?name=e28-cat"
    yield from [(*create, body | {"HostConfig": {"NetworkMode": "e28-local"}})] * 2
    yield "POST", "/containers/e28-cat/kill"
    yield "POST", "/containers/e28-cat/exec", {"Cmd": ["true"]}
    yield "POST", "/containers/e28-cat/wait?condition=odd"
    yield "POST", "/containers/e28-cat/start"
    yield "GET", "/containers/e28-cat/json"
    yield "GET", "/containers/e28-cat/logs?stdout=1"
    yield from (("DELETE", path) for path in ("/containers/e28-cat", "/networks/e28-local"))
    yield "POST", "/networks/e28-local/connect", {"Container": "e28-cat"}
    yield "POST", "/networks/bridge/disconnect", {"Container": "e28-cat"}
    yield "POST", "/containers/e28-cat/stop?t=1&signal=KILL"
    yield "POST", "/containers/e28-cat/wait"
    yield "DELETE", "/containers/e28-cat"
    yield "GET", "/events?since={since}&until={now}&" + filtered("", container="e28-cat")


def play(server, node, wait):
    """Return the answers to all requests. `wait` lets some seconds pass."""
    answers, since, task = [], time.time(), ""
    for method, path, *body in requests():
        if path.startswith("/tasks?") and "e28-web" in path:
            while "running" not in [one["Status"]["State"] for one in server.get(path, node)]:
                wait(1)
            task = server.get(path, node)[0]["Status"]["ContainerStatus"]["ContainerID"]
        if (method, path) in WAITS:
            wait(WAITS[method, path])
        own = path.format(task=task, since=f"{since:.9f}", now=f"{time.time():.9f}")
        headers = {"Content-Type": "application/json"}
        status, found, headers = server.send(method, own, *body or [None], node, headers)
        if isinstance(found, bytes):
            is_events = path.startswith("/events")
            found = [*map(json.loads, found.splitlines())] if is_events else found.decode()
        if path == "/swarm":
            found["JoinTokens"] = dict.fromkeys(found["JoinTokens"], "")
        answers.append([status, found, {name: headers.get(name) for name in HEADERS}])
    return answers


def keys(value, place=""):
    if isinstance(value, list):
        return {place} | {key for item in value for key in keys(item, place)}
    if not isinstance(value, dict) or OWN_KEYS.search(place):
        return {place}
    return {place} | {key for name, item in value.items() for key in keys(item, f"{place}.{name}")}


def facts(path, answer):
    status, body, headers = answer
    found = {f"status {status}", *(f"{name}: {value}" for name, value in headers.items())}
    if status >= 400:
        return found | {masked(str(body))}
    if path.startswith("/services/") and isinstance(body, dict) and "Spec" in body:
        found.add(masked(json.dumps(body["Spec"], sort_keys=True)))
    if path.startswith("/volumes/") and body:
        found.add(json.dumps(body["ClusterVolume"]["Spec"], sort_keys=True))
    if path.startswith("/events"):
        body = [body] if isinstance(body, dict) else body or []
        found.add(str([(one["Action"], sorted(one["Actor"]["Attributes"])) for one in body]))
    return found | keys(body)


def differences():
    """Return each request whose answers differ, with what only the real and the own one have."""
    with served_in_thread(managers=1, workers=0, engine="28") as server:
        own = play(server, "docker", lambda seconds: server.advance(f"{seconds}s"))
    real, found = json.loads(lzma.decompress(RECORDING.read_bytes())), []
    for (method, path, *_), *pair in zip(requests(), real, own, strict=True):
        expected, given = (facts(path, answer) for answer in pair)
        if expected != given:
            found.append((f"{method} {path}", sorted(expected - given), sorted(given - expected)))
    return found


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--record", type=Path, metavar="SOCKET")
    if socket := parser.parse_args().record:
        recorded = play(Served(socket.parent, 0, None), socket.stem, time.sleep)
        RECORDING.write_bytes(lzma.compress(json.dumps(recorded).encode()))
    different = differences()
    for request, only_real, only_own in different:
        print(f"{request}\n  real: {only_real}\n  own:  {only_own}")
    print(f"{len(different)} of {len(list(requests()))} answers differ")
