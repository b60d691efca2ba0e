"""Matches the findings of an audit with the user's decisions to accept them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from simswarm.audits.checks.findings import Finding
from simswarm.audits.inputs.declarations import AcceptanceRule
from simswarm.printable import escape_for_single_line


def find_acceptance_reason(
    finding: Finding, findings: Collection[Finding], rules: Sequence[AcceptanceRule]
) -> str:
    """Return the reason for accepting a finding as one printable line, or "" if there is none.

    Downtime during maintenance is accepted together with another of the `findings` of the same
    service that has the same cause: whoever accepts the failure of a node accepts its reboot.
    """
    equivalent = [finding]
    if finding.check == "patching":
        equivalent += [
            other
            for other in findings
            if (other.service, other.cause) == (finding.service, finding.cause)
        ]
    for candidate in equivalent:
        for rule in rules:
            if _matches(rule, candidate):
                return escape_for_single_line(_normalize_reason(rule))
    return ""


def find_inherited_rules(
    finding: Finding,
    rules: Sequence[AcceptanceRule],
    old_service: str,
    old_rules: Sequence[AcceptanceRule],
) -> list[AcceptanceRule]:
    """Return the rules for a finding that the old stack file had too, with the same reason.

    Such a rule was written before the change, so it can't accept what the deploy causes. The rules
    of a scenario have no older version.
    """
    earlier = replace(finding, service=old_service)
    reasons = {_normalize_reason(rule) for rule in old_rules if _matches(rule, earlier)}
    return [
        rule
        for rule in rules
        if rule.place is not None and _matches(rule, finding) and _normalize_reason(rule) in reasons
    ]


def describe_unused_rules(
    findings: Collection[Finding], rules: Sequence[AcceptanceRule]
) -> Iterator[str]:
    """Yield a warning for each acceptance in a stack file that matches no finding.

    Rules of a scenario are exempt, because one scenario may describe the swarm of many stacks.
    """
    # Through a YAML anchor, one line can give a rule to several services.
    used = {rule.place for rule in rules if any(_matches(rule, finding) for finding in findings)}
    unused = {rule.place: rule.check for rule in rules if rule.place not in used}
    for place, check in unused.items():
        if place is not None:
            yield f"{place.file}:{place.line}: this acceptance matches no {check} finding"


def _normalize_reason(rule: AcceptanceRule) -> str:
    return " ".join(rule.reason.split())


def _matches(rule: AcceptanceRule, finding: Finding) -> bool:
    is_covered = rule.services is None or finding.service in rule.services
    return is_covered and finding.check == rule.check
