"""Parsing of sizes, durations, ports, mounts and key-value pairs in docker's flags."""

from __future__ import annotations

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.docker import values
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.flags import BadValue
from simswarm.docker.shell_words import split_shell_words
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND
from simswarm.swarm.model.specs import GenericResource, Mount, Port


def secret(text):
    return values.parse_secret_or_config_reference(text, "secret")


def generic(text):
    return values.parse_generic_resources(text.split(","))


def mode(text):
    return secret(f"source=a,mode={text}").mode


@pytest.mark.parametrize(
    ("read", "text", "value"),
    [
        (values.parse_duration, "1m30s", 90 * SECOND),
        (values.parse_duration, "1.5m", 90 * SECOND),
        (values.parse_duration, "0", 0),
        (values.parse_duration, "250ms", 250 * MILLISECOND),
        (values.parse_duration, "+1m", MINUTE),
        (values.parse_size, "64M", 64 * 2**20),
        (values.parse_size, "1.5gb", 3 * 2**29),
        (values.parse_size, "100", 100),
        (values.parse_nano_cpus, "0.25", 250_000_000),
        (values.unsigned, "18446744073709551615", 2**64 - 1),
        (values.parse_ratio, "0.25", 0.25),
        (values.parse_key_value, "a=b=c", ("a", "b=c")),
        (values.parse_key_value, "a", ("a", "")),
        (values.parse_spread_preference, "spread=node.labels.zone", "node.labels.zone"),
        (generic, "gpu=2, a = 1", (GenericResource("gpu", 2), GenericResource("a", 1))),
        (generic, "=1", (GenericResource("", 1),)),
        (values.parse_ratio, "1e-1", 0.1),
        (values.parse_ratio, ".333333333", 0.33333334),  # 32 bits
        (split_shell_words, "sh -c 'a b' # c", ("sh", "-c", "a b")),
        (split_shell_words, r'''a#b "c\"\d" e\ f ""''', ("a#b", 'c"d', "e f", "")),
        (values.split_comma_separated, 'a,"b=1,2","c""d",', ["a", "b=1,2", 'c"d', ""]),
        (values.parse_published_ports, "80", (Port(80),)),
        (values.parse_published_ports, "3000-3001:80", (Port(80, 3000), Port(80, 3001))),
        (values.parse_duration, "-5s", -5 * SECOND),
        (values.parse_nano_cpus, "5e-1", 500_000_000),
        (
            values.parse_published_ports,
            "3000-3001:80-81/udp",
            (Port(80, 3000, "udp"), Port(81, 3001, "udp")),
        ),
        (
            values.parse_published_ports,
            "target=80,published=90,mode=host",
            (Port(80, 90, "tcp", "host"),),
        ),
        (values.parse_mount, "source=v,target=/d,ro", Mount("volume", "v", "/d", True)),
        (values.parse_mount, "type=bind,src=/a,dst=/b", Mount("bind", "/a", "/b")),
        (
            values.parse_mount,
            "target=/d,volume-driver=nfs,volume-opt=o=x,volume-label=l,volume-nocopy",
            Mount(
                *("volume", "", "/d", False, "nfs"),
                (("driver_opts.o", "x"), ("labels.l", ""), ("volume.nocopy", "true")),
            ),
        ),
        (
            values.parse_mount,
            "type=tmpfs,target=/t,tmpfs-size=1k,tmpfs-mode=1770",
            Mount("tmpfs", "", "/t", options=(("tmpfs.mode", "1016"), ("tmpfs.size", "1024"))),
        ),
        (values.parse_published_ports, "0" * 5_000 + "1:80", (Port(80, 1),)),
        *((mode, text, 0o17) for text in ("017", "0o17", "0_17", "0b1111", "0xf", "15", "1_5")),
    ],
)
def test_values_that_docker_accepts_are_parsed(read, text, value):
    assert read(text) == value


@pytest.mark.parametrize(
    ("read", "text", "words"),
    [
        (values.parse_duration, "5", 'time: missing unit in duration "5"'),
        (values.parse_duration, "5y", 'time: unknown unit "y" in duration "5y"'),
        (values.parse_duration, "1.5.5s", 'time: missing unit in duration "1.5.5s"'),
        (values.parse_non_negative_duration, "-5s", "duration cannot be negative"),
        (values.parse_duration, "", 'time: invalid duration ""'),
        (values.parse_size, "lots", "invalid size: 'lots'"),
        (values.parse_nano_cpus, "x", "failed to parse x as a rational number"),
        (values.parse_nano_cpus, "0.0000000001", "value is too precise"),
        (values.unsigned, "9" * 30, "value out of range"),
        (values.parse_ratio, "half", "ParseFloat"),
        (values.parse_spread_preference, "zone", "must be of the format"),
        (values.parse_spread_preference, "pack=x", "only spread is supported"),
        (values.validate_generic_resource, "gpu", "invalid generic-resource"),
        (generic, "gpu=1,gpu=a", "mixed discrete and named resources in expression 'gpu=[1 a]'"),
        (generic, "gpu=a,gpu=b", "invalid generic-resource request `gpu=a`, Named"),
        (generic, "gpu=-1", "cannot ask for negative resource gpu"),
        (generic, "a=b=c", "incorrect term a=b=c"),
        (values.parse_ratio, "1e99", "value out of range"),
        (split_shell_words, "a 'b", "EOF found when expecting closing quote"),
        (split_shell_words, "a b\\", "EOF found after escape character"),
        (values.split_comma_separated, "", "EOF"),
        (values.split_comma_separated, 'é"', 'line 1, column 3: bare " in non-quoted-field'),
        (values.split_comma_separated, '"a"b', 'column 3: extraneous or missing " in quoted-field'),
        (values.split_comma_separated, 'a,"b', 'column 5: extraneous or missing " in quoted-field'),
        (
            values.parse_mount,
            "target=/x,tmpfs-size=1",
            "cannot mix 'tmpfs-*' options with mount type",
        ),
        (
            values.parse_mount,
            "type=tmpfs,target=/x,tmpfs-mode=9",
            "invalid value for tmpfs-mode: 9",
        ),
        (values.parse_published_ports, "80:http", "Invalid containerPort: http"),
        (values.parse_published_ports, "80/icmp", "Invalid proto: icmp"),
        (values.parse_published_ports, "3000-3002:80-81", "Invalid ranges"),
        (values.parse_published_ports, "[::1]:8080:80", "hostip is not supported"),
        (values.parse_published_ports, "target=80,mode=x", "invalid publish mode"),
        (values.parse_published_ports, "mode=host", 'missing mandatory field "target"'),
        (values.parse_mount, "type=bind", "target is required"),
        (values.parse_mount, "a=b", "unexpected key 'a'"),
        (values.parse_mount, "x", "must be a key=value pair"),
        (values.parse_label, "=x", "empty name"),
        *((mode, text, "invalid syntax") for text in ("", "0399", "08", "+5", " 5", "0x", "1__0")),
        (mode, "99999999999", "value out of range"),
    ],
)
def test_values_that_docker_refuses_are_refused(read, text, words):
    with pytest.raises(BadValue) as raised:
        read(text)
    assert words in str(raised.value)


READERS = (
    *(
        values.parse_duration,
        values.parse_size,
        values.parse_nano_cpus,
        values.unsigned,
        values.parse_ratio,
        values.parse_label,
    ),
    *(
        values.validate_env_variable,
        values.parse_spread_preference,
        values.validate_generic_resource,
        values.parse_published_ports,
        values.parse_mount,
    ),
    *(secret, mode, generic, split_shell_words, values.split_comma_separated),
)


def said(read, text) -> str:
    try:
        return repr(read(text))
    except BadValue as refusal:
        return str(refusal)


@pytest.mark.slow
@pytest.mark.parametrize("read", READERS)
@given(text=st.one_of(st.text(max_size=12), st.text("0123456789.:-/=,ksmgb", max_size=12)))
def test_any_string_is_read_or_refused(read, text):
    assert said(read, text)


NOW = 1_767_225_600 * SECOND


@pytest.mark.parametrize(
    ("text", "moment"),
    [
        ("1h30m", NOW - 90 * MINUTE),
        ("-5s", NOW + 5 * SECOND),
        ("0", 0),
        ("1.5", 1500 * MILLISECOND),
        ("2013-01-02", 1_357_084_800 * SECOND),
        ("2013-01-02Z", 1_357_084_800 * SECOND),
        ("2013-01-02T13:23", 1_357_133_000 * SECOND - 20 * SECOND),
        ("2013-01-02T13:23:37.5+02:00", 1_357_125_817 * SECOND + 500 * MILLISECOND),
    ],
)
def test_timestamps_are_relative_durations_dates_or_unix_seconds(text, moment):
    assert parse_timestamp(text, NOW) == moment


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("foo", 'failed to parse value as time or duration: "foo"'),
        ("2013-01-02T25:00:00", 'parsing time "2013-01-02T25:00:00": hour out of range'),
        ("2013-1-2", 'parsing time "2013-1-2" as "2006-01-02": cannot parse "1-2" as "01"'),
        ("-1", 'parsing time "-1" as "2006-01-02": cannot parse "-1" as "2006"'),
    ],
)
def test_an_invalid_timestamp_is_refused_with_dockers_message(text, words):
    """Recorded from docker 20.10.24."""
    with pytest.raises(BadValue) as raised:
        parse_timestamp(text, NOW)
    assert str(raised.value) == words


@given(st.text("0123456789-:TZ+. hms", max_size=40))
def test_any_string_is_parsed_as_a_timestamp_or_refused(text):
    with suppress(BadValue):
        assert parse_timestamp(text, NOW) < 2**64
