"""Hides the dots with which the clients of a Raft hunt pad their values to a large size."""

from __future__ import annotations

import re

_PADDING = re.compile(r"(?<=\d)\.{4,}")


def omit_padding(text: str) -> str:
    """Replace the padding of each value in a text with an ellipsis, as in `2.17…`."""
    return _PADDING.sub("…", text)
