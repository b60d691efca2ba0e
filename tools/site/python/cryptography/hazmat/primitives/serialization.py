"""The names of encodings."""

from enum import Enum
from typing import NoReturn

Encoding = Enum("Encoding", ["PEM", "DER"])
PublicFormat = Enum("PublicFormat", ["SubjectPublicKeyInfo"])


def load_pem_private_key(data: bytes, password: bytes | None) -> NoReturn:
    """Refuse a key that the user supplies."""
    raise ValueError("the playground can't read private keys in a browser; use `simswarm play`")
