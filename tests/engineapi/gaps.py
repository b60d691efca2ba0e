"""The steps that were taken between the recorded commands, and the records that can't be equal."""

import json
import re


def ids(topic, *numbers):
    return [f"{topic}-{number:03}" for number in numbers]


def can_run(record):
    """True if a command needs no files, which weren't recorded, and ends by itself."""
    return " -c compose" not in record["command"] and not record.get("interrupted_after_s")


def lasting_tasks(tasks):
    """Leave out the history of a slot: its length depends on the timing of the recording."""
    lasting = (task for task in tasks if task["DesiredState"] in ("running", "complete"))
    return sorted(lasting, key=lambda task: task.get("Slot", 0))


def is_free(id, place):
    """True for values that depend on how many networks were created off the record."""
    is_late = id.startswith(("service-full", "errors-api", "stack"))
    return is_late and re.search(r"(vxlanid_list|Subnet|Gateway)$", place)


def wait(span):
    return lambda player: player.server.advance(span)


def inject(**event):
    return lambda player: player.server.inject(**event)


def send(method, path, body=None, node="m1"):
    return lambda player: player.server.send(method, path, body, node)


def remove(kind, names):
    return lambda player: [player.server.ok("DELETE", f"/{kind}/{name}") for name in names.split()]


def keep_only(kind, names=""):
    def step(player):
        for item in player.server.get(f"/{kind}"):
            if item["Spec"]["Name"] not in names.split():
                player.server.ok("DELETE", f"/{kind}/{item['ID']}")

    return step


def create(kind, name):
    """Create an object with the spec that a later answer shows."""

    def step(player):
        item = next(
            item
            for record in player.records[player.records.index(player.record) :]
            for exchange in record["exchanges"]
            if f"/{kind}" in exchange["path"] and (body := exchange.get("response_body"))
            for item in (body if isinstance(body, list) else [body])
            if item.get("Spec", {}).get("Name") == name
        )
        spec = player.translated(json.dumps(item["Spec"])).encode()
        player.ids[item["ID"]] = player.server.post(f"/{kind}/create", spec)["ID"]

    return step


def import_images(player):
    """Leave the images on all nodes and in no registry."""
    for tag in "12":
        task = {"ContainerSpec": {"Image": f"sleeper:{tag}"}}
        player.server.post("/services/create", {"TaskTemplate": task, "Mode": {"Global": {}}})
    player.server.converge()
    keep_only("services")(player)
    player.server.inject(image={f"sleeper:{tag}": {"pull": "missing"} for tag in "12"})
    player.server.advance("10s")


def init(player):
    player.server.post("/swarm/init", {"ListenAddr": "0.0.0.0", "DefaultAddrPool": []})


def join(node):
    def step(player):
        token = player.server.get("/swarm")["JoinTokens"]["Worker"]
        body = {"ListenAddr": "0.0.0.0", "RemoteAddrs": ["m1"], "JoinToken": token}
        player.server.post("/swarm/join", body, node)

    return step


def leave(node):
    return send("POST", "/swarm/leave?force=1", node=node)


def learn_from(id):
    """Match the ids of a later record's list with ours, without judging it."""

    def step(player):
        exchange = next(item for item in player.records if item["id"] == id)["exchanges"][-1]
        own = player.server.get(exchange["path"])
        for task in sorted(exchange["response_body"], key=lambda task: task["CreatedAt"])[
            : len(own)
        ]:
            player.ids[task["ID"]] = next(
                item["ID"] for item in own if item["Slot"] == task["Slot"]
            )

    return step


def add(kind, name):
    bodies = {
        "networks": {"Driver": "overlay"},
        "services": {"TaskTemplate": {"ContainerSpec": {"Image": "a"}}},
    }
    return send("POST", f"/{kind}/create", {"Name": name, **bodies.get(kind, {"Data": "MQo="})})


def ambiguous(kind, letter):
    """Create objects until the ids of exactly two begin alike."""

    def step(player):
        for number in range(40):
            add(kind, f"amb{number}")(player)
            firsts = [item.get("ID", item.get("Id"))[0] for item in player.server.get(f"/{kind}")]
            if shared := [first for first in firsts if firsts.count(first) == 2]:
                player.letters = {letter: shared[0]}
                return

    return step


def label_w1(player):
    player.server.inject(label={"w1": {"ev": "1"}})


def disable_autolock(player):
    swarm = player.server.get("/swarm")
    spec = swarm["Spec"] | {"EncryptionConfig": {"AutoLockManagers": False}}
    player.server.post(f"/swarm/update?version={swarm['Version']['Index']}", spec)


# In node-failures the second manager, w1, stayed "pending", and every write failed. Here it is
# down during each write, and the writes that commit on its return are undone.
W1_RETURNS = [inject(restart="w1"), wait("40s")]
KEPT = "pinned plain28 glob28 rep28"
BEFORE = {
    "errors-not-in-swarm-001": [inject(image={"sleeper:1": {"pull": "missing"}})],
    "node-001": [inject(image={"sleeper:1": {"pull": "20ms"}})],
    **{id: [wait("10s")] for id in (*ids("swarm", 59, 62), *ids("node", 34, 38, 47))},
    "service-001": [import_images],
    "secret-001": [keep_only("services", KEPT)],
    "config-018": [keep_only("services", KEPT), wait("10s")],
    "network-040": [remove("services", "netsvc"), wait("10s")],
    "logs-and-containers-001": [
        *(keep_only("services", KEPT), create("services", "lg"), create("services", "lgtty")),
        *(wait("9s"), learn_from("logs-and-containers-047")),
    ],
    "logs-and-containers-042": [wait("3s")],
    "logs-and-containers-044": [wait("5s")],
    "errors-api-001": [
        keep_only("services", KEPT),
        add("secrets", "extsec"),
        add("configs", "evc"),
        label_w1,
    ],
    "errors-api-083": [ambiguous("secrets", "0")],
    "errors-api-110": [ambiguous("configs", "4")],
    "errors-api-118": [ambiguous("services", "u")],
    "errors-api-128": [add("networks", "ambn0"), ambiguous("networks", "o")],
    "stack-001": [keep_only("services", KEPT)],
    "stack-015": [remove("services", "ign_a")],
    "node-failures-001": [keep_only("services"), create("services", "spreadme"), wait("9s")],
    "node-failures-008": [wait("10s"), inject(crash="w1")],
    "node-failures-009": [*W1_RETURNS, disable_autolock, inject(crash="w1"), wait("3s")],
    "node-failures-016": [*W1_RETURNS, keep_only("services", "spreadme")],
    "node-failures-026": [inject(crash="w1")],
    "node-failures-027": [*W1_RETURNS, inject(crash="w1")],
    "node-lifecycle-and-lock-001": [inject(restart="w1"), leave("m1"), leave("w1"), leave("w2")],
    "node-lifecycle-and-lock-007": [wait("30s")],
    "node-lifecycle-and-lock-017": [inject(crash="m1"), inject(restart="m1")],
    "node-force-remove-001": [init, join("w1")],
}
NOT_PLAYED = {
    **dict.fromkeys(ids("swarm", 1, 2), "that machine had several addresses"),
    **dict.fromkeys(ids("events", 1, 2, 3, 4), "test_recordings.py compares the swarm's events"),
    **dict.fromkeys(["network-035", "logs-and-containers-027"], "test_clients.py has the like"),
    **dict.fromkeys(
        ids("errors-api", 88, 89, 115, 116, 121, 122, 125, 126, 127, 130),
        "needs objects that were created off the record",
    ),
}
KNOWN = {
    "it describes the machine": (
        "output",
        [*ids("ping-version-info", 1, 3, 18), "swarm-017", "node-014"],
    ),
    "the oldest API here is 1.24": ("/v1.11/version", ids("ping-version-info", 10)),
    "the three engines shared one kernel, so that overlays failed on some": (
        r"/networks|/tasks items|.*RunningTasks|output",
        [*ids("errors-on-worker", 17, 21), *ids("service", 27, 31, 70, 71, 75, 78)],
    ),
    "the ingress network worked only on m1, because of that kernel": (
        r"/networks/ingress\.Services\.\.Tasks items",
        ids("network", 26),
    ),
    "the answer caught a transient state": (
        r"/tasks( items|.Slot)|.*(RunningTasks|UpdateStatus|RootRotation)"
        r"|/networks/(net1|ov2)|output",
        [
            *ids("swarm", 61),
            *ids("service", 64, 66),
            *ids("service-update", 23, 41, 43, 45, 47),
            *ids("network", 40),
            *ids("logs-and-containers", 42),
            *ids("stack", *range(18, 27)),
            *ids("node-failures", 4),
        ],
    ),
    "tasks were placed on other nodes": (
        r"/(containers/json|tasks) items|/system/df|output",
        [*ids("logs-and-containers", 19, 20, 36, 48), *ids("errors-api", 152)],
    ),
    "a real engine reads stdout and stderr in any order": (
        ".*/logs:",
        ids("logs-and-containers", 5, 17, 24),
    ),
    "the image's programs aren't simulated": (
        r"/tasks items|/containers/att/json\.(Args|Config\.Cmd|Path)",
        [*ids("service", 8), *ids("network", 36)],
    ),
    "not simulated: registries, pruning docker_gwbridge": (
        "/auth|/networks/prune",
        [*ids("errors-api", 155), *ids("network", 45)],
    ),
    "w1 never finished joining as a manager": (
        r"/info\.Swarm\.LocalNodeState: recorded pending, found active$",
        ids("node-failures", 16, 17, 21, 22, 23, 25),
    ),
    "w1 kept the leader in office until the write timed out": (
        r"/swarm/update\.message: recorded .*deadline exceeded, found .*node lost leader status$",
        ids("node-failures", 8),
    ),
    "the task on w2 never started, nor did a replacement": (
        r"/services\.ServiceStatus\.RunningTasks: recorded 2, found 4$",
        ids("node-failures", 10, 18),
    ),
}
"""Reason: the places that may differ, and the records."""


def reason(id, difference):
    """Return the known reason for a difference, or None."""
    found = (
        why
        for why, (places, known) in KNOWN.items()
        if id in known and re.match(places, difference)
    )
    return next(found, None)
