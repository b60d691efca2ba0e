"""Words what the tested changes leave: the outages that remain, and the owner's decisions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from simswarm.audits.experiments.site_outages import SiteRun
from simswarm.audits.output.content import UNTIL_RETURN
from simswarm.audits.output.sites import describe_cause, describe_loss
from simswarm.audits.report import COLUMNS, Entry, Report, get_report_column
from simswarm.audits.summary import Summary
from simswarm.report.site_table import count_seconds, list_main_losses
from simswarm.scenario.site_plan import MAX_LOST_SECONDS
from simswarm.swarm.base.words import join_names

_UNTIL_MOVED = "until Swarm has moved it"


def list_remaining_outages(report: Report, summary: Summary) -> Iterator[str]:
    """Yield the losses that are measured with the fixes, and the outages without a safe fix."""
    yield from _describe_cured_sites(report)
    sites_by_length: dict[str, dict[str, list[str]]] = {UNTIL_RETURN: {}}
    others: dict[str, list[str]] = {}
    if run := report.sites_with_fixes:
        for site, loss in _list_large_losses(run):
            if (cause := loss["cause"])["kind"] == "down":
                length = _UNTIL_MOVED if loss["ended_by"] == "itself" else describe_loss(loss)
                by_service = sites_by_length.setdefault(length, {})
                by_service.setdefault(cause["service"], []).append(site)
            else:
                text = f"({describe_loss(loss)}): {describe_cause(loss, run.sites[site])}"
                others.setdefault(text, []).append(site)
    unsafe = [
        entry
        for group in summary.tabulated
        for entry in group.entries
        if entry.finding.severity != "blip"
    ]
    # One cause in an outage may hide another, which the findings still show.
    pinned = [name for pin in report.changes.pins for name in pin.services]
    for name in (*_select_services(unsafe, *COLUMNS[:2]), *pinned):
        sites_by_length[UNTIL_RETURN].setdefault(name, [])
    for name in _list_single_replicas(report):
        if name not in sites_by_length[UNTIL_RETURN] and _list_dependent_sites(report, name):
            sites_by_length.setdefault(_UNTIL_MOVED, {}).setdefault(name, [])
    for length, causes in sites_by_length.items():
        if causes:
            parts = (_name_with_sites(report, name, sites) for name, sites in causes.items())
            yield f"if its node fails, down {length}: {', '.join(parts)}"
    for text, sites in others.items():
        yield f"if a node fails, requests to {join_names(sites)} fail {text}"
    if names := _select_services(unsafe, "broken release"):
        yield f"after a broken release, down until you roll back: {', '.join(names)}"
    yield from dict.fromkeys(entry.advice for entry in unsafe if entry.finding.service is None)


def _list_single_replicas(report: Report) -> list[str]:
    """Return the services that have only one task, also with the fixes."""
    findings = (entry.finding for entry in report.entries if not (entry.fix and entry.fix.holds))
    return [finding.service or "" for finding in findings if finding.check == "single-replica"]


def _list_dependent_sites(report: Report, service: str) -> list[str]:
    sites = report.sites.sites if report.sites else {}
    return [name for name, site in sites.items() if service in site.required]


def _list_large_losses(run: SiteRun) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield each site with each cause of a loss above the limit that `init` writes."""
    for name in run.sites:
        losses = list_main_losses(run.turns, name)
        yield from ((name, loss) for loss in losses if count_seconds(loss) > MAX_LOST_SECONDS)


def _describe_cured_sites(report: Report) -> Iterator[str]:
    before, after = report.sites, report.sites_with_fixes
    if before is None or after is None:
        return
    if after.gap and not before.gap:
        yield f"the failures of nodes weren't measured with these changes: {after.gap}"
    served = {name for turn in after.turns for name in turn["flows"]}
    was_losing = {name for name, _ in _list_large_losses(before)}
    is_losing = {name for name, _ in _list_large_losses(after)}
    if cured := (served & was_losing) - is_losing:
        verb = "loses" if len(cured) == 1 else "lose"
        yield f"if a node fails, {join_names(sorted(cured))} {verb} at most {MAX_LOST_SECONDS} s"


def _select_services(entries: Sequence[Entry], *columns: str) -> list[str]:
    findings = (entry.finding for entry in entries)
    names = (item.service for item in findings if get_report_column(item.experiment) in columns)
    return list(dict.fromkeys(filter(None, names)))


def _name_with_sites(report: Report, service: str, measured: Sequence[str]) -> str:
    sites = dict.fromkeys((*measured, *_list_dependent_sites(report, service)))
    others = [site for site in sites if site != service]
    return f"{service} (and so {', '.join(others)})" if others else service


def list_decisions(report: Report, summary: Summary, *, is_verbose: bool) -> list[str]:
    """Return each untested remedy for a site's loss, after the services that need it."""
    pinned = {name for pin in report.changes.pins for name in pin.services}
    said = {entry.advice for group in summary.shown for entry in group.entries}
    services: dict[str, dict[str, None]] = {}
    # This doesn't depend on the measured losses, because one cause in an outage may hide another.
    for entry in report.entries:
        name = entry.finding.service or ""
        is_open = entry.is_actionable and not (entry.fix or entry.accepted or entry.advice in said)
        if entry.finding.check == "single-replica" and is_open and name in report.needed - pinned:
            services.setdefault(entry.advice, {})[name] = None
    for advice in report.site_advice:
        if advice.is_main or is_verbose:
            services.setdefault(advice.change, {})[advice.service] = None
    return [f"{', '.join(names)}: {step}" for step, names in services.items() if step]
