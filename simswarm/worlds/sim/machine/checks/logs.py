"""Check the options of the built-in log drivers. Options of log plugins aren't validated.

Source: moby daemon/logger (factory.go, loginfo.go, and each driver's ValidateLogOpt and New).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.model.versions import Version
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import Refusal, build_logger_error, refuse
from simswarm.worlds.sim.machine.checks.syntax import (
    BOOLEANS,
    NOT_A_BOOLEAN,
    NOT_A_SIZE,
    NOT_AN_INTEGER,
    TRUE,
    is_integer,
    is_valid_size_string,
)

DEFAULT_DRIVER = "json-file"


class _LogDriverRules(NamedTuple):
    options: str
    """A regular expression for the names of its options."""
    unknown: str = "unknown log opt '{0}' for {1} log driver"


_ROTATION = "max-size|max-file|compress"
_ATTRIBUTES = "(labels|env)(-regex)?"
_COMMON_OPTIONS = f"mode|max-buffer-size|cache-(disabled|{_ROTATION})"
_DRIVERS: Mapping[str, _LogDriverRules] = {
    "json-file": _LogDriverRules(f"{_ROTATION}|{_ATTRIBUTES}|tag"),
    "local": _LogDriverRules(_ROTATION, "unknown log opt '{0}' for log driver {1}"),
    "journald": _LogDriverRules(f"{_ATTRIBUTES}|tag"),
    "syslog": _LogDriverRules(
        f"{_ATTRIBUTES}|tag|syslog-(address|facility|format|tls-(ca-cert|cert|key|skip-verify))"
    ),
    "gelf": _LogDriverRules(
        f"{_ATTRIBUTES}|tag|gelf-(address|compression-(level|type)|tcp-max-reconnect"
        "|tcp-reconnect-delay)",
        'unknown log opt "{0}" for {1} log driver',
    ),
    "fluentd": _LogDriverRules(
        f"{_ATTRIBUTES}|tag|fluentd-(address|async|async-connect|async-reconnect-interval"
        "|buffer-limit|max-retries|request-ack|retry-wait|sub-second-precision"
        "|(read|write)-timeout)"
    ),
    "awslogs": _LogDriverRules(
        "tag|awslogs-(group|stream|create-(group|stream)|region|endpoint|credentials-endpoint"
        "|datetime-format|multiline-pattern|force-flush-interval-seconds|max-buffered-events"
        "|format)"
    ),
    "splunk": _LogDriverRules(
        f"{_ATTRIBUTES}|tag|splunk-(url|token|source|sourcetype|index|index-acknowledgment|capath"
        "|caname|insecureskipverify|format|verify-connection|gzip|gzip-level)"
    ),
    "gcplogs": _LogDriverRules(
        f"{_ATTRIBUTES}|gcp-(project|log-cmd|meta-(zone|name|id))",
        '"{0}" is not a valid option for the {1} driver',
    ),
}
_OPTION_ADDED_IN: Mapping[str, Version] = {
    "awslogs-format": (23, 0),
    "fluentd-async-reconnect-interval": (23, 0),
    "fluentd-write-timeout": (28, 2),
    "awslogs-create-stream": (29, 0),
    "fluentd-read-timeout": (29, 0),
}
_OPTION_REMOVED_IN: Mapping[str, Version] = {"fluentd-async-connect": (28, 0)}
_ANY_SCHEME_SINCE: Version = (23, 0)
"""The first engine version that parses log addresses with any URL scheme. Earlier versions report
the same error for every unknown scheme.
"""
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


def check_log_options(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse unknown log driver options, and invalid values that are parsed at creation."""
    name = config.log_driver or DEFAULT_DRIVER
    options = dict(config.options.log_options)
    if name == "none" or not (options or config.log_driver):
        return
    yield from _check_common_options(options)
    if name in _DRIVERS:
        pattern, unknown = _DRIVERS[name]
        for key in options:
            is_known = re.fullmatch(f"{_COMMON_OPTIONS}|{pattern}", key)
            if not (is_known and _has_option(machine, key)):
                yield refuse(_KEY, unknown, key, name)
    if name == "syslog":
        yield from _check_syslog(options, machine)
    elif name == "gelf":
        yield from _check_gelf(options, machine)
    elif name == "awslogs" and not options.get("awslogs-group"):
        yield refuse(_KEY, "must specify a value for log opt 'awslogs-group'")


def _has_option(machine: Machine, key: str) -> bool:
    if key in _OPTION_REMOVED_IN:
        return not machine.has_engine_at_least(_OPTION_REMOVED_IN[key])
    return key not in _OPTION_ADDED_IN or machine.has_engine_at_least(_OPTION_ADDED_IN[key])


def _check_common_options(options: Options) -> Iterator[Refusal]:
    mode = options.get("mode", "")
    buffer = options.get("max-buffer-size")
    if mode not in ("", "blocking", "non-blocking"):
        yield refuse(_KEY, "logger: logging mode not supported: {}", mode)
    elif buffer is not None and mode != "non-blocking":
        text = "logger: max-buffer-size option is only supported with 'mode=non-blocking'"
        yield refuse(_KEY, text)
    elif buffer is not None and not is_valid_size_string(buffer):
        yield refuse(_KEY, f"error parsing option max-buffer-size: {NOT_A_SIZE}", buffer)
    if (disabled := options.get("cache-disabled")) and disabled not in BOOLEANS:
        yield refuse(_KEY, "invalid value for option cache-disabled: {}", disabled)


def _check_syslog(options: Options, machine: Machine) -> Iterator[Refusal]:
    address = options.get("syslog-address", "")
    if address and _parse_url_scheme(address) not in _SCHEMES:
        yield _build_address_error("syslog", address, "unsupported scheme: '{}'", machine)
    if not re.fullmatch(_FACILITY, options.get("syslog-facility", "")):
        yield refuse(_KEY, "invalid syslog facility")
    if options.get("syslog-format", "") not in ("", "rfc3164", "rfc5424", "rfc5424micro"):
        yield refuse(_KEY, "Invalid syslog format")


def _check_gelf(options: Options, machine: Machine) -> Iterator[Refusal]:
    address = options.get("gelf-address", "")
    scheme = _parse_url_scheme(address)
    if not address:
        yield refuse(_KEY, "gelf-address is a required parameter")
    elif scheme not in ("tcp", "udp"):
        yield _build_address_error(
            "gelf", address, "gelf: endpoint needs to be TCP or UDP", machine
        )
    elif not re.match(r"\w+://[^/]*:", address):
        yield refuse(_KEY, "gelf: please provide gelf-address as proto://host:port")
    for key in options:
        if key.startswith("gelf-compression-") and scheme == "tcp":
            yield refuse(_KEY, "compression is only supported on UDP")
        elif key.startswith("gelf-tcp-") and scheme == "udp":
            yield refuse(_KEY, '"{}" is only valid for TCP', key)


def _parse_url_scheme(address: str) -> str:
    return address.partition(":")[0].lower() if ":" in address else ""


def _build_address_error(driver: str, address: str, bad_scheme: str, machine: Machine) -> Refusal:
    scheme = _parse_url_scheme(address)
    if scheme not in _SCHEMES and not machine.has_engine_at_least(_ANY_SCHEME_SINCE):
        return refuse(_KEY, "{}-address should be in form proto://address, got {}", driver, address)
    if scheme[:1].isdigit():
        return refuse(_KEY, 'parse "{}": first path segment in URL cannot contain colon', address)
    return refuse(_KEY, bad_scheme, scheme)


def check_log_driver_start(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse invalid log options that the driver parses only when the container starts."""
    name = config.log_driver or DEFAULT_DRIVER
    options = dict(config.options.log_options)
    if name == "json-file":
        yield from _check_json_file(options)
    elif name == "local":
        yield from _check_local(options)
    elif name == "splunk":
        missing = (key for key in ("splunk-url", "splunk-token") if key not in options)
        yield from (build_logger_error("splunk: {} is expected", key) for key in missing)
    if name in _DRIVERS and "tag" in options:
        yield from _check_tag(options["tag"])


def _check_json_file(options: Options) -> Iterator[Refusal]:
    size = options.get("max-size")
    files = options.get("max-file", "1")
    compress = options.get("compress", "false")
    if size is not None and not is_valid_size_string(size):
        yield build_logger_error(NOT_A_SIZE, size)
    elif size is not None and not re.search("[1-9]", size):
        yield build_logger_error("max-size must be a positive number")
    elif not is_integer(files):
        yield build_logger_error(NOT_AN_INTEGER, files)
    elif int(files) < 1:
        yield build_logger_error("max-file cannot be less than 1")
    elif compress not in BOOLEANS:
        yield build_logger_error(NOT_A_BOOLEAN, compress)
    elif compress in TRUE and (size is None or int(files) == 1):
        text = "compress cannot be true when max-file is less than 2 or max-size is not set"
        yield build_logger_error(text)


def _check_local(options: Options) -> Iterator[Refusal]:
    size = options.get("max-size", "20m")
    files = options.get("max-file", "5")
    compress = options.get("compress", "true")
    if not is_valid_size_string(size):
        yield build_logger_error("invalid value for max-size: {}: " + NOT_A_SIZE, size, size)
    elif not is_integer(files):
        yield build_logger_error("invalid value for max-file: {}: " + NOT_AN_INTEGER, files, files)
    elif compress not in BOOLEANS:
        yield build_logger_error(f"error reading compress log option: {NOT_A_BOOLEAN}", compress)
    elif int(files) < 0:
        yield build_logger_error("max file count cannot be less than 0")
    elif compress in TRUE and int(files) <= 1:
        yield build_logger_error("compression cannot be enabled when max file count is 1")


def _check_tag(tag: str) -> Iterator[Refusal]:
    """Refuse a log tag template that uses an unknown field, such as Swarm's `.Service.Name`."""
    if re.search(r"{{-?\s*(with|range|if)\b", tag):
        return
    for match in re.finditer(r"{{\s*(\.(\w+)([.\w]*))\s*}}", tag):
        if not re.fullmatch(_TAG_FIELD, match[2]):
            text = (
                'template: log-tag:1:{}: executing "log-tag" at <{}>: '
                "can't evaluate field {} in type *logger.Info"
            )
            yield build_logger_error(text, match.start(3 if match[3] else 1), match[1], match[2])
