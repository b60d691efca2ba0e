"""Check the options of the built-in log drivers. Plugins take any option.

Source: moby daemon/logger (factory.go, loginfo.go, and each driver's ValidateLogOpt and New).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.model.versions import Version
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import Refusal, logger_error, refuse
from simswarm.worlds.sim.machine.checks.syntax import (
    BOOLEANS,
    NOT_A_BOOLEAN,
    NOT_A_SIZE,
    NOT_AN_INTEGER,
    TRUE,
    is_integer,
    is_size,
)

DEFAULT_DRIVER = "json-file"


class _Driver(NamedTuple):
    options: str
    """A regular expression for the names of its options."""
    unknown: str = "unknown log opt '{0}' for {1} log driver"


_ROTATION = "max-size|max-file|compress"
_ATTRIBUTES = "(labels|env)(-regex)?"
_OF_ALL_DRIVERS = f"mode|max-buffer-size|cache-(disabled|{_ROTATION})"
_DRIVERS: Mapping[str, _Driver] = {
    "json-file": _Driver(f"{_ROTATION}|{_ATTRIBUTES}|tag"),
    "local": _Driver(_ROTATION, "unknown log opt '{0}' for log driver {1}"),
    "journald": _Driver(f"{_ATTRIBUTES}|tag"),
    "syslog": _Driver(
        f"{_ATTRIBUTES}|tag|syslog-(address|facility|format|tls-(ca-cert|cert|key|skip-verify))"
    ),
    "gelf": _Driver(
        f"{_ATTRIBUTES}|tag|gelf-(address|compression-(level|type)|tcp-max-reconnect"
        "|tcp-reconnect-delay)",
        'unknown log opt "{0}" for {1} log driver',
    ),
    "fluentd": _Driver(
        f"{_ATTRIBUTES}|tag|fluentd-(address|async|async-connect|async-reconnect-interval"
        "|buffer-limit|max-retries|request-ack|retry-wait|sub-second-precision"
        "|(read|write)-timeout)"
    ),
    "awslogs": _Driver(
        "tag|awslogs-(group|stream|create-(group|stream)|region|endpoint|credentials-endpoint"
        "|datetime-format|multiline-pattern|force-flush-interval-seconds|max-buffered-events"
        "|format)"
    ),
    "splunk": _Driver(
        f"{_ATTRIBUTES}|tag|splunk-(url|token|source|sourcetype|index|index-acknowledgment|capath"
        "|caname|insecureskipverify|format|verify-connection|gzip|gzip-level)"
    ),
    "gcplogs": _Driver(
        f"{_ATTRIBUTES}|gcp-(project|log-cmd|meta-(zone|name|id))",
        '"{0}" is not a valid option for the {1} driver',
    ),
}
_ADDED: Mapping[str, Version] = {
    "awslogs-format": (23, 0),
    "fluentd-async-reconnect-interval": (23, 0),
    "fluentd-write-timeout": (28, 2),
    "awslogs-create-stream": (29, 0),
    "fluentd-read-timeout": (29, 0),
}
_REMOVED: Mapping[str, Version] = {"fluentd-async-connect": (28, 0)}
_ANY_SCHEME_SINCE: Version = (23, 0)
"""Earlier engines have one error for all addresses that don't begin with a known scheme."""
_SCHEMES = ("tcp", "udp", "tcp+tls", "unix", "unixgram")
_FACILITY = (
    r"|kern|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|local[0-7]"
    r"|\+?0*(1?[0-9]|2[0-3])"
)
_TAG_FIELD = (
    "Command|Config|Container(Args|Created|Entrypoint|Env|ID|ImageID|ImageName|Labels|Name)"
    "|DaemonName|FullID|Hostname|ID|Image(FullID|ID|Name)|LogPath|Name"
)
_KEY = "logging.options"

Options = Mapping[str, str]


def log_options(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse options that the driver doesn't have, and values that it reads at once."""
    name, options = config.log_driver or DEFAULT_DRIVER, dict(config.options.log_options)
    if name == "none" or not (options or config.log_driver):
        return
    yield from _common_options(options)
    if name in _DRIVERS:
        pattern, unknown = _DRIVERS[name]
        for key in options:
            is_known = re.fullmatch(f"{_OF_ALL_DRIVERS}|{pattern}", key)
            if not (is_known and _has_option(machine, key)):
                yield refuse(_KEY, unknown, key, name)
    if name == "syslog":
        yield from _syslog(options, machine)
    elif name == "gelf":
        yield from _gelf(options, machine)
    elif name == "awslogs" and not options.get("awslogs-group"):
        yield refuse(_KEY, "must specify a value for log opt 'awslogs-group'")


def _has_option(machine: Machine, key: str) -> bool:
    if key in _REMOVED:
        return not machine.has_engine(_REMOVED[key])
    return key not in _ADDED or machine.has_engine(_ADDED[key])


def _common_options(options: Options) -> Iterator[Refusal]:
    mode, buffer = options.get("mode", ""), options.get("max-buffer-size")
    if mode not in ("", "blocking", "non-blocking"):
        yield refuse(_KEY, "logger: logging mode not supported: {}", mode)
    elif buffer is not None and mode != "non-blocking":
        text = "logger: max-buffer-size option is only supported with 'mode=non-blocking'"
        yield refuse(_KEY, text)
    elif buffer is not None and not is_size(buffer):
        yield refuse(_KEY, f"error parsing option max-buffer-size: {NOT_A_SIZE}", buffer)
    if (disabled := options.get("cache-disabled")) and disabled not in BOOLEANS:
        yield refuse(_KEY, "invalid value for option cache-disabled: {}", disabled)


def _syslog(options: Options, machine: Machine) -> Iterator[Refusal]:
    address = options.get("syslog-address", "")
    if address and _scheme(address) not in _SCHEMES:
        yield _bad_address("syslog", address, "unsupported scheme: '{}'", machine)
    if not re.fullmatch(_FACILITY, options.get("syslog-facility", "")):
        yield refuse(_KEY, "invalid syslog facility")
    if options.get("syslog-format", "") not in ("", "rfc3164", "rfc5424", "rfc5424micro"):
        yield refuse(_KEY, "Invalid syslog format")


def _gelf(options: Options, machine: Machine) -> Iterator[Refusal]:
    address = options.get("gelf-address", "")
    scheme = _scheme(address)
    if not address:
        yield refuse(_KEY, "gelf-address is a required parameter")
    elif scheme not in ("tcp", "udp"):
        yield _bad_address("gelf", address, "gelf: endpoint needs to be TCP or UDP", machine)
    elif not re.match(r"\w+://[^/]*:", address):
        yield refuse(_KEY, "gelf: please provide gelf-address as proto://host:port")
    for key in options:
        if key.startswith("gelf-compression-") and scheme == "tcp":
            yield refuse(_KEY, "compression is only supported on UDP")
        elif key.startswith("gelf-tcp-") and scheme == "udp":
            yield refuse(_KEY, '"{}" is only valid for TCP', key)


def _scheme(address: str) -> str:
    return address.partition(":")[0].lower() if ":" in address else ""


def _bad_address(driver: str, address: str, bad_scheme: str, machine: Machine) -> Refusal:
    scheme = _scheme(address)
    if scheme not in _SCHEMES and not machine.has_engine(_ANY_SCHEME_SINCE):
        return refuse(_KEY, "{}-address should be in form proto://address, got {}", driver, address)
    if scheme[:1].isdigit():
        return refuse(_KEY, 'parse "{}": first path segment in URL cannot contain colon', address)
    return refuse(_KEY, bad_scheme, scheme)


def log_driver_start(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse values that the driver reads only when the container starts."""
    name, options = config.log_driver or DEFAULT_DRIVER, dict(config.options.log_options)
    if name == "json-file":
        yield from _json_file(options)
    elif name == "local":
        yield from _local(options)
    elif name == "splunk":
        missing = (key for key in ("splunk-url", "splunk-token") if key not in options)
        yield from (logger_error("splunk: {} is expected", key) for key in missing)
    if name in _DRIVERS and "tag" in options:
        yield from _tag(options["tag"])


def _json_file(options: Options) -> Iterator[Refusal]:
    size, files = options.get("max-size"), options.get("max-file", "1")
    compress = options.get("compress", "false")
    if size is not None and not is_size(size):
        yield logger_error(NOT_A_SIZE, size)
    elif size is not None and not re.search("[1-9]", size):
        yield logger_error("max-size must be a positive number")
    elif not is_integer(files):
        yield logger_error(NOT_AN_INTEGER, files)
    elif int(files) < 1:
        yield logger_error("max-file cannot be less than 1")
    elif compress not in BOOLEANS:
        yield logger_error(NOT_A_BOOLEAN, compress)
    elif compress in TRUE and (size is None or int(files) == 1):
        text = "compress cannot be true when max-file is less than 2 or max-size is not set"
        yield logger_error(text)


def _local(options: Options) -> Iterator[Refusal]:
    size, files = options.get("max-size", "20m"), options.get("max-file", "5")
    compress = options.get("compress", "true")
    if not is_size(size):
        yield logger_error("invalid value for max-size: {}: " + NOT_A_SIZE, size, size)
    elif not is_integer(files):
        yield logger_error("invalid value for max-file: {}: " + NOT_AN_INTEGER, files, files)
    elif compress not in BOOLEANS:
        yield logger_error(f"error reading compress log option: {NOT_A_BOOLEAN}", compress)
    elif int(files) < 0:
        yield logger_error("max file count cannot be less than 0")
    elif compress in TRUE and int(files) <= 1:
        yield logger_error("compression cannot be enabled when max file count is 1")


def _tag(tag: str) -> Iterator[Refusal]:
    """Refuse a field that the logger lacks, such as Swarm's `.Service.Name`."""
    if re.search(r"{{-?\s*(with|range|if)\b", tag):
        return
    for found in re.finditer(r"{{\s*(\.(\w+)([.\w]*))\s*}}", tag):
        if not re.fullmatch(_TAG_FIELD, found[2]):
            text = (
                'template: log-tag:1:{}: executing "log-tag" at <{}>: '
                "can't evaluate field {} in type *logger.Info"
            )
            yield logger_error(text, found.start(3 if found[3] else 1), found[1], found[2])
