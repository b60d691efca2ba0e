"""The steps that were taken between the recorded commands, and the records that can't be equal."""

import json
import re
import string
import time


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


def let_logs_age(player):
    """Wait in real time, as timestamps do: `--since 1s` is cut to whole seconds."""
    time.sleep(2)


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


def shown(player, kind, name):
    """Return an object that a later answer shows, and a body that creates its like."""
    item = next(
        item
        for record in player.records[player.records.index(player.record) :]
        for exchange in record["exchanges"]
        if f"/{kind}" in exchange["path"] and (body := exchange.get("response_body"))
        for item in (body if isinstance(body, list) else [body])
        if item.get("Spec", item).get("Name") == name
    )
    spec = item.get("Spec", {"Name": name, "Driver": "overlay"})
    spec = spec | ({"Data": "MQo="} if kind == "secrets" else {})
    return item, player.translated(json.dumps(spec)).encode()


def id_of(item):
    return item.get("ID") or item["Id"]


def create(kind, name):
    """Create an object with the spec that a later answer shows."""

    def step(player):
        item, body = shown(player, kind, name)
        player.ids[id_of(item)] = id_of(player.server.post(f"/{kind}/create", body))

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


def shared_letter(player, kind, count):
    """Return a letter with which exactly `count` ids begin, or None."""
    firsts = [id_of(item)[0] for item in player.server.get(f"/{kind}")]
    return next((first for first in firsts if firsts.count(first) == count), None)


def ambiguous(kind, letter):
    """Create objects until the ids of exactly two begin alike."""

    def step(player):
        for number in range(40):
            add(kind, f"other{number}")(player)
            if own := shared_letter(player, kind, 2):
                player.letters = {letter: own}
                return

    return step


def ambiguous_services(player):
    """Create amb0 and amb4 until only their ids begin with one letter."""
    others = player.server.get("/services")
    taken = {"a", *(text[0] for item in others for text in (item["ID"], item["Spec"]["Name"]))}
    letters = {*string.digits, *string.ascii_lowercase} - taken
    for name in ("amb0", "amb4"):
        for _ in range(400):
            create("services", name)(player)
            if (letter := player.server.get(f"/services/{name}")["ID"][0]) in letters:
                break
            remove("services", name)(player)
        letters = {letter}
    player.letters = {"u": letter}


def ambiguous_tasks(player):
    """Create tasks that no node takes, until the ids of exactly six begin alike."""
    task = {"ContainerSpec": {"Image": "a"}, "Placement": {"Constraints": ["node.id==none"]}}
    for _ in range(20):
        body = {"TaskTemplate": task, "Mode": {"Replicated": {"Replicas": 20}}}
        player.server.post("/services/create", body)
        if own := shared_letter(player, "tasks", 6):
            player.letters = {"s": own}
            return


def label_w1(player):
    player.server.inject(label={"w1": {"ev": "1"}})


def elect_m1(player):
    for _ in range(20):
        if player.server.get("/simswarm/status")["leader"] != "m1":
            for step in (W1_DIES, *W1_RETURNS):
                step(player)


def disable_autolock(player):
    swarm = player.server.get("/swarm")
    spec = swarm["Spec"] | {"EncryptionConfig": {"AutoLockManagers": False}}
    player.server.post(f"/swarm/update?version={swarm['Version']['Index']}", spec)


# In node-failures the second manager, w1, came and went, and every write failed. Here it is down
# during each write, and the writes that commit on its return are undone.
NO_ENTRIES = {"from": "m1", "to": "w1", "drop": "AppendEntries"}
NO_SESSION = {"from": "w1", "to": "m1", "drop": ["OpenSession", "ToLeader"]}
W1_DIES = inject(crash={"target": "w1", "containers": "run"})
W1_RETURNS = [inject(restart="w1"), wait("40s")]
W1_IS_PENDING = [
    W1_DIES,
    *(inject(link=link, **{"for": "35s"}) for link in (NO_ENTRIES, NO_SESSION)),
    inject(restart="w1"),
]
KEPT = "pinned plain28 glob28 rep28"
BEFORE = {
    "errors-not-in-swarm-001": [inject(image={"sleeper:1": {"pull": "missing"}})],
    "node-001": [inject(image={"sleeper:1": {"pull": "20ms"}})],
    **{id: [wait("10s")] for id in (*ids("swarm", 59, 62), *ids("node", 34, 38, 47))},
    "service-001": [import_images],
    # The failing tasks of this update race with its rollback, which decides the slots that remain.
    "service-update-047": [inject(image={"sleeper:1": {"start": "250ms"}})],
    "service-update-049": [inject(image={"sleeper:1": {"start": "500ms"}})],
    "secret-001": [keep_only("services", KEPT)],
    "config-018": [keep_only("services", KEPT), wait("10s")],
    "network-040": [remove("services", "netsvc"), wait("10s")],
    "logs-and-containers-001": [
        *(keep_only("services", KEPT), create("services", "lg"), create("services", "lgtty")),
        *(wait("9s"), learn_from("logs-and-containers-047")),
    ],
    "logs-and-containers-009": [let_logs_age],
    "logs-and-containers-044": [wait("5s")],
    "errors-api-001": [
        keep_only("services", KEPT),
        add("secrets", "extsec"),
        add("configs", "evc"),
        label_w1,
    ],
    "errors-api-083": [ambiguous("secrets", "0")],
    "errors-api-088": [create("secrets", "amb9")],
    "errors-api-110": [ambiguous("configs", "4")],
    "errors-api-115": [create("configs", "amb1")],
    "errors-api-118": [ambiguous_services],
    "errors-api-126": [ambiguous_tasks],
    "errors-api-128": [add("networks", "ambn0"), ambiguous("networks", "o")],
    "errors-api-130": [create("networks", "ambn11")],
    "stack-001": [keep_only("services", KEPT)],
    "stack-015": [remove("services", "ign_a")],
    "node-failures-001": [
        *(keep_only("services"), wait("15s")),  # Some containers run until they are killed.
        *(inject(pause="w2"), create("services", "spreadme"), wait("3s")),
        *(inject(image={"sleeper:1": {"start": "5s"}}), inject(resume="w2"), wait("1s")),
    ],
    "node-failures-005": [inject(image={"sleeper:1": {"start": "fail"}})],
    "node-failures-008": [wait("10s"), inject(link=NO_ENTRIES, **{"for": "25s"})],
    "node-failures-009": [wait("40s"), disable_autolock, W1_DIES, wait("3s")],
    "node-failures-016": [*W1_RETURNS, keep_only("services", "spreadme"), *W1_IS_PENDING],
    "node-failures-026": [wait("50s"), elect_m1, inject(crash="w1")],
    "node-failures-027": [*W1_RETURNS, inject(crash="w1")],
    "node-lifecycle-and-lock-001": [
        inject(image={"sleeper:1": {"start": "500ms"}}),
        inject(restart="w1"),
        leave("m1"),
        leave("w1"),
        leave("w2"),
    ],
    "node-lifecycle-and-lock-007": [wait("30s")],
    "node-lifecycle-and-lock-017": [inject(crash="m1"), inject(restart="m1")],
    "node-force-remove-001": [init, join("w1")],
}
STREAMS = ids("events", 1, 2, 3, 4)
NOT_PLAYED = {
    **dict.fromkeys(ids("swarm", 1, 2), "that machine had several addresses"),
    **dict.fromkeys(STREAMS, "test_recordings.py repeats their operations, and compares them"),
}
AWAITED = {
    *ids("swarm", 61),
    *ids("service", 8, 64, 66),
    *ids("logs-and-containers", 42),
    *ids("node-failures", 16),
}
"""Records whose reads caught a state that passes. They are repeated until it comes."""
KNOWN = {
    "on purpose: the oldest API here is 1.24": ("/v1.11/version", ids("ping-version-info", 10)),
    "machine: the output describes it": (
        "output",
        [*ids("ping-version-info", 1, 3, 18), "swarm-017", "node-014"],
    ),
    "machine: it reached no registry; here a login answers 501": (
        "/auth status",
        ids("errors-api", 155),
    ),
    "machine: the three engines shared one kernel, so that overlays failed on some": (
        r"/networks|/tasks items|.*RunningTasks|output",
        [*ids("errors-on-worker", 17, 21), *ids("service", 27, 31, 70, 71, 75, 78)],
    ),
    "machine: the ingress network worked only on m1, because of that kernel": (
        r"/networks/ingress\.Services\.\.Tasks items",
        ids("network", 26),
    ),
    "machine: containers needed up to 7 s to start, and the answer came meanwhile": (
        r"/tasks items|.*(RunningTasks|UpdateStatus)|output",
        [*ids("service-update", 23, 43, 45, 47), *ids("stack", *range(18, 27))],
    ),
    "machine: it was still leaving the network, 0.1 s after the last container had": (
        r"/networks/ov2(: recorded {'Peers'}|\.Containers: recorded {'lb-ov2')",
        ids("network", 40),
    ),
    "chance: other slots were updated first, or placed on the node": (
        r"/tasks\.Slot|/networks/net1",
        [*ids("service-update", 36, 41, 45), *ids("node-failures", 4)],
    ),
    "chance: of four updates within a second, the third had replaced a task here": (
        r"/services/rep28: recorded set\(\), found \{'UpdateStatus'\}$",
        ids("service-update", 34),
    ),
    "chance: tasks were placed on other nodes": (
        r"/(containers/json|tasks) items|/system/df|output",
        [*ids("logs-and-containers", 19, 20, 36, 48), *ids("errors-api", 152)],
    ),
    "chance: a real engine reads stdout and stderr in any order": (
        ".*/logs:",
        ids("logs-and-containers", 5, 17, 24),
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
