"""A node's credentials are on disk completely or not at all, and encrypted with autolock."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.node.credentials import (
    IDENTITY_FILE,
    create_swarm,
    encode_credentials,
    load_credentials,
)
from simswarm.swarm.pki.datakeys import WrongKey

OWN = create_swarm("m1", Entropy(1), 1_767_225_600 * SECOND)
UNLOCK = b"u" * 32


def disk(unlock: bytes = b"") -> dict[str, bytes]:
    return {IDENTITY_FILE: frame_file((encode_credentials(OWN, unlock, Entropy(2)),))}


@pytest.mark.parametrize("unlock", [b"", UNLOCK])
def test_crt02_crt21_a_founder_finds_its_root_and_key_again(unlock):
    written = disk(unlock)
    assert load_credentials(written, unlock) == (OWN, unlock)
    assert OWN.new_swarm is not None
    for secret in (OWN.key, OWN.new_swarm.root_ca.key):
        assert (secret in written[IDENTITY_FILE]) == (not unlock)


def test_crt21_encrypted_credentials_need_the_unlock_key():
    for wrong in (b"", b"o" * 32):
        with pytest.raises(WrongKey):
            load_credentials(disk(UNLOCK), wrong)


@given(st.data())
def test_crt02_crt21_a_truncated_or_modified_file_is_refused(data):
    whole = bytearray(disk()[IDENTITY_FILE])
    if data.draw(st.booleans()):
        spoilt = bytes(whole[: data.draw(st.integers(0, len(whole) - 1))])
    else:
        whole[data.draw(st.integers(0, len(whole) - 1))] ^= data.draw(st.integers(1, 255))
        spoilt = bytes(whole)
    try:
        assert load_credentials({IDENTITY_FILE: spoilt}, b"") is None
    except StorageCorrupt:
        return


def test_crt02_a_key_of_another_certificate_is_refused():
    other = create_swarm("m2", Entropy(3), 1_767_225_600 * SECOND)
    assert OWN.new_swarm is not None
    root_ca = replace(OWN.new_swarm.root_ca, key=other.key)
    for mixed in (
        replace(OWN, key=other.key),
        replace(OWN, chain=b"-----BEGIN GARBAGE-----"),
        replace(OWN, new_swarm=replace(OWN.new_swarm, root_ca=root_ca)),
    ):
        record = encode_credentials(mixed, b"", Entropy(2))
        with pytest.raises(StorageCorrupt, match="a key is another certificate's"):
            load_credentials({IDENTITY_FILE: frame_file((record,))}, b"")
