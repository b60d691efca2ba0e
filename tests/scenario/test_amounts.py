"""Durations, percentages, targets and windows survive writing and reading; others are refused."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic_core import PydanticCustomError

from simswarm.files.yamltext import FloatWithText
from simswarm.scenario.grammar import durations, moments, quantities, targets
from simswarm.scenario.grammar.durations import Fixed, Quantiles, Uniform
from simswarm.swarm.base.time import HOUR, MILLISECOND, MINUTE, SECOND

SPANS = st.integers(0, durations.LONGEST)


def refused(read, value) -> PydanticCustomError:
    with pytest.raises(PydanticCustomError) as raised:
        read(value)
    return raised.value


@given(st.one_of(SPANS.map(Fixed), st.tuples(SPANS, SPANS).map(lambda two: Uniform(*sorted(two)))))
@pytest.mark.slow
def test_a_distribution_reads_back(value):
    assert durations.parse_distribution(durations.serialize_distribution(value)) == value


def test_quantiles_read_back():
    value = Quantiles(2 * SECOND, 9 * SECOND)
    assert durations.parse_distribution(durations.serialize_distribution(value)) == value


@pytest.mark.parametrize(
    ("text", "span"),
    [
        ("500ms", 500 * MILLISECOND),
        ("1m30s", 90 * SECOND),
        ("1.5h", 90 * MINUTE),
        (" 2d ", 48 * HOUR),
        ("0s", 0),
        ("250us", 250_000),
        ("0.5ns", 0),
    ],
)
def test_durations_are_parsed(text, span):
    assert durations.parse_duration_value(text) == span


@pytest.mark.parametrize("value", [10, "10", "", "s", "1 s", "ten", True, None, 1.5, [], "1s2", {}])
def test_a_duration_without_a_unit_is_refused(value):
    assert refused(durations.parse_duration_value, value).type == "E110"


@pytest.mark.parametrize(("value", "hint"), [(10, "'10s'"), ("1.5", "'1.5s'"), (True, "")])
def test_the_unit_is_suggested_where_one_is_missing(value, hint):
    assert hint in refused(durations.parse_duration_value, value).context["hint"]


def test_a_signed_duration_points_back():
    assert durations.parse_signed_duration("-200ms") == -200 * MILLISECOND
    assert refused(durations.parse_duration_value, "-200ms").type == "E110"


@given(st.integers(0, quantities.WHOLE))
def test_a_share_reads_back(value):
    assert quantities.parse_percentage(quantities.format_percentage(value)) == value


@given(st.integers(0, 2**50))
def test_processors_read_back(value):
    assert quantities.parse_cpus(quantities.serialize_cpus(value)) == value


@given(st.integers(1, 10**15))
def test_bandwidth_reads_back(value):
    assert quantities.parse_bandwidth(quantities.serialize_bandwidth(value)) == value


@pytest.mark.parametrize(
    ("text", "size"),
    [("4g", 4 * 2**30), ("512M", 2**29), ("1.5k", 1536), ("64MiB", 2**26), (1024, 1024)],
)
def test_memory_is_in_powers_of_1024(text, size):
    assert quantities.parse_memory(text) == size


def test_a_number_of_processors_keeps_its_digits():
    assert quantities.parse_cpus(FloatWithText("0.50")) == 500_000_000
    assert quantities.parse_cpus(2) == 2_000_000_000


@pytest.mark.parametrize(
    ("read", "value", "code"),
    [
        (quantities.parse_percentage, 5, "E111"),
        (quantities.parse_percentage, "5", "E111"),
        (quantities.parse_percentage, "101%", "E105"),
        (quantities.parse_rate, 50, "E112"),
        (quantities.parse_rate, "50/y", "E112"),
        (quantities.parse_memory, "lots", "E114"),
        (quantities.parse_memory, True, "E114"),
        (quantities.parse_bandwidth, "10", "E114"),
        (quantities.parse_drift, "5%", "E114"),
        (durations.parse_distribution, "5s..1s", "E113"),
        (durations.parse_time_range, "4m", "E113"),
        (quantities.parse_seeds, "5..1", "E113"),
        (quantities.parse_seeds, [], "E113"),
        (quantities.parse_seeds, True, "E113"),
    ],
)
def test_an_invalid_amount_is_refused(read, value, code):
    assert refused(read, value).type == code


def test_seeds_are_counted_with_both_ends():
    found = quantities.parse_seeds(["1..3", 7])
    assert list(found) == [1, 2, 3, 7]
    assert len(found) == 4
    assert quantities.parse_seeds(quantities.serialize_seeds(found)) == found


NAMES = st.from_regex(r"[a-z][a-z0-9-]{0,6}[a-z0-9]", fullmatch=True).filter(
    lambda name: name not in targets.WORDS
)
ONE = st.one_of(
    st.sampled_from(targets.Group),
    NAMES.map(targets.Named),
    NAMES.map(targets.Running),
    st.builds(targets.LabelSelector, NAMES, NAMES, st.booleans()),
)
TARGETS = st.one_of(ONE, st.builds(targets.Random, st.integers(1, 99), ONE))


@given(TARGETS)
@pytest.mark.slow
def test_a_target_reads_back(value):
    assert targets.parse_target(targets.serialize_target(value)) == value


@given(st.lists(TARGETS, min_size=1, max_size=4).map(tuple))
@pytest.mark.slow
def test_targets_read_back(value):
    assert targets.parse_targets(targets.serialize_targets(value)) == value


@pytest.mark.slow
@given(st.lists(st.lists(TARGETS, min_size=1, max_size=3).map(tuple), min_size=1).map(tuple))
def test_groups_read_back(value):
    assert targets.parse_partition_groups(targets.serialize_partition_groups(value)) == value


def test_a_zone_is_a_label_and_random_selects_one_node_by_default():
    assert targets.parse_target("zone=a") == targets.LabelSelector("zone", "a")
    assert targets.parse_target("zone != a") == targets.LabelSelector("zone", "a", False)
    assert targets.parse_target("node.labels.disk == ssd") == targets.LabelSelector("disk", "ssd")
    assert targets.parse_target("random( workers )") == targets.Random(1, targets.Group.WORKERS)
    assert targets.parse_partition_groups(["m1", "m2"]) == (
        (targets.Named("m1"), targets.Named("m2")),
    )
    assert targets.parse_partition_groups("minority") == ((targets.Group.MINORITY,),)


@pytest.mark.parametrize("value", ["", "a b", "random(", "random()", "zone=", 5, None, {}, "m1,m2"])
def test_an_invalid_target_is_refused(value):
    assert refused(targets.parse_target, value).type == "E130"


def test_long_whitespace_in_a_target_is_skipped_quickly():
    """Not in a time that grows with its third power."""
    space = " " * 20_000
    assert refused(targets.parse_target, f"random({space}!").type == "E130"
    assert targets.parse_target(f"random({space}2,{space}workers{space})").count == 2


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("noise", moments.Throughout("noise")),
        ("end", moments.Finally()),
        ("good..end", moments.Between(moments.AfterEvent("good"), moments.AtEnd())),
        ("1.5s..2m", moments.Between(moments.At(1_500_000_000), moments.At(2 * MINUTE))),
        (
            "cut + 5s .. end",
            moments.Between(moments.AfterEvent("cut", 5 * SECOND), moments.AtEnd()),
        ),
    ],
)
def test_windows_read_and_read_back(text, meant):
    assert moments.parse_window(text) == meant
    assert moments.parse_window(moments.serialize_window(meant)) == meant


@pytest.mark.parametrize("text", ["end", "+ 5s", "a +", "a + b", "a - 5s", "", 5, None])
def test_an_invalid_offset_from_an_event_is_refused(text):
    assert refused(moments.parse_after_event, text).type == "E110"
