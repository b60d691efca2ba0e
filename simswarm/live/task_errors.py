"""Recognize the cause of a task's failure in the error text that a real swarm reports."""

from __future__ import annotations

import re

_MISSING_IMAGE_PREFIXES = (
    "No such image",
    "pull access denied",
    "no matching manifest",
    # The containerd image store (moby: daemon/containerd).
    "failed to resolve reference",
    "error from registry",
    # The classic image store (moby: daemon/internal/distribution).
    r"manifest (for \S+ not found|unknown)",
    "(unauthorized|denied|toomanyrequests):",
    r'(Get|Head) "https?://[^/]+/v2/',
)


def is_missing_image_error(error: str) -> bool:
    """Return whether a task's error says that its node couldn't get the image from a registry.

    Before Engine 29.7, the error is always `No such image`. Newer engines report the error of the
    pull instead (moby/moby#53212), whose text depends on the image store and on the registry.
    """
    return any(re.match(prefix, error) for prefix in _MISSING_IMAGE_PREFIXES)
