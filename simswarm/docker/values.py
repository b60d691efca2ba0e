"""Parses Docker flag and Compose values: sizes, durations, ports, mounts and key=value pairs.

Each parser converts a string to a simswarm value, or raises `BadValue` with Docker's message. Dates
are parsed in `client/dates.py`.

Source: docker/cli opts (port.go, mount.go, opts.go), docker/go-units, Go's time, strconv and
encoding/csv; messages recorded from docker 20.10.24.
"""

from __future__ import annotations

import ipaddress
import re
import struct
from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction
from typing import TypeAlias, TypeVar, get_args

from simswarm.docker.flags import FALSE, TRUE, BadRequest, BadValue, go_quote
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.numerals import parse_scaled_decimal, parse_unsigned
from simswarm.swarm.base.time import HOUR, MICROSECOND, MILLISECOND, MINUTE, SECOND, Duration
from simswarm.swarm.base.values import labels
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import GenericResource, Mount, Port, PortMode, PortProtocol

Pair: TypeAlias = tuple[str, str]
WordT = TypeVar("WordT", bound=str)

UINT_MAX = 2**64 - 1
MAX_REPLICAS = 100_000
"""The maximum number of replicas per service that simswarm supports.

Simulating a service of this size takes minutes and a gigabyte of memory.
"""
TOO_MANY_REPLICAS = f"more than {MAX_REPLICAS:,} replicas of a service are not supported"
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
_PROTOCOLS: Mapping[str, PortProtocol] = {name: name for name in get_args(PortProtocol)}
_MODES: Mapping[str, PortMode] = {name: name for name in get_args(PortMode)}
MOUNT_KINDS = ("bind", "volume", "tmpfs", "npipe")
PROPAGATIONS = ("rprivate", "private", "rshared", "shared", "rslave", "slave")
"""The propagation modes of a bind mount, beginning with the default."""
_MOUNT_OPTIONS = ("bind", "volume", "tmpfs")


def parse_duration(text: str) -> Duration:
    """Parse a duration like Go's time.ParseDuration."""
    invalid = BadValue(f"time: invalid duration {go_quote(text)}")
    digits = text[1:] if text.startswith(("+", "-")) else text
    if digits == "0":
        return 0
    if not digits or len(digits) > 64:
        raise invalid
    total = 0
    at = 0
    while at < len(digits):
        piece = _DURATION_PART.match(digits, at)
        if piece is None:
            raise invalid
        number, unit = piece.groups()
        if not unit:
            raise BadValue(f"time: missing unit in duration {go_quote(text)}")
        if unit not in _UNITS:
            raise BadValue(f"time: unknown unit {go_quote(unit)} in duration {go_quote(text)}")
        total += parse_scaled_decimal(number, _UNITS[unit])
        at = piece.end()
    if total >= 2**63:
        raise invalid
    return -total if text.startswith("-") else total


def parse_non_negative_duration(text: str) -> Duration:
    """Parse a Go duration string, and raise `BadValue` if the duration is negative."""
    value = parse_duration(text)
    if value < 0:
        raise BadValue("duration cannot be negative")
    return value


def parse_size(text: str) -> int:
    """Parse a memory size with binary units, and return bytes.

    As in Docker, a size that overflows 64 bits becomes the minimum int64, which the swarm refuses.
    """
    match = _SIZE.fullmatch(text)
    if match is None:
        raise BadValue(f"invalid size: '{text}'")
    bytes_ = parse_scaled_decimal(match[1], 1024 ** _BINARY[(match[2] or "").lower()])
    return bytes_ if bytes_ < 2**63 else _INT_MIN


def parse_nano_cpus(text: str) -> int:
    """Parse a number of CPUs, such as `0.5`, and return it in nano-CPUs."""
    try:
        if not _RATIONAL.fullmatch(text):
            raise ValueError
        nanos = Fraction(text) * 10**9
    except (ValueError, ZeroDivisionError):
        raise BadValue(f"failed to parse {text} as a rational number") from None
    if nanos.denominator != 1 or abs(nanos) >= 2**63:
        raise BadValue("value is too precise")
    return int(nanos)


def unsigned(text: str, base: int = 0) -> int:
    """Parse an integer like Go's strconv.ParseUint. Base 0 also accepts `0x10`, `010`, `1_000`."""
    return _parse_int(text, "Uint", 0, UINT_MAX, base)


def _parse_int(text: str, kind: str, minimum: int, maximum: int, base: int = 0) -> int:
    prefix = f"strconv.Parse{kind}: parsing {go_quote(text)}"
    sign = "[-+]?" if minimum < 0 else ""
    letters = r"\w" if base == 0 else "[0-9]"
    digits = text if base else re.sub(r"^([-+]?)0(?=_?[0-7])", r"\g<1>0o", text)
    try:
        number = int(
            digits if re.fullmatch(rf"{sign}[0-9]{letters}*", digits, re.ASCII) else "", base
        )
    except ValueError:
        raise BadValue(f"{prefix}: invalid syntax") from None
    if not minimum <= number <= maximum:
        raise BadValue(f"{prefix}: value out of range")
    return number


def parse_replicas(text: str, base: int = 0) -> int:
    """Parse the replica count of a service.

    Raises:
        Unsupported: The number exceeds `MAX_REPLICAS`.
    """
    count = unsigned(text, base)
    if count > MAX_REPLICAS:
        raise Unsupported(TOO_MANY_REPLICAS)
    return count


def parse_integer(text: str) -> int:
    """Parse a number like Go's strconv.ParseInt with base 0."""
    return _parse_int(text, "Int", _INT_MIN, -_INT_MIN - 1)


def parse_ratio(text: str) -> float:
    """Parse a float like Go's strconv.ParseFloat, rounded to 32-bit precision as in Docker."""
    if not re.fullmatch(
        r"[-+]?(\d{1,99}\.?\d{0,99}|\.\d{1,99})(e[-+]?\d{1,9})?", text, _ASCII_ANY_CASE
    ):
        raise BadValue(f"strconv.ParseFloat: parsing {go_quote(text)}: invalid syntax")
    try:
        single = struct.pack("<f", float(text))
    except OverflowError:
        raise BadValue(
            f"strconv.ParseFloat: parsing {go_quote(text)}: value out of range"
        ) from None
    (kept,) = struct.unpack("<f", single)
    shortened = (float(f"{kept:.{digits}g}") for digits in range(1, 10))
    return next(candidate for candidate in shortened if struct.pack("<f", candidate) == single)


_ASCII_ANY_CASE = re.ASCII | re.IGNORECASE


def parse_key_value(text: str) -> Pair:
    """Parse `key=value`; without `=` the value is empty."""
    key, _, value = text.partition("=")
    return key, value


def parse_label(text: str) -> Pair:
    """Parse a label `key=value`, and refuse a key that is empty or contains whitespace."""
    key, value = parse_key_value(text)
    bare = key.lstrip(" \t")
    if not bare:
        raise BadValue(f"invalid label '{text}': empty name")
    if " " in bare or "\t" in bare:
        raise BadValue(f"label '{bare}' contains whitespaces")
    return key, value


def split_comma_separated(text: str) -> list[str]:
    """Split a string at commas outside quotes, like Go's encoding/csv: `a,"b=1,2"`."""
    text = text.lstrip("\r\n")
    if not text:
        raise BadValue("EOF")
    fields = []
    at = 0
    while True:
        if text.startswith('"', at):
            field, at = _read_quoted_field(text, at + 1)
        else:
            end = re.compile(r"[^,\n]*").match(text, at)
            assert end is not None, "expected the CSV field pattern to match any input"
            field = end[0]
            if '"' in field:
                raise _build_csv_error(text, at + field.index('"'), 'bare " in non-quoted-field')
            at = end.end()
        fields.append(field)
        if not text.startswith(",", at):
            return fields
        at += 1


def _read_quoted_field(text: str, offset: int) -> tuple[str, int]:
    """Read a quoted CSV field, and return its value and its end offset.

    Inside the field, `""` is an escaped quote.
    """
    field = ""
    while True:
        end = text.find('"', offset)
        if end < 0:
            raise _build_csv_error(text, len(text), _STRAY_QUOTE)
        field += text[offset:end]
        if text.startswith('""', end):
            field = field + '"'
            offset = end + 2
        elif text[end + 1 : end + 2] in ("", ",", "\n"):
            return field, end + 1
        else:
            raise _build_csv_error(text, end, _STRAY_QUOTE)


_STRAY_QUOTE = 'extraneous or missing " in quoted-field'


def _build_csv_error(text: str, offset: int, reason: str) -> BadValue:
    column = len(text[:offset].encode()) + 1
    return BadValue(f"parse error on line 1, column {column}: {reason}")


def parse_secret_or_config_reference(text: str, kind: str) -> Reference:
    """Parse a reference to a secret or config: `pw`, or `source=pw,target=db,uid=70,mode=0400`."""
    parts = split_comma_separated(text)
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
            _parse_file_mode(value)
        fields[key] = value
    if not fields["source"]:
        raise BadValue("source is required")
    return Reference(
        id="",
        name=fields["source"],
        file=fields["target"] or fields["source"],
        uid=fields["uid"],
        gid=fields["gid"],
        mode=_parse_file_mode(fields["mode"]),
    )


def _parse_file_mode(text: str) -> int:
    try:
        return _parse_int(text, "Uint", 0, 2**32 - 1)
    except BadValue as error:
        raise BadValue(f"invalid mode specified: {error}") from None


def validate_env_variable(text: str) -> str:
    """Return a `NAME=value` string unchanged, or raise `BadValue` if the name is empty."""
    if text.startswith("=") or not text:
        raise BadValue(f"invalid environment variable: {text}")
    return text


Lookup: TypeAlias = Callable[[str], str | None]
"""A function that returns a client environment variable, or None if it is not set."""


def fill_from_environment(texts: Iterable[str], variable: Lookup) -> tuple[str, ...]:
    """Expand each bare `NAME` to `NAME=value` if it is set in the client's environment."""
    entries = []
    for text in texts:
        value = None if "=" in text else variable(text)
        entries.append(text if value is None else f"{text}={value}")
    return tuple(entries)


def parse_env_file(content: bytes, variable: Lookup = lambda name: None) -> tuple[str, ...]:
    """Parse an env file, which has one variable per line; `#` starts a comment.

    A bare name takes its value from the client's environment, and is omitted if it is unset there.

    Source: docker/cli opts/file.go.
    """
    entries = []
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
        inherited = None if equals else variable(name)
        if equals:
            entries.append(text)
        elif inherited is not None:
            entries.append(f"{name}={inherited}")
    return tuple(entries)


NO_PREFERENCE = 'placement preference must be of the format "<strategy>=<arg>"'


def parse_spread_preference(text: str) -> str:
    """Parse a placement preference `spread=node.labels.zone`."""
    strategy, equals, descriptor = text.partition("=")
    if not equals:
        raise BadValue(NO_PREFERENCE)
    if strategy != "spread":
        raise BadValue(f"unsupported placement preference {strategy} (only spread is supported)")
    return descriptor


def validate_generic_resource(text: str) -> str:
    """Return a reservation such as `gpu=2` unchanged, or raise `BadValue` if it has no `=`."""
    if "=" not in text:
        raise BadValue(f"invalid generic-resource format `{text}` expected `name=value`")
    return text


def parse_generic_resources(texts: Iterable[str]) -> tuple[GenericResource, ...]:
    """Parse the values of all `--generic-resource` flags, such as `gpu=2`.

    Source: swarmkit api/genericresource/parse.go.

    Raises:
        BadRequest: A value is not a non-negative integer, or a kind is given twice.
    """
    values_by_kind: dict[str, list[str]] = {}
    for text in texts:
        kind, *values = (part.strip() for part in text.split("="))
        if len(values) != 1:
            raise BadRequest(f"{_NO_RESOURCE}: incorrect term {text}, {_MALFORMED}")
        values_by_kind.setdefault(kind, []).extend(values)
    return tuple(
        GenericResource(kind, _parse_discrete_count(kind, values))
        for kind, values in values_by_kind.items()
    )


def _parse_discrete_count(kind: str, values: list[str]) -> int:
    counts = [int(value) for value in values if re.fullmatch(r"[-+]?\d{1,18}", value, re.ASCII)]
    if not counts:
        raise BadRequest(
            f"invalid generic-resource request `{kind}={values[0]}`, "
            "Named Generic Resources is not supported for service create or update"
        )
    if len(values) > 1:
        expression = f"'{kind}=[{' '.join(values)}]'"
        raise BadRequest(
            f"{_NO_RESOURCE}: mixed discrete and named resources in expression {expression}"
        )
    if counts[0] < 0:
        raise BadRequest(f"{_NO_RESOURCE}: cannot ask for negative resource {kind}")
    return counts[0]


_NO_RESOURCE = "invalid generic resource specification: could not parse GenericResource"
_MALFORMED = "missing '=' or malformed expression"


def parse_published_ports(text: str, *, with_host: bool = False) -> tuple[Port, ...]:
    """Parse published ports in short (`8080:80/udp`, `3000-3002:80-82`) or long syntax.

    With `with_host`, a leading host address is ignored, as in stack files, instead of refused.
    """
    return (
        (_parse_long_port(text),) if LONG_FORM.search(text) else _parse_short_ports(text, with_host)
    )


LONG_FORM = re.compile(r"\w=\w", re.ASCII)
"""Matches the long syntax (`key=value,…`) of a flag value."""


def _parse_long_port(text: str) -> Port:
    protocol = _PROTOCOLS["tcp"]
    mode = _MODES["ingress"]
    target = 0
    published = 0
    for part in split_comma_separated(text):
        key, equals, value = part.partition("=")
        if not equals:
            raise BadValue(f"invalid field {part}")
        value = value.lower()
        match key.lower():
            case "protocol":
                protocol = _parse_choice("protocol", value, _PROTOCOLS)
            case "mode":
                mode = _parse_choice("publish mode", value, _MODES)
            case "target":
                target = _parse_port_number(value)
            case "published":
                published = _parse_port_number(value)
            case _:
                raise BadValue(f"invalid field key {key.lower()}")
    if not target:
        raise BadValue('missing mandatory field "target"')
    return Port(target, published, protocol, mode)


def _parse_choice(field: str, value: str, known: Mapping[str, WordT]) -> WordT:
    if value not in known:
        raise BadValue(f"invalid {field} value {value}")
    return known[value]


def _parse_port_number(text: str) -> int:
    if not re.fullmatch(r"\d+", text, re.ASCII):
        raise BadValue(f"strconv.ParseUint: parsing {go_quote(text)}: invalid syntax")
    number = parse_unsigned(text, 65535)
    if number is None:
        raise BadValue(f"strconv.ParseUint: parsing {go_quote(text)}: value out of range")
    return number


def _parse_short_ports(text: str, with_host: bool) -> tuple[Port, ...]:
    """Parse `[host:]container`: two ranges of equal length, or a host range and a single port."""
    body, _, protocol = text.partition("/")
    address, _, pair = body.rpartition(":")
    address, _, host = address.rpartition(":")
    if not pair:
        raise BadValue(f"No port specified: {text}<empty>")
    _check_ip_address(address)
    target = _parse_port_range("container", pair)
    published = _parse_port_range("host", host) if host else range(0)
    if len(published) not in (0, len(target)) and len(target) != 1:
        raise BadValue(f"Invalid ranges specified for container and host Ports: {pair} and {host}")
    known = _PROTOCOLS.get((protocol or "tcp").lower())
    if known is None:
        raise BadValue(f"Invalid proto: {protocol}")
    if address and not with_host:
        raise BadValue("hostip is not supported")
    count = max(len(target), len(published))
    return tuple(
        Port(target[index % len(target)], published[index] if published else 0, known)
        for index in range(count)
    )


def _check_ip_address(text: str) -> None:
    """Validate the host IP address of a port mapping.

    Docker validates the address first, even where it goes on to refuse host addresses as
    unsupported.
    """
    bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if ":" in bare and bare is text:
        raise BadValue(f"Invalid ip address {text}: address {text}:: too many colons in address")
    try:
        if bare:
            ipaddress.ip_address(bare)
    except ValueError:
        raise BadValue(f"Invalid ip address: {text}") from None


def _parse_port_range(side: str, text: str) -> range:
    first, _, last = text.partition("-")
    try:
        low, high = _parse_port_number(first), _parse_port_number(last or first)
    except BadValue:
        low, high = 1, 0
    if high < low:
        raise BadValue(f"Invalid {side}Port: {text}")
    return range(low, high + 1)


def parse_mount(text: str) -> Mount:
    """Parse a mount, such as `type=volume,source=db,target=/data,readonly`.

    An unknown type is accepted here, because it is the engine that refuses it.
    """
    kind = "volume"
    source = ""
    target = ""
    driver = ""
    read_only = False
    options: dict[str, str] = {}
    option_types: dict[str, None] = {}
    for part in split_comma_separated(text):
        key, equals, value = part.partition("=")
        name = key.lower()
        if not equals and name not in _MOUNT_SWITCHES:
            raise BadValue(f"invalid field '{part}' must be a key=value pair")
        if name.partition("-")[0] in _MOUNT_OPTIONS:
            option_types[name.partition("-")[0]] = None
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
                options |= _parse_bind_recursive(value)
            case "bind-propagation":
                options["bind.propagation"] = value.lower()
            case "volume-subpath":
                options["volume.subpath"] = value
            case "volume-driver":
                driver = value
            case "volume-label" | "volume-opt":
                option_key, _, value = value.partition("=")
                options[f"{'labels' if name == 'volume-label' else 'driver_opts'}.{option_key}"] = (
                    value
                )
            case "tmpfs-size" | "tmpfs-mode":
                options[name.replace("-", ".")] = _parse_tmpfs_option(name, value)
            case "consistency":
                pass
            case _:
                raise BadValue(f"unexpected key '{name}' in '{part}'")
    for field, value in (("type", kind), ("target", target)):
        if not value:
            raise BadValue(f"{field} is required")
    for option_type in ("volume", "bind", "tmpfs"):
        if option_type in option_types and option_type != kind:
            raise BadValue(f"cannot mix '{option_type}-*' options with mount type '{kind}'")
    _extract_read_only_options(options, read_only=read_only)
    kept_options = {
        key: value for key, value in options.items() if value or key.startswith(_MAY_BE_EMPTY)
    }
    return Mount(kind, source, target, read_only, driver, labels(kept_options))


_MOUNT_SWITCHES = ("readonly", "ro", "volume-nocopy", "bind-nonrecursive")
_MAY_BE_EMPTY = ("labels.", "driver_opts.")
"""The prefixes of mount options that are kept even if their value is empty."""


def _parse_bind_recursive(text: str) -> dict[str, str]:
    """Return the options that a value of `bind-recursive` sets."""
    if text not in ("enabled", "disabled", "writable", "readonly"):
        known = '"enabled", "disabled", "writable", or "readonly"'
        raise BadValue(f"invalid value for bind-recursive: {text} (must be {known})")
    name = "bind.nonrecursive" if text == "disabled" else f"bind-recursive={text}"
    return {} if text == "enabled" else {name: "true"}


def _extract_read_only_options(options: dict[str, str], *, read_only: bool) -> None:
    """Validate the mount options `bind-recursive=writable` and `=readonly`, and remove them.

    They are removed from `options` because the Docker Engine does not store them.
    """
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


def _parse_tmpfs_option(name: str, text: str) -> str:
    """Parse a size like `10m`, or a mode in octal digits."""
    try:
        if name == "tmpfs-size":
            return str(parse_size(text))
        if re.fullmatch(r"[0-7]{1,11}", text) and int(text, 8) < 2**32:
            return str(int(text, 8))
    except BadValue:
        pass
    raise BadValue(f"invalid value for {name}: {text}")
