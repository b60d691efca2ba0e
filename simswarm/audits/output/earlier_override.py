"""Keeps `audit --fix` from dropping data-safety settings when it replaces an override file.

The earlier override may be deployed. Deploying a successor without one of its pins would let the
service start empty on another node, and a pin with a new label would leave it without a node.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from simswarm.audits.fixes.changes import Changes
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.output.saving import read_generated_file
from simswarm.audits.services.profiles import build_profiles
from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.swarm.base.errors import FailedPrecondition

# Anybody can forge a checksum, so only harmless names are taken from the file.
_SERVICE = re.compile(r"""^  ["']?([\w.-]+)["']?:\n((?:    .*\n)+)""", re.MULTILINE)
_PIN = re.compile(r"node\.labels\.([a-z0-9_-]+) == true")


@dataclass(frozen=True)
class EarlierOverride:
    """The data-safety settings in an override file that a previous `audit --fix` wrote.

    These are node placement constraints and `order: stop-first`.
    """

    path: Path
    labels: Mapping[str, str]
    """The node label to which each service is pinned."""
    stop_first_services: frozenset[str]
    """The services with `order: stop-first`."""
    title: str
    """The first line, which names the stack; empty if the file has no fix."""

    def require_same_stack(self, text: str) -> None:
        """Check that `text`, which has no fix, wouldn't erase the fixes for another stack.

        Raises:
            FailedPrecondition: It would.
        """
        if self.title and self.title != text.partition("\n")[0]:
            raise FailedPrecondition(
                f"refusing to overwrite {self.path}: it has the fixes for another stack, and this "
                "audit has no fix to write"
            )

    def require_data_protection_kept(self, audit_input: AuditInput, changes: Changes) -> None:
        """Check that the new override keeps each setting that the stack's data still needs.

        Raises:
            FailedPrecondition: A setting is missing.
        """
        if dropped := list(self._find_dropped_settings(audit_input, changes)):
            raise FailedPrecondition(
                f"refusing to overwrite {self.path}: the new fixes lack {', '.join(dropped)}, so "
                "deploying them could lose data. Move those settings into your stack "
                "file, or delete "
                f"{self.path} if the data no longer needs it"
            )

    def describe_new_labels(self, changes: Changes) -> Iterator[str]:
        """Yield a warning for each service that is now pinned to a different node label."""
        for pin in changes.pins:
            for name in pin.services:
                if (earlier := self.labels.get(name, pin.label)) != pin.label:
                    yield (
                        f"{name} is now pinned to the label {pin.label}, and won't run until a "
                        f"node has that label. If you deployed {self.path} for this same stack "
                        f"before, the data is on the node with the label {earlier}"
                    )

    def _find_dropped_settings(self, audit_input: AuditInput, changes: Changes) -> Iterator[str]:
        for name, profile in build_profiles(audit_input).items():
            spec = profile.spec
            storage = profile.storage
            deploy = changes.override.get(name, {}).get("deploy", {})
            if name in self.labels and (storage.local or storage.read):
                is_pinned = (
                    "constraints" in deploy.get("placement", {})
                    or any(self.labels[name] in text for text in spec.task.placement.constraints)
                    or profile.is_pinned_by_name
                )
                if not is_pinned:
                    yield f"the constraint 'node.labels.{self.labels[name]} == true' of {name}"
            keeps_start_first = profile.safety.starts_first and "order" not in deploy.get(
                "update_config", {}
            )
            if name in self.stop_first_services and storage.has_data_mount and keeps_start_first:
                yield f"'order: stop-first' of {name}"


def read_earlier_override(path: Path, stack: str = "") -> EarlierOverride:
    """Read the data-safety settings of an existing override file.

    The file must have passed `require_replaceable`. If it does not exist, the result has no
    settings. If the name of the `stack` is given, it becomes the prefix of the services.
    """
    text = read_generated_file(path) if os.path.isfile(path) else ""
    services = {add_stack_prefix(stack or None, key): keys for key, keys in _SERVICE.findall(text)}
    return EarlierOverride(
        path,
        {name: pin[1] for name, keys in services.items() if (pin := _PIN.search(keys))},
        frozenset(name for name, keys in services.items() if "order: stop-first" in keys),
        text.partition("\n")[0] if services else "",
    )
