"""Parses Compose's short volume syntax: `data:/var/lib/db:ro`, `./conf:/etc/app`, `/scratch`.

Source: docker/cli cli/compose/loader/volume.go.
"""

from __future__ import annotations

from simswarm.docker.compose.model import ServiceVolumeConfig, VolumeBind, VolumeVolume
from simswarm.docker.flags import BadValue
from simswarm.docker.values import PROPAGATIONS


def parse_volume(text: str) -> ServiceVolumeConfig:
    """Parse an entry of `volumes`.

    Raises:
        BadValue: The entry is empty, or has an empty section or too many colons.
    """
    if not text:
        raise BadValue("invalid empty volume spec")
    if len(text.encode()) <= 2:
        return ServiceVolumeConfig("volume", target=text)
    parts = _split_volume_spec(text)
    if "" in parts[:3]:
        raise BadValue(f"invalid spec: {text}: empty section between colons")
    if len(parts) > 3:
        raise BadValue(f"invalid spec: {text}: too many colons")
    if len(parts) == 1:
        return ServiceVolumeConfig("volume", target=text)
    source, target, *rest = parts
    options = rest[0].split(",") if rest else []
    access = [option for option in options if option in ("ro", "rw")]
    propagation = [option for option in options if option in PROPAGATIONS]
    return ServiceVolumeConfig(
        "bind" if _is_host_path(source) else "volume",
        source,
        target,
        read_only=access[-1:] == ["ro"],
        bind=VolumeBind(propagation[-1]) if propagation else None,
        volume=VolumeVolume(nocopy=True) if "nocopy" in options else None,
    )


def _split_volume_spec(text: str) -> list[str]:
    """Split a volume entry at colons, except after a Windows drive letter."""
    parts = [""]
    for char in text:
        if char == ":" and not (len(parts[-1]) == 1 and parts[-1].isalpha()):
            parts.append("")
        else:
            parts[-1] += char
    return parts


def _is_host_path(source: str) -> bool:
    is_drive = source[1:2] == ":" and source[0].isalpha()
    return source.startswith((".", "/", "~", "\\\\")) or is_drive
