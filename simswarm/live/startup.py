"""Adapts the phase before t = 0 (`runner/startup.py`) to a live swarm."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.initial_stacks import InitialStacks
from simswarm.runner.simulation import Simulation
from simswarm.runner.startup import Startup
from simswarm.runner.stepper import Progress, Stepper
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.expect import Availability
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.clients import list_services_with_clients
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.swarm.base.time import Duration

if TYPE_CHECKING:
    from simswarm.live.traffic import LiveTraffic


def find_services_without_clients(
    scenario: Scenario, inferred: InferenceResult, real_images: Iterable[str]
) -> frozenset[str]:
    """Return the services with real images whose port no client and no expectation needs.

    Such a service may be a worker that never opens one. A stub opens its port as simulated.
    """
    checks = (expectation.check for expectation in scenario.expect)
    needed = list_services_with_clients(inferred)
    needed |= {check.service or "" for check in checks if isinstance(check, Availability)}
    real = set(map(shorten_image_name, real_images))
    return frozenset(
        service.name
        for service in inferred.services
        if service.name not in needed
        and any(shorten_image_name(spec.task.container.image) in real for spec in service.versions)
    )


def find_real_services(inferred: InferenceResult, real_images: Iterable[str]) -> list[str]:
    """Return the services of which every version runs a real image."""
    real = set(map(shorten_image_name, real_images))
    return [service.name for service in inferred.services if service.runs_only(real)]


class RealTimeStartup(Startup):
    """The phase of a live run before its timeline begins."""

    def __init__(
        self,
        simulation: Simulation,
        stacks: InitialStacks,
        stepper: Stepper,
        *,
        world: RealTimeWorld,
        traffic: LiveTraffic | None,
        on_origin_moved: Callable[[Duration], None],
    ) -> None:
        """Prepare the phase.

        Args:
            simulation: The simulation of the run.
            stacks: The stacks to deploy.
            stepper: Advances the run.
            world: The world of `simulation`.
            traffic: The traffic of `simulation`, or None if the nodes run without containers.
            on_origin_moved: Receives the delay by which `begin: converged` has moved t = 0.
        """
        super().__init__(simulation, stacks, stepper)
        self._live = world
        self._traffic = traffic
        self._on_origin_moved = on_origin_moved

    def _desynchronise_timers(self) -> None:
        """Skip adding timer jitter, because real timers never start at exactly the same time."""

    def _wait_for_gossip(self, on_wait: Callable[[], None] | None) -> str | None:
        return None if self._traffic is None else self._traffic.wait_for_gossip()

    def _install_external_services(self) -> None:
        """Install nothing: live nodes call real CAs, and `support.py` refuses simulated plugins."""

    def _prepare_time_origin(self) -> None:
        """Sync the disks, because the state at t = 0 stands for a swarm that has long been up."""
        self._live.sync_disks()

    def wait_until_ready(self, progress: Progress | None = None) -> None:
        """Wait until the stacks are ready, and report how far that has moved t = 0."""
        origin = self._live.origin
        super().wait_until_ready(progress)
        if not self.failure:
            self._on_origin_moved(self._live.origin - origin)
