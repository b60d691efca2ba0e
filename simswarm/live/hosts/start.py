"""Plan the hosts of a swarm, and start their containers.

    find the machines ──> check their engines ──> build the image ──> check their kernels
      ──> find their addresses ──> show the plan ──> load br_netfilter if needed ──> start the hosts

Invariant: nothing is written to any machine before the engines of all have passed their check.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from simswarm.live.hosts.addresses import find_address
from simswarm.live.hosts.image import (
    ensure_host_image,
    find_available_debian_release,
    list_host_images,
)
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan, MachineRecord, SwarmKind
from simswarm.live.hosts.requirements import (
    MachineProblem,
    find_engine_problems,
    find_kernel_problems,
)
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.guest import bridge_filter

Say = Callable[[str], None]
CHECK_LABEL = "check"
"""The label of the container in which `survey` probes a machine's kernel features."""


class Survey(NamedTuple):
    """The result of checking whether one machine can run host containers."""

    machine: MachineRecord
    engine: str
    """A description of the engine's version, CPU count and operating system."""
    problems: list[MachineProblem]


def survey(plan: HostPlan, kind: SwarmKind) -> Iterator[Survey]:
    """Check whether each machine can run host containers, without building any image.

    Raises:
        Unavailable: a machine doesn't respond.
    """
    for record in plan.machines:
        with Machine(record) as machine:
            problems = find_engine_problems(machine, len(plan.list_hosts_on(record)))
            if not any(problem.is_fatal for problem in problems):
                problems += _check_kernel_if_image_exists(machine, kind)
            yield Survey(record, machine.describe(), problems)


def _check_kernel_if_image_exists(machine: Machine, kind: SwarmKind) -> list[MachineProblem]:
    for image in list_host_images(machine):
        return find_kernel_problems(machine, CHECK_LABEL, image, kind)
    hint = "the first run builds the image, and then checks the kernel"
    return [MachineProblem("has not built the host image yet", hint, is_fatal=False)]


def check_engines(plan: HostPlan, say: Say) -> None:
    """Check that the Docker Engine of each machine meets the requirements (read-only).

    Raises:
        Unavailable: one doesn't respond, or can't take its hosts.
    """
    for record in plan.machines:
        with Machine(record) as machine:
            _report_problems(
                record, find_engine_problems(machine, len(plan.list_hosts_on(record))), say
            )
            say(f"live on {record.name}: {machine.describe()}")


def select_available_debian_release(plan: HostPlan, say: Say) -> HostPlan:
    """Return the plan, with another Debian release if the planned base image is unavailable.

    Raises:
        Unavailable: the machine doesn't respond, or can get none.
    """
    with Machine(plan.machines[0]) as machine:
        return replace(plan, release=find_available_debian_release(machine, plan.release, say))


def prepare_machines(label: str, plan: HostPlan, kind: SwarmKind, say: Say) -> HostPlan:
    """Build the image and check the kernel on each machine; return the plan with their addresses.

    Raises:
        Unavailable: a machine doesn't respond, can't build the image, or fails a check.
    """
    prepared = list(plan.machines)
    for index, record in enumerate(plan.machines):
        with Machine(record) as machine:
            image = ensure_host_image(machine, plan.release, say)
            _report_problems(record, find_kernel_problems(machine, label, image, kind), say)
            if others := [*prepared[:index], *prepared[index + 1 :]]:
                address = find_address(machine, others, label, image)
                prepared[index] = replace(record, address=address)
    return replace(plan, machines=tuple(prepared))


def start_hosts(label: str, plan: HostPlan, kind: SwarmKind, say: Say) -> None:
    """Show the plan, and start the containers of the hosts.

    Raises:
        Unavailable: a machine doesn't respond, or can't start a host.
    """
    for line in plan.describe():
        say(line)
    for record in plan.machines:
        with Machine(record) as machine:
            image = ensure_host_image(machine, plan.release, say)
            if kind == "docker":
                _ensure_bridge_filter(machine, label, image, say)
            for name in plan.list_hosts_on(record):
                machine.start_host(label, plan, name, image)


def _ensure_bridge_filter(machine: Machine, label: str, image: str, say: Say) -> None:
    """Load `br_netfilter` before a host's dockerd does, which would affect all other bridges."""
    script = f"if [ -d {bridge_filter.SETTINGS_DIRECTORY} ]; then echo loaded; fi"
    if machine.run_script(label, image, script):
        return
    name = machine.record.name
    say(f"loading br_netfilter on {name} for Docker's swarm; its own bridges stay unfiltered")
    try:
        machine.run_privileged(
            label, image, ["/opt/simswarm/bin/python", "-m", bridge_filter.__name__]
        )
    except Unavailable as error:
        raise Unavailable(
            f"Docker's swarm needs the kernel module br_netfilter, but {name} can't load it: "
            f"use --swarm simswarm, or another machine\n{error.message}"
        ) from None


def _report_problems(machine: MachineRecord, problems: Sequence[MachineProblem], say: Say) -> None:
    if fatal := [problem.text(machine.name) for problem in problems if problem.is_fatal]:
        raise Unavailable("\n".join(fatal))
    for problem in problems:
        say(f"note: {problem.text(machine.name)}")
