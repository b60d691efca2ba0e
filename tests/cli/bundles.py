"""Makes edited copies of run bundles."""

from __future__ import annotations

import gzip
import zipfile
from collections.abc import Callable
from pathlib import Path


def edit_bundle(path: Path, part: str, change: Callable[[bytes], bytes]) -> str:
    """Write a copy of a bundle with one changed part to the current directory."""
    with zipfile.ZipFile(path) as source, zipfile.ZipFile("edited.swrun", "w") as target:
        for name in source.namelist():
            data = source.read(name)
            if name == part and name.endswith(".gz"):
                data = gzip.compress(change(gzip.decompress(data)))
            elif name == part:
                data = change(data)
            target.writestr(name, data)
    return "edited.swrun"
