"""Plan the hosts of a swarm, and start their containers.

    find the machines ──> check their engines ──> build the image ──> check their kernels
      ──> find their addresses ──> show the plan ──> start the hosts

Invariant: nothing is written to any machine before the engines of all have passed their check.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from simswarm.live.hosts.addresses import find_address
from simswarm.live.hosts.fitness import Lack, engine_lacks, kernel_lacks
from simswarm.live.hosts.image import available_release, built_images, host_image
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace

Say = Callable[[str], None]
CHECK_LABEL = "check"
"""The label of the container in which `survey` tries a kernel."""


class Survey(NamedTuple):
    """The outcome of the check of one machine."""

    machine: MachineRecord
    engine: str
    """Its version, size and system, in words."""
    lacks: list[Lack]


def survey(plan: HostPlan) -> Iterator[Survey]:
    """Check each machine, without building anything.

    Raises:
        Unavailable: a machine doesn't answer.
    """
    for record in plan.machines:
        with Machine(record) as machine:
            lacks = engine_lacks(machine, len(plan.hosts_on(record)))
            if not any(lack.is_fatal for lack in lacks):
                lacks += _kernel_lacks_if_built(machine)
            yield Survey(record, machine.describe(), lacks)


def _kernel_lacks_if_built(machine: Machine) -> list[Lack]:
    for image in built_images(machine):
        return kernel_lacks(machine, CHECK_LABEL, image)
    hint = "the first run builds it, and then checks the kernel"
    return [Lack("has no image of hosts yet", hint, is_fatal=False)]


def check_engines(plan: HostPlan, say: Say) -> None:
    """Check the engines of all machines; change nothing.

    Raises:
        Unavailable: one doesn't answer, or can't take its hosts.
    """
    for record in plan.machines:
        with Machine(record) as machine:
            _report(record, engine_lacks(machine, len(plan.hosts_on(record))), say)
            say(f"live on {record.name}: {machine.describe()}")


def with_available_release(plan: HostPlan, say: Say) -> HostPlan:
    """Return the plan with an older Docker if the first machine can't get the planned one.

    Raises:
        Unavailable: the machine doesn't answer, or can get none.
    """
    with Machine(plan.machines[0]) as machine:
        return replace(plan, release=available_release(machine, plan.release, say))


def prepare_machines(label: str, plan: HostPlan, say: Say) -> HostPlan:
    """Build the image and check the kernel on each machine; return the plan with their addresses.

    Raises:
        Unavailable: a machine doesn't answer, can't build the image, or lacks something.
    """
    prepared = list(plan.machines)
    for index, record in enumerate(plan.machines):
        with Machine(record) as machine:
            image = host_image(machine, plan.release, say)
            _report(record, kernel_lacks(machine, label, image), say)
            if others := [*prepared[:index], *prepared[index + 1 :]]:
                address = find_address(machine, others, label, image)
                prepared[index] = replace(record, address=address)
    return replace(plan, machines=tuple(prepared))


def start_hosts(label: str, plan: HostPlan, say: Say) -> None:
    """Show the plan, and start the containers of the hosts.

    Raises:
        Unavailable: a machine doesn't answer, or can't start a host.
    """
    for line in plan.describe():
        say(line)
    for record in plan.machines:
        with Machine(record) as machine:
            image = host_image(machine, plan.release, say)
            for name in plan.hosts_on(record):
                machine.start_host(label, plan, name, image)


def _report(machine: MachineRecord, lacks: Sequence[Lack], say: Say) -> None:
    if fatal := [lack.text(machine.name) for lack in lacks if lack.is_fatal]:
        raise Unavailable("\n".join(fatal))
    for lack in lacks:
        say(f"note: {lack.text(machine.name)}")
