"""Parse and normalize image references, such as `nginx` or `registry:5000/web@sha256:…`.

Source: docker/distribution reference (normalize.go, reference.go).
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

IMAGE_NAME_LIMIT = 255

_DOMAIN_PART = r"(?:[a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9])"
_DOMAIN = rf"{_DOMAIN_PART}(?:\.{_DOMAIN_PART})*(?::[0-9]+)?"
_COMPONENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_REPOSITORY = rf"(?:{_DOMAIN}/)?{_COMPONENT}(?:/{_COMPONENT})*"
_TAG = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}"
_DIGEST = r"[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}"
_REFERENCE = re.compile(rf"({_REPOSITORY})(?::({_TAG}))?(?:@({_DIGEST}))?")
_BARE_ID = re.compile(r"[a-f0-9]{64}")
_DIGEST_LENGTHS = {"sha256": 64, "sha384": 96, "sha512": 128}
_DEFAULT_DOMAIN = "docker.io"
_OFFICIAL = f"{_DEFAULT_DOMAIN}/library/"


class _ImageName(NamedTuple):
    repository: str
    tag: str
    digest: str


def is_image_name(text: str) -> bool:
    """Return True if the string is a valid image reference."""
    return _parse_reference(text) is not None


def find_reference_error(text: str) -> str:
    """Return the Docker CLI's error for an invalid image name or id, or "" if it is valid."""
    domain, slash, rest = text.partition("/")
    if slash and domain != domain.lower():  # newer clients treat it as a registry
        text = f"localhost/{rest}"
    if _BARE_ID.fullmatch(text) or is_image_name(text):
        return ""
    repository = _normalize_image_name(text).partition("/")[2].partition(":")[0]
    if repository != repository.lower():
        return f"invalid reference format: repository name ({repository}) must be lowercase"
    return "invalid reference format"


@lru_cache(maxsize=1024)
def normalize_image_reference(text: str) -> str:
    """Return an image reference in the form that the Docker CLI sends.

    The default registry is removed, and the tag `latest` is added if there is neither a tag nor a
    digest. An invalid reference is returned unchanged.
    """
    parsed = _parse_reference(text)
    if parsed is None:
        return text
    short = parsed.repository.removeprefix(_OFFICIAL)
    if "/" in short or short == parsed.repository:
        short = parsed.repository.removeprefix(f"{_DEFAULT_DOMAIN}/")
    tag = parsed.tag or ("" if parsed.digest else "latest")
    return short + (f":{tag}" if tag else "") + (f"@{parsed.digest}" if parsed.digest else "")


def repository(text: str) -> str:
    """Return the normalized repository name of an image reference, without tag or digest."""
    return normalize_image_reference(text.partition("@")[0]).rpartition(":")[0]


def shorten_digest(text: str) -> str:
    """Abbreviate an image reference's digest for display: `nginx:1@bfb469ce3fa5`."""
    return re.sub(r"@sha256:(.{12}).*", r"@\1", text)


def is_same_image(first: str, second: str) -> bool:
    """Return True if two references are equivalent. Docker ignores the tag if there is a digest."""
    digest = first.partition("@")[2]
    if digest != second.partition("@")[2]:
        return False
    return (
        repository(first) == repository(second)
        if digest
        else normalize_image_reference(first) == normalize_image_reference(second)
    )


def _parse_reference(text: str) -> _ImageName | None:
    if _BARE_ID.fullmatch(text):
        return None  # it would be ambiguous with an image id
    match = _REFERENCE.fullmatch(_normalize_image_name(text))
    if match is None or len(match[1]) > IMAGE_NAME_LIMIT:
        return None
    name = _ImageName(match[1], match[2] or "", match[3] or "")
    algorithm, _, value = name.digest.partition(":")
    if name.digest and (len(value) != _DIGEST_LENGTHS.get(algorithm) or value != value.lower()):
        return None
    return name


def _normalize_image_name(text: str) -> str:
    """Add the default registry domain, and `library/` for official images, if they are missing."""
    first, slash, rest = text.partition("/")
    if slash and first == f"index.{_DEFAULT_DOMAIN}":
        first = _DEFAULT_DOMAIN
        text = f"{_DEFAULT_DOMAIN}/{rest}"
    if not slash or (first == _DEFAULT_DOMAIN and "/" not in rest):
        return f"{_OFFICIAL}{rest if slash else text}"
    if "." in first or ":" in first or first == "localhost":
        return text
    return f"{_DEFAULT_DOMAIN}/{text}"
