"""Replay the recordings of a real engine as one session, and list the responses that differ.

    python -m tests.serve.recordings [--client /usr/bin/docker]

The recordings were made one after another on three machines. `gaps.py` has the steps that were
taken between them. Ids, tokens and keys from responses are used in later requests. If a command
polls with the same request, only the last response is compared.
"""

import argparse
import base64
import json
import lzma
import re
import time
from collections import Counter
from functools import cache
from pathlib import Path
from urllib.parse import quote, unquote

from tests.paths import DATA
from tests.serve import gaps
from tests.serve.served import served

RECORDING = DATA / "engine-api.jsonl.xz"
NODES = {"node-1": "m1", "node-2": "w1", "node-3": "w2"}
RANDOM = re.compile(
    r"SWMKEY-1-[\w+/]{43}|\b(?:[0-9a-f]{64}|[0-9a-z]{50}|[0-9a-z]{25}|[0-9a-f]{12})\b"
)
TIME = re.compile(r"20\d\d-\d\d-\d\d[T ][\d:.]+(Z|\+00:00| \+0000 (utc|UTC))")
OF_THE_MACHINE = re.compile(
    r"/version\.(?!ApiVersion|Os|Arch)|/(images|system/df|volumes)|/top\."
    r"|/info\.(ID|Containers|Images|DriverStatus|NFd|NGoroutines|NEventsListener|KernelVersion"
    r"|OperatingSystem|OSVersion|ServerVersion|\w+Commit)"
    r"|\.(EngineVersion|GraphDriver|Config\.Env)"
    r"|\.(Status\.Addr|Peers)|/bridge\.Containers"  # the three engines shared one kernel
)
OF_CHANCE = re.compile(
    r"\.(Version\.Index|PID|Pid|TrustRoot|CertIssuerPublicKey|MacAddress|IPAddress|IPv4Address"
    r"|Addresses|EndpointIP|VirtualIPs\.Addr|LocalLBIndex|time|timeNano)$"
    r"|containers/json\.(Created|Status)$|/stats\.\w+\.(?!online_cpus|limit)"
)
"""At these places, fields and types must be equal, but not values."""
POLL_LIMIT = 40
HEADERS = ("Api-Version", "Ostype", "Docker-Experimental", "Content-Type", "Cache-Control")


@cache
def records():
    text = lzma.decompress(RECORDING.read_bytes()).decode()
    for recorded, own in NODES.items():
        text = re.sub(rf"{recorded}\b", own, text)
    return [json.loads(line) for line in text.splitlines()]


def masked(text):
    text = re.sub(
        r"\b(?!app|ign)[a-z]+_(?!gwbridge|started|paused|completed)[a-z]+\b", "<name>", text
    )
    text = re.sub(r"\b\w(?= is ambiguous)|(?<=provided prefix: )\w\b", "<letter>", text)
    return TIME.sub("<time>", RANDOM.sub(lambda found: f"<{len(found[0])}>", text))


def frames(data):
    """Return the lines of a log with their streams, in a fixed order."""
    lines = []
    while data[:1] in (b"\1", b"\2"):
        end = 8 + int.from_bytes(data[4:8])
        lines.append(f"{data[0]} {masked(data[8:end].decode())}")
        data = data[end:]
    return sorted(lines) + [data.decode()] * bool(data)


def printed(text):
    """Return the lines of a client's output without ids, times, padding and progress bars."""
    text = re.sub(r"(?i)(less than a|about an?|\d+) (second|minute|hour)s?", "<span>", masked(text))
    text = re.sub(
        r'"Index": \d+|20\.10(\.24\+dfsg1|\.24)?|\x1b\[\d*\w|\S*[\w+/]{40}\S*|\S+==?\n', "", text
    )
    text = re.sub(r"(?m)^[0-9a-z]{12}\b|[0-9a-z]{12}(?=@)", "<12>", text.replace("\r", "\n"))
    text = re.sub(r"[mw]\d(?= +(Running|Shutdown|Complete) )", "<some node>", text)
    lines = [" ".join(line.split()) for line in text.splitlines()]
    progress = re.compile(r"overall progress|\d+/\d+:|<12>:|verify: Waiting|$")
    return sorted(line for line in lines if not progress.match(line))


class Player:
    def __init__(self, server, client=None):
        self.server, self.client, self.records = server, client, records()
        self.ids = {}
        self.letters = {}
        """First letters that two ids share."""
        self.differences = {}
        """By record id."""
        self.counts = Counter()

    def play(self):
        for record in self.records:
            self.record, id = record, record["id"]
            for step in gaps.BEFORE.get(id, ()):
                step(self)
            if id in gaps.NOT_PLAYED:
                continue
            self.counts["records"] += 1
            if self.client and self.record["cli"] == "20.10.24" and gaps.can_run(self.record):
                self._run_client()
            else:
                self._send_requests()
        return self

    def translated(self, text):
        return RANDOM.sub(lambda found: self._own(found[0]), text)

    def _own(self, prefix):
        matches = (own[: len(prefix)] for id, own in self.ids.items() if id.startswith(prefix))
        return self.ids.get(prefix) or next(matches, prefix)

    def _differs(self, place, recorded, own):
        text = f"{place}: recorded {str(recorded)[:200]}, found {str(own)[:200]}"
        self.differences.setdefault(self.record["id"], []).append(text)

    def _run_client(self):
        record = self.record
        self.counts["client commands"] += 1
        line, stdin = self.translated(record["command"]), self.translated(record["stdin"] or "")
        line = re.sub(r"(?<= )\w$", lambda found: self.letters.get(found[0], found[0]), line)
        start = self.server.get("/simswarm/status")["time"]
        done = self.server.shell(self.client, line, record["node"], stdin)
        if any("_up-to-date" in exchange["path"] for exchange in record["exchanges"]):
            # The client polls for some real time. Go on at a time that doesn't depend on that.
            self.server.post("/simswarm/advance", {"until": f"{int(start) + 150}s"})
        if done.returncode != record["exit"]:
            self._differs("exit code", record["exit"], done.returncode)
        if " create " in line:
            self._learn(record["stdout"][:25], done.stdout[:25])
        for exchange in record["exchanges"]:  # for the ids and tokens that later requests use
            if exchange["status"] == 200 and re.search("/swarm(/unlockkey)?$", exchange["path"]):
                own = self.server.get(exchange["path"], record["node"])
                self._learn(json.dumps(exchange["response_body"]), json.dumps(own))
        recorded = Counter(printed(record["stdout"] + record["stderr"]))
        own = Counter(printed(done.stdout + done.stderr))
        if recorded != own:
            self._differs("output", list(recorded - own), list(own - recorded))

    def _send_requests(self):
        exchanges = self.record["exchanges"]
        last = {(item["method"], item["path"]): item for item in exchanges}
        clock = 0
        for exchange in exchanges:
            is_poll = exchange["method"] == "GET" and last["GET", exchange["path"]] is not exchange
            if re.search("/(attach|wait)", exchange["path"]):
                continue  # it stays open during the next request; see test_responses.py
            if is_poll or (exchange["path"] == "/_ping" and self.record["cli"]):
                continue
            if exchange.get("cut_by_client") and not exchange.get("response_body"):
                continue
            if self.record["id"] in gaps.AWAITED and exchange["method"] == "GET":
                self._poll(exchange)
                continue
            if (at := exchange.get("last_t", exchange["t"])) > clock + 1:
                self.server.advance(f"{at - clock:.3f}s")
                clock = at
            self._exchange(exchange)

    def _poll(self, exchange):
        """Repeat a read until it gets the recorded answer. Each one lets time pass."""
        earlier = self.differences.get(id := self.record["id"], [])
        for _ in range(POLL_LIMIT):
            self.differences.pop(id, None)
            self._exchange(exchange)
            if id not in self.differences:
                break
        if found := earlier + self.differences.get(id, []):
            self.differences[id] = found

    def _path(self, exchange):
        path = self.translated(unquote(exchange["path"]))
        path = re.sub(r'(?<=[/"])[0-9a-z]{4,8}(?=$|[?"])', lambda found: self._own(found[0]), path)
        for letter, own in self.letters.items():
            path = re.sub(rf'(?<=[/"]){letter}(?=$|[?"/])', own, path)
        if re.search(r"/update\?.*version=\d", path):
            current = self.server.send(
                "GET", path.partition("/update")[0], node=self.record["node"]
            )
            index = current.body["Version"]["Index"] if current.status == 200 else 1
            index += "out of sequence" in str(exchange["response_body"])
            path = re.sub(r"version=\d+", f"version={index}", path)
        path = re.sub(r"(since|until)=\d{10}[\d.]*", rf"\1={time.time() - 1:.0f}", path)
        return quote(path.replace("follow=1&", ""), safe="/?&=:")

    def _exchange(self, exchange):
        self.counts["answers"] += 1
        body, recorded = exchange["request_body"], exchange.get("response_body")
        if body is not None:
            text = body["$text"] if "$text" in body else json.dumps(body, ensure_ascii=False)
            text = re.sub(
                r"A+\.\.\.\[(\d+) characters in all, cut\]", lambda cut: "A" * int(cut[1]), text
            )
            body = self.translated(text).encode()
        stdin = b"".join(map(_bytes, exchange.get("sent") or ()))
        answer = self.server.send(
            exchange["method"], self._path(exchange), body, self.record["node"], stdin=stdin
        )
        place = masked(exchange["path"].partition("?")[0].removeprefix("/v1.41"))
        status, own = exchange["status"], answer.body
        if status == 101:  # without the header Upgrade, the same stream follows the status 200
            data = b"".join(map(_bytes, exchange["received"]))
            status, recorded = 200, {"$base64": base64.b64encode(data)}
        if status == 500 and place.startswith("/distribution"):
            status, recorded = 404, {"message": "manifest unknown"}  # that engine had no internet
        if answer.status != status:
            self._differs(f"{place} status", (status, recorded), (answer.status, own))
            return
        for name in HEADERS if exchange["status"] != 101 else ():
            if answer.headers.get(name) != exchange["response_headers"].get(name):
                self._differs(
                    name, exchange["response_headers"].get(name), answer.headers.get(name)
                )
        if isinstance(recorded, dict) and recorded.keys() & {"$text", "$base64"}:
            recorded, own = frames(_bytes(recorded)), frames(own or b"")
        self.compare(place, recorded, own)

    def _learn(self, recorded, own):
        self.ids.update(zip(RANDOM.findall(recorded), RANDOM.findall(own), strict=False))

    def compare(self, place, recorded, own):
        is_free = OF_THE_MACHINE.search(place) or OF_CHANCE.search(place)
        is_free = is_free or gaps.is_free(self.record["id"], place)
        if type(recorded) is not type(own):
            if not (OF_THE_MACHINE.search(place) and None in (recorded, own)):
                self._differs(place, recorded, own)
        elif isinstance(recorded, dict) and re.fullmatch(r"/networks[^.]*\.Containers", place):
            self._compare_lists(f"{place}.*", list(recorded.values()), list(own.values()))
        elif isinstance(recorded, dict):
            if recorded.keys() != own.keys():
                self._differs(place, recorded.keys() - own.keys(), own.keys() - recorded.keys())
            for key in sorted(recorded.keys() & own.keys()):
                self.compare(f"{place}.{key}", recorded[key], own[key])
        elif isinstance(recorded, list):
            self._compare_lists(place, recorded, own)
        elif isinstance(recorded, str) and masked(recorded) == masked(own):
            if not re.search(r"tasks.*NodeID|Labels|Names?$|message", place):
                self._learn(recorded, own)
        elif recorded != own and not (is_free and not place.endswith(".message")):
            self._differs(place, recorded, own)

    def _compare_lists(self, place, recorded, own):
        if place == "/networks/prune.NetworksDeleted":  # their order depends on random ids
            recorded, own = sorted(recorded), sorted(own)
        if place == "/tasks":
            recorded, own = gaps.lasting_tasks(recorded), gaps.lasting_tasks(own)
        groups = {}
        for side, items in enumerate((recorded, own)):
            for item in items:
                groups.setdefault(self._identity(item), ([], []))[side].append(item)
        unequal = {key: pair for key, pair in groups.items() if len(pair[0]) != len(pair[1])}
        if unequal and not OF_THE_MACHINE.search(place):
            sides = (
                {key: len(pair[side]) for key, pair in unequal.items() if pair[side]}
                for side in (0, 1)
            )
            self._differs(f"{place} items", *sides)
        for pair in groups.values():
            for items in zip(*pair, strict=False):
                self.compare(place, *items)

    def _identity(self, item):
        """Return a key for items of lists whose order depends on random ids."""
        match item:
            case {"ServiceID": service, "Status": {"State": state}}:
                return self.ids.get(service, service)[:6], state
            case {"Description": {"Hostname": name}} | {"Spec": {"Name": name}}:
                return masked(name), "Mounts" in str(item)
            case {"File": {"Name": name}}:  # the client sends them in any order
                return name
            case {"Names": [name]} | {"Name": name} | {"NodeID": _, "Addr": name}:
                return masked(name)
        return None


def _bytes(body):
    return body["$text"].encode() if "$text" in body else base64.b64decode(body["$base64"])


def play(client=None, *options):
    with served(Path(__file__).with_name("recorded-machines.yaml"), *options) as server:
        return Player(server, client).play()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--client", help="run the commands of client 20.10.24 with this binary")
    player = play(parser.parse_args().client)
    for id, differences in player.differences.items():
        for difference in dict.fromkeys(differences):
            print(f"{id} ({gaps.reason(id, difference) or 'UNEXPLAINED'}) {difference!r}")
    print(
        dict(player.counts),
        f"{len(player.differences)} records differ,",
        len(gaps.NOT_PLAYED),
        "are not played",
    )
