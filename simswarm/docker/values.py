"""Parse the values of docker's flags and of Compose: sizes, durations, ports, mounts, key=value.

Every function reads one text and returns a value of the model, or raises `BadValue` with docker's
own words.

Source: docker/cli opts (port.go, mount.go, opts.go), docker/go-units, Go's time, strconv and
encoding/csv; texts recorded from docker 20.10.24. Not here: dates (`dates.py`).
"""

from __future__ import annotations

import ipaddress
import re
import struct
from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction
from typing import TypeAlias, TypeVar, get_args

from simswarm.docker.flags import FALSE, TRUE, BadRequest, BadValue, quoted
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.numerals import scaled, whole_number
from simswarm.swarm.base.time import HOUR, MICROSECOND, MILLISECOND, MINUTE, SECOND, Duration
from simswarm.swarm.base.values import labels
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import GenericResource, Mount, Port, PortMode, PortProtocol

Pair: TypeAlias = tuple[str, str]
WordT = TypeVar("WordT", bound=str)

UINT_MAX = 2**64 - 1
MAX_REPLICAS = 100_000
"""A run with this many tasks takes minutes and a gigabyte."""
_INT_MIN = -(2**63)
_UNITS = {
    "ns": 1,
    "us": MICROSECOND,
    "µs": MICROSECOND,
    "μs": MICROSECOND,
    "ms": MILLISECOND,
    "s": SECOND,
    "m": MINUTE,
    "h": HOUR,
}
_DURATION_PART = re.compile(r"(\d+\.?\d*|\.\d+)([^\d.]*)", re.ASCII)
_SIZE = re.compile(r"(\d{1,99}(?:\.\d{1,9})?)\s?(?:([kmgtp])i?)?b?", re.IGNORECASE | re.ASCII)
_BINARY = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}
_RATIONAL = re.compile(
    r"[-+]?(\d{1,30}(\.\d{0,30})?|\.\d{1,30})(e[-+]?\d{1,2}|/\d{1,30})?", re.ASCII
)
_PROTOCOLS: Mapping[str, PortProtocol] = {one: one for one in get_args(PortProtocol)}
_MODES: Mapping[str, PortMode] = {one: one for one in get_args(PortMode)}
MOUNT_KINDS = ("bind", "volume", "tmpfs", "npipe")
_MOUNT_OPTIONS = ("bind", "volume", "tmpfs")


def duration(text: str) -> Duration:
    """Parse a duration like Go's time.ParseDuration."""
    invalid = BadValue(f"time: invalid duration {quoted(text)}")
    digits = text[1:] if text.startswith(("+", "-")) else text
    if digits == "0":
        return 0
    if not digits or len(digits) > 64:
        raise invalid
    total, at = 0, 0
    while at < len(digits):
        piece = _DURATION_PART.match(digits, at)
        if piece is None:
            raise invalid
        number, unit = piece.groups()
        if not unit:
            raise BadValue(f"time: missing unit in duration {quoted(text)}")
        if unit not in _UNITS:
            raise BadValue(f"time: unknown unit {quoted(unit)} in duration {quoted(text)}")
        total += scaled(number, _UNITS[unit])
        at = piece.end()
    if total >= 2**63:
        raise invalid
    return -total if text.startswith("-") else total


def non_negative_duration(text: str) -> Duration:
    """Parse a duration that docker's client refuses if it is negative."""
    found = duration(text)
    if found < 0:
        raise BadValue("duration cannot be negative")
    return found


def size(text: str) -> int:
    """Parse an amount of memory, in powers of 1024. One that overflows 64 bits becomes the smallest
    negative number, as in docker: the swarm refuses that."""
    found = _SIZE.fullmatch(text)
    if found is None:
        raise BadValue(f"invalid size: '{text}'")
    bytes_ = scaled(found[1], 1024 ** _BINARY[(found[2] or "").lower()])
    return bytes_ if bytes_ < 2**63 else _INT_MIN


def nano_cpus(text: str) -> int:
    """Parse a number of processors; return billionths."""
    try:
        if not _RATIONAL.fullmatch(text):
            raise ValueError
        found = Fraction(text) * 10**9
    except (ValueError, ZeroDivisionError):
        raise BadValue(f"failed to parse {text} as a rational number") from None
    if found.denominator != 1 or abs(found) >= 2**63:
        raise BadValue("value is too precise")
    return int(found)


def unsigned(text: str, base: int = 0) -> int:
    """Parse a number like Go's strconv.ParseUint. With base 0, `0x10`, `010` and `1_000` are
    numbers, too."""
    return _parse_int(text, "Uint", 0, UINT_MAX, base)


def _parse_int(text: str, kind: str, minimum: int, maximum: int, base: int = 0) -> int:
    refused = f"strconv.Parse{kind}: parsing {quoted(text)}"
    sign, letters = "[-+]?" if minimum < 0 else "", r"\w" if base == 0 else "[0-9]"
    digits = text if base else re.sub(r"^([-+]?)0(?=_?[0-7])", r"\g<1>0o", text)
    try:
        found = int(
            digits if re.fullmatch(rf"{sign}[0-9]{letters}*", digits, re.ASCII) else "", base
        )
    except ValueError:
        raise BadValue(f"{refused}: invalid syntax") from None
    if not minimum <= found <= maximum:
        raise BadValue(f"{refused}: value out of range")
    return found


def replicas(text: str, base: int = 0) -> int:
    """Parse a number of tasks.

    Raises:
        Unsupported: it is too large for a simulation.
    """
    count = unsigned(text, base)
    if count > MAX_REPLICAS:
        raise Unsupported(f"more than {MAX_REPLICAS:,} replicas of a service are not supported")
    return count


def integer(text: str) -> int:
    """Parse a number like Go's strconv.ParseInt with base 0."""
    return _parse_int(text, "Int", _INT_MIN, -_INT_MIN - 1)


def ratio(text: str) -> float:
    """Parse a number like Go's strconv.ParseFloat; docker keeps 32 bits of it."""
    if not re.fullmatch(
        r"[-+]?(\d{1,99}\.?\d{0,99}|\.\d{1,99})(e[-+]?\d{1,9})?", text, _ASCII_ANY_CASE
    ):
        raise BadValue(f"strconv.ParseFloat: parsing {quoted(text)}: invalid syntax")
    try:
        single = struct.pack("<f", float(text))
    except OverflowError:
        raise BadValue(f"strconv.ParseFloat: parsing {quoted(text)}: value out of range") from None
    (kept,) = struct.unpack("<f", single)
    shortened = (float(f"{kept:.{digits}g}") for digits in range(1, 10))
    return next(one for one in shortened if struct.pack("<f", one) == single)


_ASCII_ANY_CASE = re.ASCII | re.IGNORECASE


def key_value(text: str) -> Pair:
    """Parse `key=value`; without `=` the value is empty."""
    key, _, value = text.partition("=")
    return key, value


def label(text: str) -> Pair:
    """Parse a label `key=value` where docker checks the key."""
    key, value = key_value(text)
    bare = key.lstrip(" \t")
    if not bare:
        raise BadValue(f"invalid label '{text}': empty name")
    if " " in bare or "\t" in bare:
        raise BadValue(f"label '{bare}' contains whitespaces")
    return key, value


def comma_separated(text: str) -> list[str]:
    """Split a text at commas that are not in quotes, like Go's encoding/csv: `a,"b=1,2"`."""
    text = text.lstrip("\r\n")
    if not text:
        raise BadValue("EOF")
    found, at = [], 0
    while True:
        if text.startswith('"', at):
            field, at = _in_quotes(text, at + 1)
        else:
            end = re.compile(r"[^,\n]*").match(text, at)
            assert end is not None, "an empty field matches"
            field = end[0]
            if '"' in field:
                raise _csv_error(text, at + field.index('"'), 'bare " in non-quoted-field')
            at = end.end()
        found.append(field)
        if not text.startswith(",", at):
            return found
        at += 1


def _in_quotes(text: str, at: int) -> tuple[str, int]:
    """Read a field that began with a quote; two quotes in it stand for one."""
    field = ""
    while True:
        end = text.find('"', at)
        if end < 0:
            raise _csv_error(text, len(text), _STRAY_QUOTE)
        field += text[at:end]
        if text.startswith('""', end):
            field, at = field + '"', end + 2
        elif text[end + 1 : end + 2] in ("", ",", "\n"):
            return field, end + 1
        else:
            raise _csv_error(text, end, _STRAY_QUOTE)


_STRAY_QUOTE = 'extraneous or missing " in quoted-field'


def _csv_error(text: str, at: int, reason: str) -> BadValue:
    column = len(text[:at].encode()) + 1
    return BadValue(f"parse error on line 1, column {column}: {reason}")


def reference(text: str, kind: str) -> Reference:
    """Parse a reference to a secret or config: `pw`, or `source=pw,target=db,uid=70,mode=0400`."""
    parts = comma_separated(text)
    fields = {"source": "", "target": "", "uid": "0", "gid": "0", "mode": "0444"}
    if len(parts) == 1 and "=" not in text:
        return Reference("", parts[0], parts[0])
    for part in parts:
        key, equals, value = part.partition("=")
        key = {"src": "source"}.get(key.lower(), key.lower())
        if not equals:
            raise BadValue(f"invalid field '{part}' must be a key=value pair")
        if key not in fields:
            raise BadValue(f"invalid field in {kind} request: {key}")
        if key == "mode":
            _mode(value)
        fields[key] = value
    if not fields["source"]:
        raise BadValue("source is required")
    return Reference(
        id="",
        name=fields["source"],
        file=fields["target"] or fields["source"],
        uid=fields["uid"],
        gid=fields["gid"],
        mode=_mode(fields["mode"]),
    )


def _mode(text: str) -> int:
    try:
        return _parse_int(text, "Uint", 0, 2**32 - 1)
    except BadValue as error:
        raise BadValue(f"invalid mode specified: {error}") from None


def variable(text: str) -> str:
    """Check an environment variable `NAME=value`."""
    if text.startswith("=") or not text:
        raise BadValue(f"invalid environment variable: {text}")
    return text


Lookup: TypeAlias = Callable[[str], str | None]
"""Returns a variable of the client's environment; None: there is none of this name."""


def fill_from_environment(texts: Iterable[str], variable: Lookup) -> tuple[str, ...]:
    """Add the value of the client's environment to names without a value, if there is one."""
    found = []
    for text in texts:
        value = None if "=" in text else variable(text)
        found.append(text if value is None else f"{text}={value}")
    return tuple(found)


def variables(content: bytes, variable: Lookup = lambda name: None) -> tuple[str, ...]:
    """Parse a file of variables, one a line; `#` begins a comment.

    A name without a value gets that of the client's environment; if there is none, it is left out.

    Source: docker/cli opts/file.go.
    """
    found = []
    for number, line in enumerate(content.removeprefix(b"\xef\xbb\xbf").split(b"\n"), 1):
        try:
            text = line.removesuffix(b"\r").decode().lstrip()
        except UnicodeDecodeError:
            raise BadValue(f"invalid utf8 bytes at line {number}") from None
        name, equals, _ = text.partition("=")
        if not text or text.startswith("#"):
            continue
        if not name:
            raise BadValue(f"no variable name on line '{text}'")
        if " " in name or "\t" in name:
            raise BadValue(f"variable '{name}' contains whitespaces")
        outside = None if equals else variable(name)
        if equals:
            found.append(text)
        elif outside is not None:
            found.append(f"{name}={outside}")
    return tuple(found)


NO_PREFERENCE = 'placement preference must be of the format "<strategy>=<arg>"'


def spread(text: str) -> str:
    """Parse a placement preference `spread=node.labels.zone`."""
    strategy, equals, over = text.partition("=")
    if not equals:
        raise BadValue(NO_PREFERENCE)
    if strategy != "spread":
        raise BadValue(f"unsupported placement preference {strategy} (only spread is supported)")
    return over


def generic_resource(text: str) -> str:
    """Check the form of a reservation of generic resources: `gpu=2`."""
    if "=" not in text:
        raise BadValue(f"invalid generic-resource format `{text}` expected `name=value`")
    return text


def generic_resources(texts: Iterable[str]) -> tuple[GenericResource, ...]:
    """Parse all reservations of generic resources.

    Source: swarmkit api/genericresource/parse.go.

    Raises:
        BadRequest: one isn't a count, or a kind is given twice.
    """
    found: dict[str, list[str]] = {}
    for text in texts:
        kind, *values = (one.strip() for one in text.split("="))
        if len(values) != 1:
            raise BadRequest(f"{_NO_RESOURCE}: incorrect term {text}, {_MALFORMED}")
        found.setdefault(kind, []).extend(values)
    return tuple(
        GenericResource(kind, _discrete_count(kind, values)) for kind, values in found.items()
    )


def _discrete_count(kind: str, values: list[str]) -> int:
    counts = [int(one) for one in values if re.fullmatch(r"[-+]?\d{1,18}", one, re.ASCII)]
    if not counts:
        raise BadRequest(
            f"invalid generic-resource request `{kind}={values[0]}`, "
            "Named Generic Resources is not supported for service create or update"
        )
    if len(values) > 1:
        what = f"'{kind}=[{' '.join(values)}]'"
        raise BadRequest(f"{_NO_RESOURCE}: mixed discrete and named resources in expression {what}")
    if counts[0] < 0:
        raise BadRequest(f"{_NO_RESOURCE}: cannot ask for negative resource {kind}")
    return counts[0]


_NO_RESOURCE = "invalid generic resource specification: could not parse GenericResource"
_MALFORMED = "missing '=' or malformed expression"


def ports(text: str, *, with_host: bool = False) -> tuple[Port, ...]:
    """Parse published ports, short (`8080:80/udp`, `3000-3002:80-82`) or long (`target=80,…`).
    `with_host`: ignore an address before them, as in stack files, instead of refusing it."""
    return (_long_port(text),) if LONG_FORM.search(text) else _short_ports(text, with_host)


LONG_FORM = re.compile(r"\w=\w", re.ASCII)
"""Tells `key=value,…` from the short form."""


def _long_port(text: str) -> Port:
    protocol, mode, target, published = _PROTOCOLS["tcp"], _MODES["ingress"], 0, 0
    for part in comma_separated(text):
        key, equals, value = part.partition("=")
        if not equals:
            raise BadValue(f"invalid field {part}")
        value = value.lower()
        match key.lower():
            case "protocol":
                protocol = _one_of("protocol", value, _PROTOCOLS)
            case "mode":
                mode = _one_of("publish mode", value, _MODES)
            case "target":
                target = _port_number(value)
            case "published":
                published = _port_number(value)
            case _:
                raise BadValue(f"invalid field key {key.lower()}")
    if not target:
        raise BadValue('missing mandatory field "target"')
    return Port(target, published, protocol, mode)


def _one_of(what: str, value: str, known: Mapping[str, WordT]) -> WordT:
    if value not in known:
        raise BadValue(f"invalid {what} value {value}")
    return known[value]


def _port_number(text: str) -> int:
    if not re.fullmatch(r"\d+", text, re.ASCII):
        raise BadValue(f"strconv.ParseUint: parsing {quoted(text)}: invalid syntax")
    number = whole_number(text, 65535)
    if number is None:
        raise BadValue(f"strconv.ParseUint: parsing {quoted(text)}: value out of range")
    return number


def _short_ports(text: str, with_host: bool) -> tuple[Port, ...]:
    """Parse `[host:]container`: ranges of one length, or one port of the container for all."""
    body, _, protocol = text.partition("/")
    address, _, pair = body.rpartition(":")
    address, _, host = address.rpartition(":")
    if not pair:
        raise BadValue(f"No port specified: {text}<empty>")
    _check_address(address)
    target = _port_range("container", pair)
    published = _port_range("host", host) if host else range(0)
    if len(published) not in (0, len(target)) and len(target) != 1:
        raise BadValue(f"Invalid ranges specified for container and host Ports: {pair} and {host}")
    known = _PROTOCOLS.get((protocol or "tcp").lower())
    if known is None:
        raise BadValue(f"Invalid proto: {protocol}")
    if address and not with_host:
        raise BadValue("hostip is not supported")
    many = max(len(target), len(published))
    return tuple(
        Port(target[at % len(target)], published[at] if published else 0, known)
        for at in range(many)
    )


def _check_address(text: str) -> None:
    """Check the address before two ports, which docker parses and then refuses."""
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if ":" in bare and bare is text:
        raise BadValue(f"Invalid ip address {text}: address {text}:: too many colons in address")
    try:
        if bare:
            ipaddress.ip_address(bare)
    except ValueError:
        raise BadValue(f"Invalid ip address: {text}") from None


def _port_range(side: str, text: str) -> range:
    first, _, last = text.partition("-")
    try:
        low, high = _port_number(first), _port_number(last or first)
    except BadValue:
        low, high = 1, 0
    if high < low:
        raise BadValue(f"Invalid {side}Port: {text}")
    return range(low, high + 1)


def mount(text: str) -> Mount:
    """Parse a mount `type=volume,source=db,target=/data[,readonly]`. An unknown type is accepted:
    the engine refuses it."""
    kind, source, target, driver, read_only = "volume", "", "", "", False
    options: dict[str, str] = {}
    mixed: dict[str, None] = {}
    for part in comma_separated(text):
        key, equals, value = part.partition("=")
        name = key.lower()
        if not equals and name not in _MOUNT_SWITCHES:
            raise BadValue(f"invalid field '{part}' must be a key=value pair")
        if name.partition("-")[0] in _MOUNT_OPTIONS:
            mixed[name.partition("-")[0]] = None
        match name:
            case "type":
                kind = value.lower()
            case "source" | "src":
                source = value
            case "target" | "dst" | "destination":
                target = value
            case "readonly" | "ro":
                read_only = not equals or _parse_bool(name, value)
            case "volume-nocopy" | "bind-nonrecursive":
                options[name.replace("-", ".")] = (
                    "true" if not equals or _parse_bool(name, value) else ""
                )
            case "bind-recursive":
                options |= _recursion(value)
            case "bind-propagation":
                options["bind.propagation"] = value.lower()
            case "volume-subpath":
                options["volume.subpath"] = value
            case "volume-driver":
                driver = value
            case "volume-label" | "volume-opt":
                own, _, value = value.partition("=")
                options[f"{'labels' if name == 'volume-label' else 'driver_opts'}.{own}"] = value
            case "tmpfs-size" | "tmpfs-mode":
                options[name.replace("-", ".")] = _tmpfs_number(name, value)
            case "consistency":
                pass
            case _:
                raise BadValue(f"unexpected key '{name}' in '{part}'")
    for what, value in (("type", kind), ("target", target)):
        if not value:
            raise BadValue(f"{what} is required")
    for one in ("volume", "bind", "tmpfs"):
        if one in mixed and one != kind:
            raise BadValue(f"cannot mix '{one}-*' options with mount type '{kind}'")
    _take_read_only_modes(options, read_only=read_only)
    kept_options = {
        key: value for key, value in options.items() if value or key.startswith(_MAY_BE_EMPTY)
    }
    return Mount(kind, source, target, read_only, driver, labels(kept_options))


_MOUNT_SWITCHES = ("readonly", "ro", "volume-nocopy", "bind-nonrecursive")
_MAY_BE_EMPTY = ("labels.", "driver_opts.")
"""Options with these names may be empty."""


def _recursion(text: str) -> dict[str, str]:
    """Return the options that a value of `bind-recursive` sets."""
    if text not in ("enabled", "disabled", "writable", "readonly"):
        known = '"enabled", "disabled", "writable", or "readonly"'
        raise BadValue(f"invalid value for bind-recursive: {text} (must be {known})")
    name = "bind.nonrecursive" if text == "disabled" else f"bind-recursive={text}"
    return {} if text == "enabled" else {name: "true"}


def _take_read_only_modes(options: dict[str, str], *, read_only: bool) -> None:
    """Check and remove `bind-recursive=writable` and `=readonly`: the engine doesn't store them."""
    needs = "option '{}' requires '{}' to be specified in conjunction"
    for name in ("bind-recursive=writable", "bind-recursive=readonly"):
        if not options.pop(name, ""):
            continue
        if not read_only:
            raise BadValue(needs.format(name, "readonly"))
        if name.endswith("readonly") and options.get("bind.propagation") != "rprivate":
            raise BadValue(needs.format(name, "bind-propagation=rprivate"))


def _parse_bool(name: str, text: str) -> bool:
    if text not in (*TRUE, *FALSE):
        raise BadValue(f"invalid value for {name}: {text}")
    return text in TRUE


def _tmpfs_number(name: str, text: str) -> str:
    """Parse a size like `10m`, or a mode in octal digits."""
    try:
        if name == "tmpfs-size":
            return str(size(text))
        if re.fullmatch(r"[0-7]{1,11}", text) and int(text, 8) < 2**32:
            return str(int(text, 8))
    except BadValue:
        pass
    raise BadValue(f"invalid value for {name}: {text}")
