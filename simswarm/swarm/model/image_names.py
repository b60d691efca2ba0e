"""Read the names of images: `nginx`, `shop/web:2`, `registry:5000/web@sha256:…`.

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
    """True if the text is a valid image reference."""
    return _parsed(text) is not None


def reference_error(text: str) -> str:
    """Return the reason why docker's client refuses an image's name or id; empty if it doesn't."""
    domain, slash, rest = text.partition("/")
    if slash and domain != domain.lower():  # newer clients take it for a registry
        text = f"localhost/{rest}"
    if _BARE_ID.fullmatch(text) or is_image_name(text):
        return ""
    repository = _normalized(text).partition("/")[2].partition(":")[0]
    if repository != repository.lower():
        return f"invalid reference format: repository name ({repository}) must be lowercase"
    return "invalid reference format"


@lru_cache(maxsize=1024)
def tagged(text: str) -> str:
    """Return an image's name as docker sends it: with the tag `latest` if it has neither tag nor
    digest, and without the default registry. A name that isn't valid stays as it is."""
    parsed = _parsed(text)
    if parsed is None:
        return text
    short = parsed.repository.removeprefix(_OFFICIAL)
    if "/" in short or short == parsed.repository:
        short = parsed.repository.removeprefix(f"{_DEFAULT_DOMAIN}/")
    tag = parsed.tag or ("" if parsed.digest else "latest")
    return short + (f":{tag}" if tag else "") + (f"@{parsed.digest}" if parsed.digest else "")


def repository(text: str) -> str:
    """Return an image's name as `tagged` does, but without tag and digest."""
    return tagged(text.partition("@")[0]).rpartition(":")[0]


def is_same_image(first: str, second: str) -> bool:
    """Return True for two spellings of one reference. Beside a digest, Docker ignores the tag."""
    digest = first.partition("@")[2]
    if digest != second.partition("@")[2]:
        return False
    return repository(first) == repository(second) if digest else tagged(first) == tagged(second)


def _parsed(text: str) -> _ImageName | None:
    if _BARE_ID.fullmatch(text):
        return None  # it could be taken for an image's id
    found = _REFERENCE.fullmatch(_normalized(text))
    if found is None or len(found[1]) > IMAGE_NAME_LIMIT:
        return None
    name = _ImageName(found[1], found[2] or "", found[3] or "")
    algorithm, _, value = name.digest.partition(":")
    if name.digest and (len(value) != _DIGEST_LENGTHS.get(algorithm) or value != value.lower()):
        return None
    return name


def _normalized(text: str) -> str:
    """Add the default domain if the text names none."""
    first, slash, rest = text.partition("/")
    if slash and first == f"index.{_DEFAULT_DOMAIN}":
        first, text = _DEFAULT_DOMAIN, f"{_DEFAULT_DOMAIN}/{rest}"
    if not slash or (first == _DEFAULT_DOMAIN and "/" not in rest):
        return f"{_OFFICIAL}{rest if slash else text}"
    if "." in first or ":" in first or first == "localhost":
        return text
    return f"{_DEFAULT_DOMAIN}/{text}"
