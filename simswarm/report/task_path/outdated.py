"""Describes the quirk by which the scheduler forgets a pending task with an outdated spec."""

from __future__ import annotations


def describe_forgotten_task(service: str) -> str:
    """Return the reason why an outdated pending task may never be placed, and the remedy."""
    return (
        "the service's spec is newer, so the scheduler may never retry the task (the quirk "
        f'"outdated task is forgotten"); `docker service update --force {service}` replaces it'
    )
