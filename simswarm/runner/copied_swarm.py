"""Gives a simulated swarm the state of the real one that a scenario's `copy` describes.

    formation ──> drain nodes, switch others off ──> deploy, with tasks on their real nodes
              ──> they run ──> pause nodes ──> t = 0

A copy has fingerprints in place of values, and a client may have them too (`environment.py`). So
each request is compared with the stored object first, and a value that stands for the stored one is
replaced by it. The managers then see a change only where the real ones would.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from simswarm.runner.bootstrap import POLL_INTERVAL, TIMEOUT, FormationFailed
from simswarm.runner.sim_settings import simulated_image
from simswarm.runner.state.view import ClusterView
from simswarm.runner.waiting import is_ready
from simswarm.scenario.copied_constraints import constraint_parts, copied_constraint, subnet_label
from simswarm.scenario.host_names import strip_encoded_hosts
from simswarm.scenario.loading.stack_files import FOLDER
from simswarm.scenario.model import ImageBehaviour, Scenario
from simswarm.scenario.model.copy import UNKNOWN_SECRET, Copy, hidden_fingerprint
from simswarm.swarm.base.time import MINUTE, SECOND, Duration
from simswarm.swarm.base.values import Value, label, replace
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.objects import is_terminal
from simswarm.swarm.model.secrets_configs import fingerprint
from simswarm.swarm.model.specs import Availability, ContainerSpec, ServiceSpec
from simswarm.swarm.wire import control
from simswarm.worlds.sim.machine.images import KnownService
from simswarm.worlds.sim.world import World

FIRST_END: Duration = 2 * MINUTE
"""The longest wait for the first task of a service to fail or to end."""


class CopiedSwarm:
    """The `copy` of one run. Without one, it changes nothing."""

    def __init__(self, world: World, view: ClusterView, scenario: Scenario) -> None:
        self._world, self._view, self._scenario = world, view, scenario
        self._copy = scenario.copy_of or Copy()
        self._unplaced = {name: one.tasks for name, one in self._copy.services.items() if one.tasks}
        self._hidden = [one.value for one in scenario.all_variables.values() if one.is_hidden]
        """The fingerprints that stand for the scenario's secret variables."""
        self._contents: dict[tuple[str, str], bytes] = {}
        """The data of secrets and configs, by kind and name."""
        self.warnings: list[str] = []
        """Differences that the copy can't see, in the order of the requests."""

    # ── the beginning ────────────────────────────────────────────────────────────────────────

    def prepare(self) -> None:
        """Describe the services to the engines, and take nodes out of service, before the deploy.

        Raises:
            FormationFailed: the managers that are left can't do that.
        """
        for spec in self._scenario.services:
            if (known := self._copy.services.get(spec.name)) is not None:
                container = spec.task.container
                behaviour = simulated_image(known.behaviour(ImageBehaviour()))
                program = container.command + container.args
                self._world.images.services[spec.name] = KnownService(
                    container.image, program, behaviour
                )
        if self._scenario.copy_of is not None:
            images = (spec.task.container.image for spec in self._scenario.services)
            self._world.registry.adopt(images)
        self._set_availability(Availability.DRAIN)
        if self._scenario.begin is None:
            self.pause_nodes()
        down = [name for name, node in self._copy.nodes.items() if node.down]
        for name in down:
            self._world.crash(name, "unsynced")
        self._wait(lambda: all(map(self._is_down, down)), f"{', '.join(down)} can't be marked down")

    def pause_nodes(self) -> None:
        """Pause the nodes that are paused in the real swarm; they must have their tasks by now."""
        self._set_availability(Availability.PAUSE)

    def is_ready(self) -> bool:
        """True if all services are ready, as far as the real ones are, and those whose tasks end
        have shown that."""
        if not is_ready(self._view, self._incomplete_services()):
            return False
        services = self._view.committed.services_by_name
        return self._world.t >= FIRST_END or all(
            any(is_terminal(task.status.state) for task in services[name].tasks.values())
            for name, known in self._copy.services.items()
            if known.ends and name in services
        )

    def _incomplete_services(self) -> set[str]:
        """Return the services that lack tasks in the real swarm, and run all the others here."""
        found = set()
        for name, known in self._copy.services.items():
            facts = self._view.committed.services_by_name.get(name)
            if facts is not None and known.tasks is not None:
                count = len(known.tasks)
                if not count or count <= self._view.really_running(facts) < facts.desired:
                    found.add(name)
        return found

    def _is_down(self, name: str) -> bool:
        facts = self._view.committed.node_named(name)
        return facts is not None and facts.is_down

    def _set_availability(self, availability: Availability) -> None:
        for name, node in self._copy.nodes.items():
            if node.availability == availability.name.lower():
                self._update_node(name, availability)

    def _update_node(self, name: str, availability: Availability) -> None:
        answers: list[control.Result | None] = []
        while not any(isinstance(answer, control.NodeResult) for answer in answers):
            facts = self._view.committed.node_named(name)
            if facts is None or len(answers) > 5:
                raise FormationFailed(f"copy: the availability of {name} can't be set")
            spec, count = replace(facts.node.spec, availability=availability), len(answers)
            request = control.UpdateNode(facts.node.id, facts.node.meta.version, spec)
            manager = next(filter(self._view.truth.is_up, self._scenario.cluster.manager_names))
            self._world.call(manager, request, answers.append, 20 * SECOND)
            while len(answers) == count:
                self._world.run(self._world.now + POLL_INTERVAL)

    def _wait(self, is_done: Callable[[], bool], failure: str) -> None:
        end = self._world.now + TIMEOUT
        while not is_done():
            if self._world.now > end:
                raise FormationFailed(f"copy: {failure}: most managers must be up")
            self._world.run(self._world.now + SECOND)

    # ── requests ─────────────────────────────────────────────────────────────────────────────

    def adapt(self, request: Value) -> Value:
        """Return the request that does in the copy what a client's would do in the real swarm."""
        if self._scenario.copy_of is None:
            return request
        match request:
            case control.CreateService(spec) if spec.name in self._unplaced:
                return control.RestoreService(self._with_nodes(spec), self._places(spec.name))
            case control.CreateService(spec):
                return replace(request, spec=self._with_nodes(spec))
            case control.UpdateService(id, _, spec):
                self._note_mended_failure(spec)
                return replace(request, spec=self._with_nodes(self._with_stored_values(id, spec)))
            case control.CreateSecretOrConfig(kind, spec):
                self._contents[kind, spec.name] = spec.data
            case control.UpdateSecretOrConfig(kind, _, _, spec) if spec.data:
                stored = self._contents.get((kind, spec.name), b"")
                if self._is_same_content(f"the {kind} {spec.name}", stored, spec.data):
                    return replace(request, spec=replace(spec, data=b""))
        return request

    def _note_mended_failure(self, spec: ServiceSpec) -> None:
        known, container = self._world.images.services.get(spec.name), spec.task.container
        if known is None or known.runs(container.image, container.command + container.args):
            return
        if known.without_failures() != known.behaviour:
            self.warnings.append(
                f"{spec.name} fails at every start in the real swarm; the copy only guesses that "
                "its new image or command mends that"
            )

    def _places(self, service: str) -> tuple[tuple[int, str], ...]:
        """Return the slots and node ids of a service's first tasks, once."""
        nodes = {facts.node.name: id for id, facts in self._view.committed.nodes.items()}
        return tuple((slot, nodes[name]) for slot, name in self._unplaced.pop(service).items())

    def _with_nodes(self, spec: ServiceSpec) -> ServiceSpec:
        machines, placement = self._scenario.cluster.machines, spec.task.placement
        hostnames = {one.name: one.description.hostname for one in machines}
        for key, _, value in map(constraint_parts, placement.constraints):
            is_subnet = key == "node.ip" and "/" in value
            if is_subnet and not any(label(one.labels, subnet_label(value)) for one in machines):
                hint = f"give those that are in it the label {subnet_label(value)}=inside"
                self.warnings.append(f"{spec.name}: no node of the copy is in {value}; {hint}")
        constraints = tuple(
            copied_constraint(text, self._copy.nodes, hostnames) for text in placement.constraints
        )
        task = replace(spec.task, placement=replace(placement, constraints=constraints))
        return replace(spec, task=task)

    def _is_same_content(self, name: str, stored: bytes, sent: bytes) -> bool:
        if fingerprint(stored) == fingerprint(UNKNOWN_SECRET) != fingerprint(sent):
            self.warnings.append(
                f"the copy doesn't know the content of {name}, and takes it to be unchanged; "
                "if you have changed it, the real deploy fails"
            )
            return True
        return hidden_fingerprint(stored.decode(errors="replace")) == fingerprint(sent)

    def _with_stored_values(self, id: str, spec: ServiceSpec) -> ServiceSpec:
        """Keep the stored values that a new spec repeats. Tasks may have the previous spec."""
        facts = self._view.committed.services.get(id)
        if facts is None:
            return spec
        container, running = spec.task.container, facts.service.spec.task
        if repository(container.image) == repository(running.container.image):
            # the simulated registry doesn't know the platforms of an image
            placement = replace(spec.task.placement, platforms=running.placement.platforms)
            spec = replace(spec, task=replace(spec.task, placement=placement))
        for stored in filter(None, (facts.service.spec, facts.service.previous_spec)):
            container = self._with_env(spec.name, stored.task.container, container)
        current = facts.service.spec.task.container
        container = self._with_texts(current, _with_folders(current, container))
        return replace(spec, task=replace(spec.task, container=container))

    def _with_env(self, service: str, old: ContainerSpec, new: ContainerSpec) -> ContainerSpec:
        stored = {entry.partition("=")[0]: entry.partition("=")[2] for entry in old.env}
        entries = []
        for entry in new.env:
            name, _, value = entry.partition("=")
            is_same = name in stored and self._is_same_value(service, name, stored[name], value)
            entries.append(f"{name}={stored[name]}" if value and is_same else entry)
        return replace(new, env=tuple(entries))

    def _is_same_value(self, service: str, name: str, stored: str, sent: str) -> bool:
        digits, bare = hidden_fingerprint(stored), strip_encoded_hosts(sent)
        if digits is None:
            return bare == fingerprint(stored.encode()) or self._is_same_text(stored, sent)
        if sent == stored or digits in (bare, fingerprint(sent.encode())):
            return True
        if sent in self._hidden or not any(one in sent for one in self._hidden):
            return False
        self.warnings.append(
            f"{service}: {name} has a secret variable inside, so it can't be compared with the "
            "copy's fingerprint and is taken to be unchanged; copy the swarm with --with-env"
        )
        return True

    def _is_same_text(self, stored: str, sent: str) -> bool:
        """True if `sent` is `stored` with fingerprints in place of secret variables."""
        parts = re.split(f"({'|'.join(map(re.escape, self._hidden)) or '(?!)'})", sent)
        if len(parts) == 1:
            return stored == sent
        found = re.fullmatch("(.+)".join(map(re.escape, parts[::2])), stored, re.DOTALL)
        values = found.groups() if found else ()
        expected = list(map(strip_encoded_hosts, parts[1::2]))
        return [fingerprint(value.encode()) for value in values] == expected

    def _with_texts(self, old: Any, new: Any) -> Any:
        """Keep the texts that have a secret variable inside, such as commands and labels."""
        if old == new or type(old) is not type(new) or not self._hidden:
            return new
        match new:
            case str() if self._is_same_text(old, new):
                return old
            case tuple() if len(old) == len(new):
                return tuple(map(self._with_texts, old, new))
            case Value():
                fields = ((key, getattr(old, key)) for key in new.__struct_fields__)
                return replace(new, **{k: self._with_texts(v, getattr(new, k)) for k, v in fields})
        return new


def _with_folders(old: ContainerSpec, new: ContainerSpec) -> ContainerSpec:
    """Keep the real sources of relative bind mounts, which a simulated client puts in `FOLDER`."""
    sources = {mount.target: mount.source for mount in old.mounts if mount.kind == "bind"}
    mounts = []
    for mount in new.mounts:
        real = sources.get(mount.target, "")
        is_relative = mount.kind == "bind" and f"{mount.source}/".startswith(f"{FOLDER}/")
        is_same = is_relative and real and real.endswith(mount.source.removeprefix(FOLDER))
        mounts.append(replace(mount, source=real) if is_same else mount)
    return replace(new, mounts=tuple(mounts))
