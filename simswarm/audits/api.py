"""Provides `simswarm.audit`, which audits stack files from Python."""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from pathlib import Path

from simswarm.audits.auditor import Auditor
from simswarm.audits.checks.acceptance import describe_unused_rules
from simswarm.audits.inputs.inspected_images import add_inspected_images
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.stack_selection import Stacks, list_stack_arguments
from simswarm.audits.inputs.versions import read_versions
from simswarm.audits.report import Report
from simswarm.parallel.executor import create_process_pool
from simswarm.scenario.text.settings import FlagValue


def audit(
    source: Stacks,
    *,
    on: str | Path | None = None,
    nodes: int | None = None,
    env: Mapping[str, str] | None = None,
    against: Stacks | None = None,
    jobs: int | None = None,
    allow_outside_files: bool = False,
    inspect_images: bool = False,
) -> Report:
    """Inject common faults into a stack, report its weaknesses, and test fixes for them.

    The experiments cover node failures, rolling maintenance, container exits, and good and broken
    releases. They run in parallel, and no file is written. Warnings about the input, such as an
    acceptance that matches no finding, are issued with `warnings.warn`.

    Args:
        source: The path of a stack file, stack files to merge (a list, or `"a.yml,b.yml"`), or the
            path of a scenario. For several stacks on one swarm, a mapping from the name of each
            stack to its file or files. Their services are then named `STACK_service`.
        on: The path of a scenario that describes the cluster, images, applications and traffic. By
            default, a cluster that fits the stack is assumed.
        nodes: The number of nodes, if no scenario describes the cluster. One or two nodes have one
            manager, and more nodes have three.
        env: Values for the variables in the stack files. Unset variables get placeholders.
        against: The older version, in one of the forms of `source`.
            Findings that it also has are not marked as new.
        jobs: The number of worker processes. The default is one per core.
        allow_outside_files: True to follow symbolic links and file references that lead outside the
            project directory.
        inspect_images: True to read volumes, health checks and stop signals from the images on the
            local Docker engine. No image is pulled or run.

    Returns:
        The report. Its `findings` are sorted by severity, worst first; each has `severity`
        (`"data"`, `"outage"` or `"blip"`), `check`, `service`, `message` and `cause`. `assumptions`
        lists what the audit assumed, and `unchecked` what it could not check.
        `decide_verdict(fail_on="outage", strict=False)` returns `"pass"`, `"fail"` or
        `"undecided"`. `to_json()` returns a dictionary with the keys `verdict`, `findings`,
        `assumptions`, `unchecked`, `interrupted`, `runs`, `sites` and `sites_with_fixes`.

    Raises:
        ScenarioError: A file is invalid or outside the project, or the swarm refuses the stack.
        Unavailable: `inspect_images` is True, and the Docker engine doesn't respond.

    Example:
        >>> import pathlib, simswarm
        >>> stack = "{version: '3.9', services: {db: {image: 'postgres:16'}}}"
        >>> _ = pathlib.Path("stack.yml").write_text(stack)
        >>> report = simswarm.audit("stack.yml", jobs=1)
        >>> report.findings[0].message
        'db has no volume for its data, so it starts empty if its task is replaced'
        >>> report.decide_verdict(fail_on="data")
        'fail'
    """
    variables = {
        f'env["{name}"]': FlagValue(value, "env", name) for name, value in (env or {}).items()
    }
    options = InputOptions(
        on=None if on is None else Path(on),
        nodes=nodes,
        variables=variables,
        allow_outside_files=allow_outside_files,
    )
    older = None if against is None else list_stack_arguments(against)
    audit_input, old, _ = read_versions(list_stack_arguments(source), older, options)
    if inspect_images:
        audit_input = add_inspected_images(audit_input)
        old = None if old is None else add_inspected_images(old)
    for warning in audit_input.warnings:
        warnings.warn(warning, stacklevel=2)
    with create_process_pool(jobs, imports_main=False) as pool:
        report = Auditor(pool).audit(audit_input, old)
        if report.is_interrupted:
            raise KeyboardInterrupt
    for warning in describe_unused_rules(report.findings, audit_input.acceptance_rules):
        warnings.warn(warning, stacklevel=2)
    return report
