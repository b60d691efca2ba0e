"""Join tokens and unlock keys: any string is parsed or refused."""

from __future__ import annotations

from contextlib import suppress

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.pki.datakeys import format_unlock_key, parse_unlock_key
from simswarm.swarm.pki.tokens import new_token, parse_token

DIGEST = "sha256:" + "5e" * 32
PLAIN, FIPS = (new_token(DIGEST, Entropy(1), fips=fips).text for fips in (False, True))
KEY = format_unlock_key(bytes(range(32)))


@st.composite
def damaged(draw: st.DrawFn, *good: str) -> str:
    """One of these with other letters somewhere: too many, too few, or of another script."""
    text = draw(st.sampled_from(good))
    for _ in range(draw(st.integers(1, 3))):
        start = draw(st.integers(0, len(text)))
        gone = draw(st.integers(0, 3))
        put = draw(st.one_of(st.text(max_size=3), st.sampled_from(["-", "_", "+", "٣", "Z", "=="])))
        text = text[:start] + put + text[start + gone :]
    return text


@given(st.one_of(damaged(PLAIN, FIPS), st.text(max_size=100)))
@example(PLAIN)
@example("SWMTKN-1-" + "z" * 50 + "-" + "0" * 25)
@example("SWMTKN-1-" + "9" * 100_000 + "-x")
@pytest.mark.slow
def test_any_string_is_a_token_or_refused(text):
    try:
        token = parse_token(text)
    except InvalidSpec:
        return
    assert parse_token(token.text) == token


@given(st.one_of(damaged(KEY), st.text(max_size=60).map("SWMKEY-1-".__add__)))
@example(KEY)
@example("SWMKEY-1-" + "A" * 100_000)
def test_any_string_is_an_unlock_key_or_refused(text):
    with suppress(InvalidSpec):
        assert len(parse_unlock_key(text)) == 32


def test_a_token_names_the_root_that_it_was_made_for():
    assert parse_token(PLAIN).root_digest == parse_token(FIPS).root_digest == DIGEST
    with pytest.raises(InvalidSpec):
        parse_token(PLAIN[:-1])
