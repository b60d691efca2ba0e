"""A scenario that has been read: frozen models that mirror the file.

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

Durations are integer nanoseconds, shares integer millionths, processors billionths, memory bytes.
Targets, moments, conditions and distributions are values of `scenario.grammar`.

A part's file and line (`.line`) are no part of its meaning: two scenarios that mean the same are
equal. `model_dump()` gives back the file's own shape with defaults filled in.

These modules don't import `annotations` from `__future__`: pydantic would compile each annotation
again, which takes 3 % of `simswarm demo`.

Not here: reading and checking files (`scenario.loading.load`).
"""

from simswarm.scenario.model.cluster import Cluster, Link, Machine
from simswarm.scenario.model.event import Event
from simswarm.scenario.model.expect import Expectation
from simswarm.scenario.model.images import Exit, ImageBehaviour
from simswarm.scenario.model.scenario import Nemesis, Scenario
from simswarm.scenario.model.traffic import Flow

__all__ = [
    "Cluster",
    "Event",
    "Exit",
    "Expectation",
    "Flow",
    "ImageBehaviour",
    "Link",
    "Machine",
    "Nemesis",
    "Scenario",
]
