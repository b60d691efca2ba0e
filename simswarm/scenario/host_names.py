"""Finds the words that a container's variables and command use as host names.

    DB_HOST=db    postgres://app@db:5432/shop    --backend=api:80    -h db    tasks.zk

A word counts if its form shows that it is a host (a URL, a port, `tasks.`), or if the name of its
variable or flag does. So `POSTGRES_USER=postgres` and `command: worker` name no host.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.swarm.model.secrets_configs import FINGERPRINT_LENGTH, fingerprint
from simswarm.swarm.model.specs import ContainerSpec

_HOST_KEY = re.compile(
    r"(HOST(NAME)?|SERVER|ADDR(ESS)?(ES)?|UR[LI]|ENDPOINT|UPSTREAM|BACKEND|BROKER|_SERVICE"
    r"|(^|_)(IP|DSN|NODES|SEED|PEER|TARGET|CONNECT|JOIN|MASTER|PRIMARY|REPLICAOF|SLAVEOF|PROXY"
    r"|PROXY_PASS|GATEWAY|HOST_NAME|SOURCE|TO))S?(_?[0-9]+)?$"
    r"|(^|_)HOSTS?_|^(H|DB|DATABASE|CACHE|API)$"
)
"""Names of variables and flags whose value is a host."""
_OTHER_KEY = re.compile(
    r"(^|_)(ALLOW(ED)?|TRUSTED|WHITELIST|CORS|ORIGINS|NO_PROXY|VIRTUAL|LETSENCRYPT|PUBLIC"
    r"|ADVERTISED?|LISTEN(ERS?)?|BIND)(_|$)"
    r"|(USER(NAME)?|PASSW(OR)?D|(?<!PROXY_)PASS|SECRET|TOKEN|IMAGE|VERSION|(^|_)TAG)$"
    r"|^(APP|DD|LOG|OTEL)_SERVICE$"
)
"""Names whose value is never something that the container calls, whatever it looks like."""
_EACH_KEY = re.compile(r"SHARD|WAIT")
"""Names of lists in which no host can replace another."""
_CREDENTIALS = re.compile(r"(?<=://)[^/\s]*@")
_WORDS = re.compile(r"""[^\s;"'`&|()\[\]{}]+""")
_SETTING = re.compile(r"-*([\w.-]+)=(.*)")
_ADDRESS = re.compile(
    r"(?:(?P<scheme>[\w+:.-]*://)|(?P<user>[^@/:]*:[^@]*@))?"
    r"(?P<host>[A-Za-z0-9][\w.-]*)(?P<port>:[0-9]{1,5})?(?P<rest>[/?:].*)?"
)
_LOWEST_PORT = 80
"""A smaller number after an unexplained name is more likely a tag: `redis:7`."""
_LONGEST = 4096
"""Longer words are data, such as certificates."""
_FINGERPRINT = f"[0-9a-f]{{{FINGERPRINT_LENGTH}}}"
_ENCODED_LIST = re.compile(f"(?<={_FINGERPRINT})-host-({_FINGERPRINT}(?:-or-{_FINGERPRINT})*)")
_CONNECTION_STRING = re.compile(r"://|@tcp\(|(?i:password|pwd)=")


class Mention(NamedTuple):
    """A host name in a variable or a command."""

    host: str
    """The host name; its fingerprint if the value was redacted."""
    place: str
    """The name of the variable, or `command`."""
    address: str
    """The host with its scheme and port, and without user, password and path."""
    setting: str
    """Equal for the hosts of one list: those of one variable, or of one word of a command."""

    @property
    def evidence(self) -> str:
        """The mention for a reader: `DB_HOST=db`, `api:80 in its command`."""
        if self.place == "command":
            return f"{self.address} in its command"
        return f"{self.place}={self.address}"


def mentions(container: ContainerSpec) -> Iterator[Mention]:
    """Yield the host names in a container's variables, then those in its command."""
    for variable in container.env:
        name, _, value = variable.partition("=")
        if not _OTHER_KEY.search(_key(name)):
            yield from _in_text(value, name, _key(name))
    yield from _in_text(" ".join((*container.command, *container.args)), "command", "")


def encode_hosts(name: str, value: str) -> str:
    """Return the fingerprints of the hosts in a variable, as a suffix for the value's fingerprint.

    The suffix has `-host-A-or-B` for each list of hosts. It needs no quoting, so `mentions` finds
    it wherever a stack interpolates the variable.
    """
    key = _key(name)
    if _OTHER_KEY.search(key):
        # Fingerprints of a password's parts would make the password easier to guess. But a stack
        # may pass on a connection string under another name: `DATABASE_URL: ${DB_SECRET}`.
        if not _CONNECTION_STRING.search(value):
            return ""
        key = ""
    lists: dict[str, list[str]] = {}
    for mention in _in_text(value, name, key):
        lists.setdefault(mention.setting, []).append(fingerprint(mention.host.lower().encode()))
    return "".join(f"-host-{'-or-'.join(hosts)}" for hosts in lists.values())


def strip_encoded_hosts(text: str) -> str:
    """Remove the suffixes of `encode_hosts` from a text, leaving the fingerprints of the values."""
    return _ENCODED_LIST.sub("", text)


def _key(name: str) -> str:
    """Return the name of a variable or flag in one spelling: `--db-host` and `dbHost` as
    `DB_HOST`."""
    return re.sub(r"[-.]|(?<=[a-z])(?=[A-Z])", "_", name.lstrip("-")).upper()


def _in_text(text: str, place: str, own_key: str) -> Iterator[Mention]:
    text = _CREDENTIALS.sub("", text)
    words = [word for word in _WORDS.findall(text) if len(word) <= _LONGEST]
    for index, word in enumerate(words):
        key, before = own_key, words[index - 1] if index else ""
        if assigned := _SETTING.fullmatch(word):
            key, word = _key(assigned[1]), assigned[2]
        elif before.startswith("-") and "=" not in before:
            key = _key(before)
        if _OTHER_KEY.search(key):
            continue
        after = words[index + 1] if index + 1 < len(words) else ""
        # as in `nc -z db 5432`
        is_probed = before.startswith("-z") and after.isdecimal()
        for item in word.split(","):
            for number, hosts in enumerate(_ENCODED_LIST.findall(item)):
                for host in hosts.split("-or-"):
                    setting = _list_name(place, key, index, host)
                    yield Mention(host, place, host, f"{setting} {number}" if number else setting)
            found = _ADDRESS.fullmatch(item.rpartition("=")[2] if "?" not in item else item)
            if found and (is_probed or _is_host(found, key)):
                address = f"{found['scheme'] or ''}{found['host']}{found['port'] or ''}"
                setting = _list_name(place, key, index, address)
                yield Mention(found["host"], place, address, setting)


def _list_name(place: str, key: str, word_index: int, address: str) -> str:
    if _EACH_KEY.search(key):
        return f"{place} {key} {address}"
    return f"{place} {word_index if place == 'command' else key}"


def _is_host(address: re.Match[str], key: str) -> bool:
    host, port = address["host"], address["port"]
    if address["scheme"]:
        return not address["scheme"].startswith(("file:", "unix:", "sqlite:", "s3:"))
    if address["user"] or host.startswith("tasks.") or (port and int(port[1:]) >= _LOWEST_PORT):
        return True
    is_named = _HOST_KEY.search(key) is not None or key == _key(host)
    return is_named and (bool(port) or not address["rest"])
