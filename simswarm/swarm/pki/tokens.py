"""Join tokens, which authorize a node to join a swarm and let it verify that swarm's root CA.

    SWMTKN-1-<root digest, 50 digits of base 36>-<secret, 25>
    SWMTKN-2-<0|1: FIPS>-<root digest>-<secret>

The digest identifies the swarm's root certificate; the secret grants a role.

Invariants:
    I1. parse(token.text) == token.

Source: swarmkit ca/config.go (ParseJoinToken, GenerateJoinToken), 20.10.
The CA server in `manager/ca/` checks tokens and derives the node's role from them.
"""

from __future__ import annotations

import re
from hashlib import sha256

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

_SECRETS = re.compile(r"(SWMTKN|SWMKEY)-[0-9A-Za-z+/=-]+")
_FINGERPRINT_DIGITS = 6


def without_secrets(text: str) -> str:
    """Redact the join tokens and unlock keys in a string, replacing them with fingerprints."""
    return _SECRETS.sub(_replace_with_fingerprint, text) if "SWM" in text else text


def _replace_with_fingerprint(match: re.Match[str]) -> str:
    digest = sha256(match[0].encode()).hexdigest()
    return f"{match[1]}:{digest[:_FINGERPRINT_DIGITS]}"


DIGEST_DIGITS = 50
SECRET_DIGITS = 25
SECRET_BYTES = 16
_HEX_DIGITS = 64
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_NUMBER = re.compile(r"\+?([0-9A-Za-z]*)")
"""Matches the leading base-36 digits of a token field; Swarm ignores the rest."""
INVALID = "invalid join token"
BAD_LENGTH = "invalid checksum digest length"


class JoinToken(Value, frozen=True):
    """A parsed join token."""

    version: int
    root_digest: str
    """`sha256:` and 64 hexadecimal digits."""
    secret: str
    fips: bool = False

    @property
    def text(self) -> str:
        """The join token as a string, in the form `SWMTKN-…`."""
        digest = format_base36(int(self.root_digest.removeprefix("sha256:"), 16), DIGEST_DIGITS)
        version = f"2-{int(self.fips)}" if self.version == 2 else "1"
        return f"SWMTKN-{version}-{digest}-{self.secret}"


def new_token(root_digest: str, entropy: Entropy, *, fips: bool = False) -> JoinToken:
    """Create a token with a new secret. A FIPS swarm's tokens have version 2."""
    secret = format_base36(int.from_bytes(entropy.bytes(SECRET_BYTES), "big"), SECRET_DIGITS)
    return JoinToken(2 if fips else 1, root_digest, secret, fips)


def parse_token(text: str) -> JoinToken:
    """Parse a token.

    Raises:
        InvalidSpec: not a token; with Swarm's message.
    """
    match text.split("-"):
        case ["SWMTKN", "1", digest, secret]:
            version = 1
            fips = False
        case ["SWMTKN", "2", ("0" | "1") as flag, digest, secret]:
            version = 2
            fips = flag == "1"
        case _:
            raise InvalidSpec(INVALID)
    # Lengths are in bytes.
    if len(digest.encode()) != DIGEST_DIGITS or len(secret.encode()) != SECRET_DIGITS:
        raise InvalidSpec(INVALID)
    number = _NUMBER.match(digest)
    digits = number[1] if number else ""
    hexadecimal = f"{int(digits or '0', 36):0{_HEX_DIGITS}x}"
    if len(hexadecimal) != _HEX_DIGITS:
        raise InvalidSpec(BAD_LENGTH)
    return JoinToken(version, f"sha256:{hexadecimal}", secret, fips)


def format_base36(number: int, digits: int) -> str:
    """Write a number in base 36 with at least this many digits."""
    characters: list[str] = []
    while number:
        number, digit = divmod(number, len(_DIGITS))
        characters.append(_DIGITS[digit])
    return "".join(reversed(characters)).rjust(digits, "0")
