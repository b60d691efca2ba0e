"""Detects whether a command can open its page in a browser."""

from __future__ import annotations

import os
import sys


def has_display() -> bool:
    """Return True if this process can probably open a graphical browser."""
    desktop = any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY"))
    return desktop or (sys.platform in ("darwin", "win32") and "SSH_CONNECTION" not in os.environ)
