"""The options that control how the input of an audit is read."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.scenario.loading.load import Settings
from simswarm.scenario.secret_key import SecretKey


@dataclass(frozen=True, kw_only=True)
class InputOptions:
    """The options that apply to every stack of an audit, and to their older versions."""

    on: Path | None = None
    """A scenario whose cluster, images, applications and traffic to use for the stack files."""
    nodes: int | None = None
    """The number of nodes, for a cluster that is not described otherwise."""
    task_hosts: Mapping[str, str] = field(default_factory=dict)
    """The host that runs each single-task service of the real swarm, by the service's name."""
    variables: Settings = field(default_factory=dict)
    """The settings of `env`."""
    allow_outside_files: bool = False
    """True to follow links and references out of the project."""
    key: SecretKey = field(default_factory=SecretKey)
    """The key for the fingerprints of secrets, which the versions of a stack must share."""
