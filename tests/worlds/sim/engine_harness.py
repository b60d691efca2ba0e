"""A test harness for a simulated container engine."""

from __future__ import annotations

from simswarm.swarm.base.engine import (
    ContainerConfig,
    CreateContainer,
    Done,
    PullImage,
    StartContainer,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.versions import get_version_rules
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.engine import Engine
from simswarm.worlds.sim.machine.images import Images
from simswarm.worlds.sim.machine.registry import Registry

GRACE = 10 * SECOND
DAY = 86_400 * SECOND
"""The amount by which the wall clock is ahead."""


class Bench:
    """An engine, what it told its node, and what it did."""

    def __init__(self, seed=1, engine="20.10", **images):
        self.env = SimEnvironment()
        self.images = Images()
        for name, behaviour in images.items():
            self.images.set(name, behaviour)
        self.engine = Engine(
            self.env, Registry(self.images), Entropy(seed), self, rules=get_version_rules(engine)
        )
        self.results = {}
        self.when = {}
        self.events = []
        self.order = []
        self.acts = []
        self.listens = []
        self.last = 0

    def on_engine_result(self, id, outcome):
        self.results[id] = outcome
        self.when[id] = self.env.now
        self.order.append(outcome)

    def on_engine_event(self, occurrence):
        self.events.append((self.env.now, occurrence))
        self.order.append(occurrence)

    def wall(self, t):
        return DAY + t

    def record_engine_action(self, action, config, exit_code):
        self.acts.append((action, config.task, exit_code))

    def record_health_result(self, config, *, healthy):
        self.acts.append(("healthy" if healthy else "unhealthy", config.task, None))

    def record_listening_state(self, config, *, listening):
        self.listens.append((self.env.now, listening))

    def run(self, command):
        self.last += 1
        self.engine.run(self.last, command)
        return self.last

    def wait(self, span=1000 * SECOND):
        self.env.run(until=self.env.now + span)

    def done(self, command):
        """The outcome of a command, waited for."""
        id = self.run(command)
        self.wait()
        return self.results[id]

    def created(self, task="t1", image="web", health=None):
        self.done(PullImage(image, task))
        config = ContainerConfig(f"web.1.{task}", image, task, "web", 1, health=health)
        outcome = self.done(CreateContainer(config))
        self.acts.clear()
        return outcome.container

    def started(self, task="t1", image="web", health=None):
        container = self.created(task, image, health)
        assert isinstance(self.done(StartContainer(container, task)), Done)
        self.acts.clear()
        return container
