"""Finds the data within archives and encodings, in order to search it for passwords."""

from __future__ import annotations

import base64
import gzip
import io
import re
import zipfile
import zlib
from collections.abc import Iterator
from contextlib import suppress

_BASE64 = re.compile(rb"[A-Za-z0-9+/]{16,}={0,2}")


def unpack(data: bytes, depth: int = 0) -> Iterator[bytes]:
    """Yield some data, and all that is archived, compressed or in Base64 within it."""
    parts = []
    if zipfile.is_zipfile(io.BytesIO(data)):
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            parts = [archive.read(name) for name in archive.namelist()]
    elif data.startswith(b"\x1f\x8b"):
        parts = [gzip.decompress(data)]
    else:
        yield data
        with suppress(zlib.error):
            parts.append(zlib.decompress(data))
        for text in set(_BASE64.findall(data)) if depth < 4 else ():
            with suppress(ValueError):
                parts.append(base64.b64decode(text))
    for part in parts:
        yield from unpack(part, depth + 1)
