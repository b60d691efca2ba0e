"""Runs the gossip components on recorded test cases, so that results can be compared.

Only the member `n0` runs; the case supplies the messages of all others.

Each step returns what happened, and as `state` a flat map of facts (name -> text).
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable
from typing import Any

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Instant
from simswarm.swarm.gossip import discovery as dns
from simswarm.swarm.gossip import memberlist as ml
from simswarm.swarm.gossip import networkdb as db
from simswarm.swarm.gossip import overlay, timing
from simswarm.swarm.gossip import probe as swim
from simswarm.swarm.gossip.broadcasts import BroadcastQueue, compute_retransmit_limit

NAME, ADDRESS = "n0", "10.0.0.100"


class Recorder:
    """Records the events that the gossip components report, as text."""

    def __init__(self) -> None:
        self.events: list[str] = []

    def on_member(self, member: ml.Member, *, was_gone: bool) -> None:
        if was_gone or member.is_gone:
            self.events.append(f"{'join' if was_gone else 'leave'} {member.name}")

    def on_entry(self, change: db.Change, place: db.Key, value: str) -> None:
        self.events.append(f"{change.name.lower()} {'/'.join(place)} {value}".rstrip())

    def on_node(self, address: str, *, is_up: bool) -> None:
        self.events.append(f"node {'up' if is_up else 'down'} {address}")


# ── the member list ──────────────────────────────────────────────────────────────────────────────


def _member_list(events: Recorder, now: Instant = 0) -> ml.MemberList:
    members = ml.MemberList(NAME, ADDRESS, Entropy("gossip"), events, now)
    events.events.clear()
    return members


def memberlist(case: JsonMapping) -> JsonMapping:
    """Return the events and facts after each message."""
    recorder, now = Recorder(), 0
    members = _member_list(recorder)
    steps = []
    for step in case["steps"]:
        recorder.events = []
        name, incarnation = step.get("node", ""), step.get("incarnation", 0)
        match step["op"]:
            case "alive":
                members.receive(ml.Alive(name, step.get("addr", ""), incarnation), now)
            case "suspect":
                members.receive(ml.Suspect(name, incarnation, step.get("from", "")), now)
            case "dead":
                members.receive(ml.Dead(name, incarnation, step.get("from", "")), now)
            case "push_pull":
                members.merge(map(_record, step["states"]), now)
            case "wait":
                end = now + step["ms"] * MILLISECOND
                while (deadline := members.deadline) is not None and deadline <= end:
                    members.expire(deadline)
                now = end
            case "probe_round_ends":
                members.start_probe_round(now)
            case "leave":
                members.leave(now)
            case unknown:
                raise ValueError(f"unknown operation {unknown}")
        members.expire(now)
        steps.append({"events": recorder.events, "state": _member_facts(members)})
    return {"steps": steps}


def _record(data: JsonMapping) -> ml.MemberRecord:
    state = ml.MemberState[data["state"].upper()]
    incarnation = data.get("incarnation", 0)
    return ml.MemberRecord(data["node"], data.get("addr", ""), incarnation, state)


def _member_facts(members: ml.MemberList) -> dict[str, str]:
    facts = {"health": str(members.health.score)}
    for member in members.members.values():
        state = member.state.name.lower()
        facts[f"member {member.name}"] = f"{state} {member.incarnation} {member.address}"
    for message in members.broadcasts.messages:
        facts[f"queued {message.member}"] = _queued(members, message.member)
    return facts


def _queued(members: ml.MemberList, name: str) -> str:
    """Return the messages about a member that wait to be gossiped."""
    texts = []
    for message in members.broadcasts.messages:
        if message.member == name:
            text = f"{type(message).__name__.lower()} {message.incarnation}"
            if not isinstance(message, ml.Alive):
                text += f" by {message.accuser}"
            texts.append(text)
    return ", ".join(sorted(texts))


def broadcast_queue(case: JsonMapping) -> JsonMapping:
    """Return the packets that the queue fills, and the messages that it is finished with."""
    queue: BroadcastQueue[str] = BroadcastQueue()
    steps = []
    for step in case["steps"]:
        if step["op"] == "queue":
            taken: list[str] = []
            finished = queue.add(step["id"], step["size"], step.get("key", ""))
        else:
            taken, finished = queue.take(step["members"], step["overhead"], step["limit"])
        steps.append({"taken": taken, "finished": sorted(finished), "queued": len(queue)})
    return {"steps": steps}


def swim_timers(case: JsonMapping) -> JsonMapping:
    """Return the retransmission count, interval or timeout of SWIM that the case asks for."""
    match case["op"]:
        case "retransmits":
            # Without members the limit is 0, but the message is still sent once.
            return {"transmissions": max(1, compute_retransmit_limit(case["members"]))}
        case "push_pull":
            return {"seconds": timing.compute_push_pull_interval(case["members"]) // SECOND}
        case "health":
            health = timing.Health()
            answer: JsonMapping = {"scores": [], "probe_seconds": []}
            for change in case["deltas"]:
                health.change(change)
                answer["scores"].append(health.score)
                answer["probe_seconds"].append(health.probe_interval // SECOND)
            return answer
        case "suspicion":
            return _suspicion(case["members"], case["suspects"])
    raise ValueError(f"unknown operation {case['op']}")


def _suspicion(size: int, suspects: Iterable[JsonMapping]) -> JsonMapping:
    members, now = _member_list(Recorder()), 0
    for number in range(1, size):
        members.receive(ml.Alive(f"m{number}", f"10.1.{number >> 8}.{number & 255}", 1), now)
    suspect, passed_on = members.members["m1"], []
    for step in suspects:
        end = now + step.get("ms", 0) * MILLISECOND
        while (deadline := members.deadline) is not None and deadline <= end:
            now = max(now, deadline)
            members.expire(now)
        now = end
        members.broadcasts = BroadcastQueue(is_named=True)
        members.receive(ml.Suspect("m1", 1, step["from"]), now)
        passed_on.append("suspect" in _queued(members, "m1"))
    while not suspect.is_gone and members.deadline is not None:
        now = max(now, members.deadline)
        members.expire(now)
    assert suspect.changed is not None
    return {"passed_on": passed_on, "dead_after_ms": suspect.changed // MILLISECOND}


def swim_probe(case: JsonMapping) -> JsonMapping:
    """Return the messages of one probe, and its outcome."""
    return _ProbeRun(case).run()


class _ProbeRun:
    """One SWIM probe, whose responses arrive at the times that the test case specifies."""

    def __init__(self, case: JsonMapping) -> None:
        self._case = case
        self._relays = {relay["node"]: relay for relay in case.get("relays") or ()}
        self._members = _member_list(Recorder())
        self._members.receive(ml.Alive(case["target"], "10.1.0.1", 1), 0)
        for number, relay in enumerate(self._relays.values(), 2):
            protocol = 3 if relay.get("old") else ml.PROTOCOL
            address = f"10.1.0.{number}"
            self._members.receive(ml.Alive(relay["node"], address, 1, protocol), 0)
        if case.get("state") == "suspect":
            self._members.receive(ml.Suspect(case["target"], 1, "x"), 0)
        self._members.health.score = case.get("health", 0)
        self._members.broadcasts = BroadcastQueue(is_named=True)
        self._now: Instant = 0
        self._answers: list[tuple[Instant, int, str]] = []
        self._sent: list[str] = []

    def run(self) -> JsonMapping:
        members, target = self._members, self._members.members[self._case["target"]]
        entropy = _RoundRobin("relays")
        probe = swim.Probe(members, target, 1, entropy, self._send, 0)
        handlers: dict[str, Callable[[], None]] = {
            "ack": probe.on_ack,
            "nack": probe.on_nack,
            "tcp": probe.on_stream_ack,
        }
        while probe.deadline is not None:
            suspicion = members.deadline
            if self._answers and self._answers[0][0] <= probe.deadline:
                self._now, _, answer = heapq.heappop(self._answers)
                handlers[answer]()
            elif suspicion is not None and suspicion < probe.deadline:
                self._now = suspicion
                members.expire(suspicion)
            else:
                self._now = probe.deadline
                probe.on_deadline(self._now)
        members.expire(self._now)
        return {
            "sent": self._sent,
            "took_ms": self._now // MILLISECOND,
            "health": members.health.score,
            "target": target.state.name.lower(),
            "queued": _queued(members, target.name),
        }

    def _send(self, to: ml.Member, message: swim.ProbeMessage) -> None:
        at = self._now // MILLISECOND
        match message:
            case swim.Ping(_, target, is_stream):
                self._sent.append(f"{at} {'tcp ' if is_stream else ''}ping {target}")
                self._answer(self._case, "tcp" if is_stream else "ack")
            case ml.Suspect(_, incarnation, accuser):
                self._sent.append(f"{at} suspect {incarnation} by {accuser} to {to.name}")
            case swim.IndirectPing(_, target, wants_nack):
                nack = " nack" if wants_nack else ""
                self._sent.append(f"{at} ask {to.name} to ping {target}{nack}")
                self._answer(self._relays[to.name], "ack")
                if wants_nack:
                    self._answer(self._relays[to.name], "nack")

    def _answer(self, data: JsonMapping, kind: str) -> None:
        if f"{kind}_ms" in data:
            at = self._now + data[f"{kind}_ms"] * MILLISECOND
            heapq.heappush(self._answers, (at, len(self._answers), kind))


class _RoundRobin(Entropy):
    """Draws every member once before it draws one again, so that all relays are asked."""

    _next = 0

    def choice(self, options: Any) -> Any:
        self._next += 1
        return options[self._next % len(options)]


# ── NetworkDB ────────────────────────────────────────────────────────────────────────────────────


def networkdb(case: JsonMapping) -> JsonMapping:
    """Return the events, the messages and the facts after each step."""
    recorder = Recorder()
    node = db.NetworkDB(NAME, ADDRESS, recorder)
    steps = []
    for step in case["steps"]:
        recorder.events = []
        sent: list[str] = []
        try:
            _run_step(node, step, sent)
            refused = False
        except db.InvalidOperation:
            refused = True
        answer = {"events": recorder.events, "sent": sent, "state": _network_facts(node)}
        steps.append({**answer, "refused": True} if refused else answer)
    return {"steps": steps}


def _run_step(node: db.NetworkDB, step: JsonMapping, sent: list[str]) -> None:
    name, network, time = step.get("node", ""), step.get("network", ""), step.get("ltime", 0)
    place = db.Key(network, step.get("table", ""), step.get("key", ""))
    match step["op"]:
        case "member_up":
            node.on_member_up(name, step["addr"])
        case "member_down":
            node.on_member_down(name, step["addr"])
        case "node_event":
            node.receive(db.NodeEvent(name, step["type"] == "leave", time))
        case "network_event":
            node.receive(db.NetworkEvent(name, network, step["type"] == "leave", time))
        case "table_event":
            node.receive(_table_event(step))
        case "bulk_sync":
            _send_sync(sent, name, node.on_bulk_sync(_sync(step, is_reply=False)))
        case "push_pull":
            _exchange_state(node, step, sent)
        case "join_network":
            _join(node, network, step.get("reply") or {}, sent)
        case "leave_network":
            node.leave_network(network)
        case "create":
            node.create(place, step.get("value", ""))
        case "update":
            node.update(place, step.get("value", ""))
        case "delete":
            node.delete(place)
        case "sweep":
            for _ in range(step["times"]):
                node.sweep()
        case "node_sweep":
            for _ in range(step["times"]):
                node.sweep_nodes()
        case unknown:
            raise ValueError(f"unknown operation {unknown}")


def _table_event(data: JsonMapping) -> db.TableEvent:
    return db.TableEvent(
        db.Change[data["type"].upper()],
        data["node"],
        data["network"],
        data["table"],
        data["key"],
        data.get("value", ""),
        data.get("ltime", 0),
        data.get("residual", 0),
    )


def _sync(data: JsonMapping, *, is_reply: bool) -> db.BulkSync:
    entries = tuple(map(_table_event, data.get("entries") or ()))
    networks = tuple(data.get("networks") or ())
    return db.BulkSync(data["node"], data.get("ltime", 0), networks, entries, is_reply)


def _exchange_state(node: db.NetworkDB, step: JsonMapping, sent: list[str]) -> None:
    ours = node.state(joins=step.get("join", False))
    sent.append(f"state @{ours.time}")
    for attachment in ours.attachments:
        leaving = " leaving" if attachment.leaves else ""
        sent.append(f"state {attachment.network} {attachment.node} @{attachment.time}{leaving}")
    attachments = [
        db.NetworkEvent(
            attachment["node"],
            attachment["network"],
            attachment.get("leaving", False),
            attachment["ltime"],
        )
        for attachment in step.get("attachments") or ()
    ]
    node.merge(db.NetworkState(step["node"], step.get("ltime", 0), tuple(attachments)))


def _join(node: db.NetworkDB, network: str, reply: JsonMapping, sent: list[str]) -> None:
    for peer in node.join_network(network):
        sync = node.bulk_sync(peer)
        _send_sync(sent, peer, sync)
        if sync is not None:
            answer = reply if reply.get("node") == peer else {"node": peer}
            node.on_bulk_sync(_sync(answer, is_reply=True))
    node.joined(network)


def _send_sync(sent: list[str], target: str, sync: db.BulkSync | None) -> None:
    if sync is None:
        return
    start = f"{'reply' if sync.is_reply else 'sync'} to {target}"
    sent.append(f"{start} @{sync.time} networks {','.join(sync.networks)}".rstrip())
    sent += [
        f"{start} {entry.network}/{entry.table}/{entry.key} {_text(entry)}"
        for entry in sync.entries
    ]


def _text(event: db.TableEvent) -> str:
    text = f"{event.change.name.lower()} {event.owner} @{event.time} {event.value}".rstrip()
    return f"{text} {event.residual}s" if event.change is db.Change.DELETE else text


def _network_facts(node: db.NetworkDB) -> dict[str, str]:
    facts = {
        "clock network": str(node.network_clock.time),
        "clock table": str(node.table_clock.time),
    }
    for peer in node.nodes.values():
        expiry = "" if peer.state is db.NodeState.ACTIVE else f" {peer.remaining // HOUR}h"
        facts[f"node {peer.name}"] = f"{peer.state.name.lower()} @{peer.time}{expiry}"
    for name, networks in node.attachments.items():
        for network, attachment in networks.items():
            expiry = f" leaving {attachment.remaining // SECOND}s" if attachment.leaves else ""
            facts[f"attached {network} {name}"] = f"@{attachment.time}{expiry}"
    for network, peers in node.peers.items():
        if peers:
            facts[f"peers {network}"] = " ".join(sorted(peers))
    for place, entry in node.entries.items():
        expiry = f" deleted {entry.remaining // SECOND}s" if entry.is_deleted else ""
        text = f"{entry.owner} @{entry.time} {entry.value}".rstrip()
        facts[f"entry {'/'.join(place)}"] = text + expiry
    for queue in node.table_queues.values():
        for event in queue.messages:
            facts[f"queued {event.network}/{event.table}/{event.key}"] = _text(event)
    for change in node.network_queue.messages:
        facts[f"queued {change.network} {change.node}"] = f"{_verb(change.leaves)} @{change.time}"
    nodes = [
        f"{_verb(message.leaves)} {message.node} @{message.time}"
        for message in node.node_queue.messages
    ]
    return {**facts, "queued nodes": ", ".join(sorted(nodes))} if nodes else facts


def _verb(leaves: bool) -> str:
    return "leave" if leaves else "join"


# ── service discovery and overlay ────────────────────────────────────────────────────────────────


def discovery(case: JsonMapping) -> JsonMapping:
    """Return the names, load balancers and open ports after each event of the endpoint table."""
    endpoints = {id: _endpoint(id, endpoint) for id, endpoint in case["endpoints"].items()}
    node, steps = dns.ServiceDiscovery(), []
    for step in case["steps"]:
        endpoint = endpoints[step["endpoint"]]
        match step["op"]:
            case "create" | "create_disabled":
                node.add(endpoint)
            case "disable":
                node.disable(endpoint)
            case "delete":
                node.remove(endpoint)
        steps.append({"state": _discovery_facts(node)})
    return {"steps": steps}


def _endpoint(id: str, data: JsonMapping) -> dns.Endpoint:
    ports = [
        dns.IngressPort(port["published"], port["target"], port.get("protocol", "tcp"))
        for port in data.get("ports") or ()
    ]
    return dns.Endpoint(
        id,
        data["network"],
        data["name"],
        data["ip"],
        data.get("service", ""),
        data.get("service_id", ""),
        data.get("vip", ""),
        tuple(ports),
        tuple(data.get("aliases") or ()),
        tuple(data.get("task_aliases") or ()),
    )


def _discovery_facts(node: dns.ServiceDiscovery) -> dict[str, str]:
    facts = {f"name {net} {name}": _listed(node.resolve(net, name)) for net, name in node.names}
    for network, address in node.addresses:
        facts[f"address {network} {address}"] = _listed(node.reverse(network, address))
    for key, binding in node.services.items():
        ports = [f"{port.published}:{port.target}/{port.protocol.upper()}" for port in key.ports]
        for network, balancer in binding.balancers.items():
            name = f"{network} {key.id} {','.join(ports)}".rstrip()
            listed = [
                f"{id} {address}" + (" disabled" if id in balancer.disabled else "")
                for id, address in balancer.endpoints.items()
            ]
            virtual_ip = balancer.virtual_ip or "-"
            facts[f"service {name}"] = f"{virtual_ip}: {', '.join(sorted(listed))}"
            if balancer.weights is not None:
                servers = [f"{ip} weight {weight}" for ip, weight in balancer.weights.items()]
                facts[f"ipvs {name}"] = ", ".join(sorted(servers)) or "none"
    for network in dict.fromkeys(network for network, _ in node.virtual_ips):
        addresses = [address for where, address in node.virtual_ips if where == network]
        facts[f"vips {network}"] = _listed(addresses)
    ports = [f"{port.published}/{port.protocol}" for port in node.open_ports]
    return {**facts, "open ports": _listed(dict.fromkeys(ports))} if ports else facts


def _listed(texts: Iterable[str]) -> str:
    return " ".join(sorted(texts))


def overlay_peers(case: JsonMapping) -> JsonMapping:
    """Return a network's peers, and the kernel's neighbor and FDB entries, after each event."""
    node, steps = overlay.OverlayPeers("192.168.0.1"), []
    for step in case["steps"]:
        address, endpoint = step["ip"], step["endpoint"]
        match step["op"]:
            case "create":
                node.add(address, overlay.Peer(endpoint, step["host"]))
            case "update" | "delete":
                node.remove(address, overlay.Peer(endpoint, step["host"]))
            case "local_join":
                node.join(address, endpoint)
            case "local_leave":
                node.leave(address, endpoint)
        facts = {f"peer {ip}": _claims(peers) for ip, peers in node.peers.items()}
        for ip, host in node.reachable.items():
            mac = overlay.derive_mac_address(ip)
            facts |= {f"neighbor {ip}": mac, f"fdb {mac}": host}
        steps.append({"state": facts})
    return {"steps": steps}


def _claims(peers: Iterable[overlay.Peer]) -> str:
    listed = [f"{peer.endpoint} {f'on {peer.host}' if peer.host else 'here'}" for peer in peers]
    return ", ".join(sorted(listed))
