"""Immutable pydantic models that mirror the structure of a scenario file.

    Scenario
      cluster: Cluster            machines, zones, network, Raft's settings      (cluster)
      stack: (Stack, ...)         -> services: (ServiceSpec, ...)                (stack)
      images: {IMAGE: ImageBehaviour}                                            (images)
      applications: {SERVICE: Application}                                       (applications)
      events: (Event, ...)        .trigger -> At | AfterEvent | Every | Condition
                                  .action  -> Crash | Scale | Docker | ...       (actions)
                                  .undo_after, .id, .verb, .line                 (event)
      expect: (Expectation, ...)  .check   -> Converged | Running | Always | ... (expect)
      traffic: (Flow, ...)                                                       (traffic)
      nemesis, sweep, x_trace, x_live                                            (scenario)

Durations are integer nanoseconds, percentages millionths, CPUs billionths, and memory bytes.
Targets, moments, conditions and distributions are values of `scenario.grammar`.

Source positions (`.line`) are ignored in comparisons, so equivalent scenarios are equal.
`model_dump()` returns data in the structure of the file, with defaults filled in.

These modules don't import `annotations` from `__future__`: pydantic would compile each annotation
again, which takes 3 % of `simswarm demo`.

Files are loaded and validated by `scenario.loading.load`.
"""

from simswarm.scenario.model.cluster import Cluster, Link, Machine
from simswarm.scenario.model.event import Event
from simswarm.scenario.model.expect import Expectation
from simswarm.scenario.model.images import ImageBehaviour
from simswarm.scenario.model.scenario import Nemesis, Scenario
from simswarm.scenario.model.traffic import Flow

__all__ = [
    "Cluster",
    "Event",
    "Expectation",
    "Flow",
    "ImageBehaviour",
    "Link",
    "Machine",
    "Nemesis",
    "Scenario",
]
