"""Executes the actions of a scenario's events, and reverts them when their duration expires.

Actions such as `scale` or `drain` become docker commands; faults change the world at once.

Invariants:
    I1. Every event is recorded when it fires, with the nodes that its targets resolved to.
    I2. An action without effect gives a warning, and the `EventLog` records it.

Events are scheduled in `timeline.py`. Docker commands are implemented in `docker/client/`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import combinations, product
from typing import Any, NamedTuple, assert_never

from simswarm.docker.client import Done, operations
from simswarm.docker.client.commands import is_read_only
from simswarm.docker.client.commands.service import UpdateCommand
from simswarm.runner.bootstrap import build_joining_config
from simswarm.runner.events.boots import BootTracker
from simswarm.runner.events.client import (
    ClientRequest,
    Clients,
    build_docker_request,
    get_join_token,
)
from simswarm.runner.events.images import ImageEventHandler, build_digest_lookup
from simswarm.runner.events.node_faults import MachineFault, MachineFaults
from simswarm.runner.events.operator import OperatorAction, build_operator_request, set_availability
from simswarm.runner.events.patching import PatchRunner
from simswarm.runner.events.recorded_calls import RecordedCalls
from simswarm.runner.events.topology_faults import (
    Links,
    find_links_between,
    find_named_switches,
    find_outgoing_links,
)
from simswarm.runner.state.event_log import Command, Firing
from simswarm.runner.state.events import format_occurrence_id
from simswarm.runner.state.image_steps import ImageSteps
from simswarm.runner.state.instant_faults import InstantFaults
from simswarm.runner.state.targets import Resolver, find_unknown_names, is_random
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic.single_requests import SingleRequests
from simswarm.scenario.grammar.moments import NEMESIS
from simswarm.scenario.grammar.targets import Group, Target, serialize_target
from simswarm.scenario.links import convert_link_fault
from simswarm.scenario.loading.lint import list_service_images
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.images import shorten_image_name
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import UpdateState
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.pki.tokens import without_secrets
from simswarm.swarm.wire.control import Result, ServiceResult, UpdateService
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LINK_KINDS, LinkFault
from simswarm.worlds.sim.traffic.requests import NO_ENTRY, RequestOutcome
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World

LOG_DIRECTORIES = ("wal/", "snap/")
"""The directories of a manager's Raft log and snapshots."""
CANNOT_RESTART_MESSAGE = (
    "{} can't restart: a manager that has lost its disk must rejoin the swarm; "
    "`demote` and `remove` it, then use `join` with `role: manager`"
)
NOTHING_TO_HEAL = "no matching partition or link fault is active: heal does nothing"


class _Overlap(NamedTuple):
    """A fault that began during another of its kind, and its planned end."""

    firing: Firing
    end: Instant


class UndoAction(NamedTuple):
    """The nodes that an event affected, and the callback that reverts its effect."""

    nodes: tuple[str, ...] = ()
    end: Callable[[], object] | None = None
    waiting: Firing | None = None
    """The event's execution record, if the action has a delayed effect that may still be pending.
    """


class EventExecutor:
    """Executes the actions of a scenario's events."""

    def __init__(
        self,
        world: World,
        view: ClusterView,
        clients: Clients,
        requests: SingleRequests,
        image_steps: ImageSteps,
        scenario: Scenario,
        entropy: Entropy,
    ) -> None:
        self._world = world
        self._observe = partial(world.observe, "", "event")
        self._view = view
        self._clients = clients
        self._requests = requests
        self._calls = RecordedCalls(world, view.addresses, clients.adapt)
        self.patches = PatchRunner(world, view, clients)
        self._entropy = entropy
        self._random_faults = scenario.drawn_events
        self._images = ImageEventHandler(world, scenario)
        self._image_steps = image_steps
        self._registry = build_digest_lookup(world, scenario)
        self._firing: Firing
        """The result of the current event so far."""
        self._log = view.event_log
        self._instant_faults = InstantFaults()
        self._firings: dict[int, int] = {}
        """The number of firings of each event."""
        self._faults: dict[int, Event] = {}
        """Network faults that have not been undone, and the events that caused them."""
        self._overlaps: defaultdict[tuple[str, str], list[_Overlap]] = defaultdict(list)
        """Verb and node → the crashes or pauses that found the node in that state already."""
        self._cluster = scenario.cluster
        self._scenario = scenario
        self.machine_faults = MachineFaults(world, scenario.cluster.machines)
        self.boots = BootTracker(world, scenario.cluster, self._start_node)
        self.resolved: dict[int, dict[str, tuple[str, ...]]] = {}
        """The nodes of random targets: event number → field → nodes; for the locked scenario."""
        self.warnings: list[tuple[Event, str]] = []
        """The events that did less than they say, each with the reason."""
        self.fault_times: list[Instant] = []
        self.listeners: dict[int, Callable[[Any], None]] = {}
        """Event index → the callback for the response to its command, call or request."""

    def perform(self, number: int, event: Event) -> UndoAction:
        """Execute an event's action, and return the information needed to undo it."""
        if key := event.raft_only_key:
            raise InvalidSpec(f"'{key}' is supported only in a Raft-only hunt, not in a full swarm")
        count = self._firings.get(number, 0) + 1
        occurrence = None if event.id is None else format_occurrence_id(event.id, count)
        self._firing = Firing(number, count, event, occurrence)
        if event.action.properties.is_fault or (event.registry and event.registry.down):
            self._firing.fault_began = self._world.t
            self.fault_times.append(self._world.t)
        self._world.images.one_shot.update(event.one_shot_services)
        done = self._dispatch_action(event, event.action)
        self._firings[number] = count  # Only now: the number of a refused event is used again.
        self._instant_faults.check_after(event, self._world.t)
        # A crash has an effect even if the node is restarted at once.
        if event.undo_after == 0 and event.crash is None and not self._firing.missed:
            self._firing.missed = f"'for: 0s' reverts the {event.verb} event as soon as it fires"
        self._log.add(self._firing)
        self._world.observe_routes()
        return done

    def _dispatch_action(self, event: Event, action: actions.Action) -> UndoAction:
        if isinstance(action, OperatorAction):
            return self._run_command(event, action)
        match action:
            case actions.Patch():
                return self._start_patch(event, action)
            case actions.Join():
                return self._join_swarm(event, action)
            case actions.Leave():
                return self._leave_swarm(event, action)
            case actions.Docker():
                return self._run_docker_action(event, action)
            case actions.Call():
                return self._call_control_api(event, action)
            case actions.Request():
                return self._send_single_request(event, action)
            case actions.BindPorts():
                return self._bind_ports(event, action)
            case actions.Crash() | actions.Restart() | actions.Pause() | actions.Resume():
                return self._inject_process_fault(event, action)
            case actions.Slow() | actions.DiskFault() | actions.ClockFault():
                return self._inject_machine_fault(event, action)
            case actions.MemoryFault():
                return self._inject_memory_fault(event, action)
            case actions.Partition():
                return self._partition_network(event, action)
            case actions.LinkFault():
                return self._inject_link_fault(event, action)
            case actions.Heal():
                return self._heal_network(event, action)
            case actions.ChangeImages():
                return self._change_images(event, action)
            case actions.Push():
                return self._push_images(event, action)
            case actions.RegistryFault():
                return self._inject_registry_fault(event, action)
            case actions.ContainerFault():
                return self._inject_container_fault(event, action)
            case actions.Note():
                return self._record_note(event, action)
            case actions.Reset() | actions.Replay() | actions.RaftRequest():
                raise AssertionError("perform() should have refused this Raft-only action")
            case _:
                assert_never(action)

    def undo(self, event: Event, done: UndoAction) -> None:
        """Undo an event's action."""
        id, verb = event.id, event.verb
        self._observe(id=id, action=verb, targets=done.nodes, text=f"{verb} ends", undone=True)
        if done.waiting is not None:
            done.waiting.stop_waiting()
        if done.end is not None:
            done.end()
        self._instant_faults.check_after(event, self._world.t)
        self._world.observe_routes()

    def record_nemesis_state(self, *, active: bool) -> None:
        """Record that the period of random faults (`nemesis`) begins or ends."""
        kinds = dict.fromkeys(event.verb for event in self._random_faults)
        count = len(self._random_faults)
        summary = f"{count} fault{'' if count == 1 else 's'}: {', '.join(kinds)}"
        text = f"the nemesis begins: {summary}" if active else "the nemesis ends"
        if active and not count:
            text = "the nemesis begins, but has no fault to inject"
        id = None if active else NEMESIS
        self._observe(id=id, action=NEMESIS, targets=(), text=text, remark=None)

    # ── targets and records ──────────────────────────────────────────────────────────────────

    def _resolve_targets(
        self, event: Event, targets: Sequence[Target], field: str = "target"
    ) -> tuple[tuple[str, ...], list[str]]:
        """Resolve an event's targets to node names, and describe any targets that don't match."""
        nodes = self._resolve_nodes(targets, field)
        return nodes, self._describe_missing_nodes(event, nodes, targets)

    def _describe_missing_nodes(
        self, event: Event, nodes: Sequence[str], targets: Sequence[Target]
    ) -> list[str]:
        unknown = find_unknown_names(self._view, targets)
        if unknown:
            return [f"there is no node {' or '.join(unknown)}"]
        return [] if nodes else [f"{event.verb}: the target matches no node"]

    def _resolve_nodes(self, targets: Sequence[Target], field: str) -> tuple[str, ...]:
        number, count = self._firing.number, self._firing.count
        # every firing of an event draws its own random targets
        suffix = f"/{count}" if count > 1 else ""
        stream = self._entropy.fork(f"targets/{number}/{field}{suffix}")
        resolver = Resolver(self._view, stream)
        nodes = resolver.nodes(targets)
        if unmatched := resolver.describe_unmatched(targets):
            # The locked scenario keeps these targets as written, so that its verdict is the same.
            self._firing.missed = unmatched
        elif is_random(targets):
            self.resolved.setdefault(number, {})[field] = nodes
        return nodes

    def _record_firing(
        self,
        event: Event,
        nodes: Sequence[str],
        text: str = "",
        remarks: Sequence[str] = (),
        *,
        idle: str | bool = False,
        is_redundant: bool = False,
        **fields: Field,
    ) -> None:
        """Record an event's execution in the trace, and report any `remarks` as a warning.

        If the event has no effect, `idle` is the reason, or True to use the remarks as the reason.
        That leaves the run undecided, unless it `is_redundant`: there was no fault for it to end.
        `fields` are further fields of the trace record.
        """
        remark = "; ".join(remarks) or None
        if remark is not None:
            self._add_warning(event, remark)
        if idle is True:
            reason = remark or f"{event.verb} has no effect"
        elif idle is False:
            reason = ""
        else:
            reason = idle
        if not _is_read_only(event.action):
            self._view.action_results.event_count += 1
        firing = self._firing
        # a node that is down or paused already has the fault that the event asks for
        is_already_active = bool(nodes) and isinstance(event.action, actions.Crash | actions.Pause)
        firing.idle, firing.is_satisfied = reason, is_already_active or event.note is not None
        if not firing.is_satisfied and not is_redundant:
            firing.missed = firing.missed or reason
        text = text or f"{event.verb} {' '.join(nodes) or 'nobody'}"
        id, verb = event.id, event.verb
        self._observe(id=id, action=verb, targets=tuple(nodes), text=text, remark=remark, **fields)

    def _watch_fault(self, is_active: Callable[[], bool]) -> None:
        """Count the current fault as effective only if it outlasts the current instant."""
        self._instant_faults.watch(self._firing, is_active)

    def _add_warning(self, event: Event, text: str) -> None:
        self.warnings.append((event, text))

    def _record_note(self, event: Event, action: actions.Note) -> UndoAction:
        """Record a `note` event, which has no effect if the event that it follows had none."""
        earlier = None if event.after is None else event.after.id
        self._record_firing(event, (), action.text, idle=self._log.explain_no_effect(earlier))
        return UndoAction()

    # ── operators ────────────────────────────────────────────────────────────────────────────

    def _run_command(self, event: Event, action: OperatorAction) -> UndoAction:
        field = "node" if isinstance(action, actions.Remove) else "target"
        targets = getattr(action, field, None)
        nodes, remarks = (
            ((), []) if targets is None else self._resolve_targets(event, targets, field)
        )
        request = build_operator_request(action, nodes, self._registry, self._view)
        idle = targets is not None and not nodes
        self._record_firing(event, nodes, request.method, remarks, idle=idle)
        if idle:
            return UndoAction()
        if isinstance(action, actions.Update):
            self._watch_update(request, action.service)
        self._send_request(event, request)
        if not isinstance(action, actions.Drain | actions.PauseNode):
            return UndoAction(nodes)
        end = set_availability(nodes, Availability.ACTIVE)
        end.retry, end.fatal = SECOND, ("not found",)
        end.event = event.id
        return UndoAction(nodes, partial(self._clients.ask, end))

    def _watch_update(self, request: ClientRequest, service: str) -> None:
        """Arrange to report an update that neither changes a service nor restarts its rollout."""
        if not self._has_unfinished_update(service):
            request.on_result = partial(self._check_update, self._firing)

    def _has_unfinished_update(self, name: str) -> bool:
        """Return True if a rollout is paused or in progress; any update then starts it again."""
        service = self._view.committed.services_by_name.get(name)
        status = None if service is None else service.update
        finished = UpdateState.COMPLETED, UpdateState.ROLLBACK_COMPLETED
        return status is not None and status.state not in finished

    def _check_update(self, firing: Firing, request: Value, result: Result) -> None:
        """Warn about an update that left the service's spec as it is.

        An `update` event then counts as having had no effect. A `docker` event doesn't, because it
        may be meant to show how Docker treats the command.
        """
        if not isinstance(request, UpdateService) or not isinstance(result, ServiceResult):
            return
        event, spec = firing.event, result.service.spec
        if spec != result.service.previous_spec:
            return
        force = "force: true" if event.update else "--force"
        message = (
            f"the update changed nothing in {spec.name}; to replace its tasks anyway, add '{force}'"
        )
        if event.update:
            firing.idle = firing.missed = message
        if not self._log.has_taken_effect(firing.number):
            self._add_warning(event, message)

    def _send_request(self, event: Event, request: ClientRequest) -> None:
        request.event, request.may_fail = event.id, bool(event.may_fail)
        command = self._firing.start_command(f"docker {without_secrets(request.method)}")
        request.on_attempt = command.record_attempt
        request.occurrence = self._firing.occurrence
        if request.occurrence is not None:
            self._view.action_results.response_times.setdefault(request.occurrence, None)
        if request.retry is None:
            command.state = "running"
            request.on_done = partial(self._on_command_done, self._firing, command)
        self._clients.ask(request)

    def _on_command_done(self, firing: Firing, command: Command, done: Done) -> None:
        command.state = "finished"
        self._log.forget_if_successful(firing)
        self._notify_listener(firing.number, done)

    def _notify_listener(self, number: int, response: object) -> None:
        if number in self.listeners:
            self.listeners.pop(number)(response)

    def _start_patch(self, event: Event, action: actions.Patch) -> UndoAction:
        nodes, remarks = self._resolve_targets(event, action.target)
        if event in self.patches.under_way:
            nodes, remarks = (
                (),
                ["this patch is skipped because the previous patch is still running"],
            )
        elif nodes and not any(map(self.patches.can_patch, nodes)):
            nodes, remarks = (), ["nothing was patched: no target node is a running swarm member"]
        self._record_firing(event, nodes, "", remarks, idle=not nodes)
        if nodes:
            command = self._firing.start_command(f"patch {' '.join(nodes)}")
            boot = partial(self._reboot_machine, event)
            self.patches.start(event, self._firing.occurrence, nodes, boot, command.complete)
        return UndoAction()

    def _join_swarm(self, event: Event, action: actions.Join) -> UndoAction:
        """Join a new machine, a former member, or a machine with a new disk to the swarm."""
        name, view = action.node, self._view
        if name not in view.nodes:
            self._world.add_machine(build_joining_config(self._cluster, name))
        elif name in view.truth.down and name in view.truth.lost_disks:
            self.boots.forget(name)
            self._world.reinstall(build_joining_config(self._cluster, name))
        others = [member for member in view.members if member != name]
        managers = [
            member for member in others if view.truth.is_functioning_manager(member)
        ] or others
        words = f"swarm join --token {action.role} {' '.join(managers[:1])}"
        self._record_firing(event, (name,), f"{name}: {words}")
        make = partial(operations.join_swarm, managers, get_join_token(view, action.role))
        self._send_request(event, ClientRequest(words, make, host=name))
        return UndoAction((name,))

    def _leave_swarm(self, event: Event, action: actions.Leave) -> UndoAction:
        """Run `docker swarm leave` on nodes; managers refuse it."""
        nodes, remarks = self._resolve_targets(event, action.target)
        self._record_firing(event, nodes, "", remarks, idle=not nodes)
        for name in nodes:
            make = partial(operations.leave_swarm, force=False)
            self._send_request(event, ClientRequest("swarm leave", make, host=name))
        return UndoAction(nodes)

    def _run_docker_action(self, event: Event, action: actions.Docker) -> UndoAction:
        request = build_docker_request(self._world, self._view, action, self._scenario)
        nodes = () if request.host is None else (request.host,)
        self._record_firing(event, nodes, f"docker {without_secrets(request.method)}")
        if action.parsed is not None and isinstance(action.parsed.command, UpdateCommand):
            self._watch_update(request, action.parsed.command.service)
        self._send_request(event, request)
        return UndoAction()

    def _call_control_api(self, event: Event, action: actions.Call) -> UndoAction:
        if action.node not in self._world.hosts:
            self._record_firing(
                event, (), action.text, [f"there is no node {action.node}"], idle=True
            )
            return UndoAction()
        self._record_firing(event, (action.node,), action.text)
        self._calls.perform(event.id, action, partial(self._notify_listener, self._firing.number))
        return UndoAction()

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def _send_single_request(self, event: Event, action: actions.Request) -> UndoAction:
        sender = "" if action.source is None else f" from {action.source}"
        text = f"request{sender} to {action.to or action.node}:{action.port}"
        if action.port == "ping":
            text = f"ping{sender} to {action.to}"
        number = self._firing.number
        if problem := self._requests.find_missing_end(action):
            self._record_firing(event, (), text, [problem], idle=True)
            self._notify_listener(number, RequestOutcome(error=NO_ENTRY, cause=problem))
            return UndoAction()
        self._record_firing(event, (self._requests.get_entry(action),), text)
        entropy = self._entropy.fork(f"request/{number}/{self._firing.count}")
        self._requests.send(action, entropy, partial(self._notify_listener, number))
        return UndoAction()

    def _bind_ports(self, event: Event, action: actions.BindPorts) -> UndoAction:
        node, ports = action.node, ", ".join(action.bound) or "no ports"
        text = f"containers outside the swarm publish {ports} on {node}"
        if node not in self._world.hosts or node in self._view.truth.down:
            self._record_firing(event, (), text, [f"{node} is not running"], idle=True)
            return UndoAction()
        self._record_firing(event, (node,), text)
        as_simulated(self._world).set_bound_ports(node, frozenset(action.bound))
        return UndoAction()

    # ── processes ────────────────────────────────────────────────────────────────────────────

    def _inject_process_fault(self, event: Event, action: Any) -> UndoAction:
        truth, world = self._view.truth, self._world
        by_verb: dict[str, tuple[Callable[[str], bool], str, Callable[[str], object]]] = {
            "crash": (
                lambda name: name not in truth.down or self.boots.is_booting(name),
                "down already",
                partial(self._crash_node, action),
            ),
            "restart": (
                lambda name: name in truth.down and not self._is_wiped(name),
                "up",
                self._power_on_machine,
            ),
            "pause": (truth.is_up, "not running", world.pause),
            "resume": (lambda name: name in truth.paused, "not paused", world.resume),
        }
        applies, current_state, execute = by_verb[event.verb]
        nodes = self._resolve_nodes(action.target, "target")
        switches = self._find_targeted_network_switches(action)
        remarks = self._describe_missing_nodes(event, nodes + switches, action.target)
        affected = tuple(name for name in nodes if applies(name))
        idle = [name for name in nodes if name not in affected]
        wiped = [name for name in idle if self._is_wiped(name)]
        if wiped and event.verb == "restart":
            remarks.append(CANNOT_RESTART_MESSAGE.format(" and ".join(wiped)))
        elif idle:
            state = f"{'are' if len(idle) > 1 else 'is'} {current_state}"
            remarks.append(f"{' and '.join(idle)} {state}: {event.verb} does nothing")
        is_idle = not affected and not switches
        # `restart: all` is a common way to end whatever crashes there were, if any.
        is_ending = isinstance(action, actions.Restart | actions.Resume)
        is_redundant = is_ending and bool(nodes) and not (wiped and event.verb == "restart")
        self._record_firing(
            event, nodes or switches, "", remarks, idle=is_idle, is_redundant=is_redundant
        )
        for switch in switches:
            world.set_power(switch, is_on=event.verb == "restart")
        self._check_process_fault(action, nodes, affected)
        self._track_overlaps(event, idle, affected)
        for name in affected:
            execute(name)
        if isinstance(action, actions.Pause):
            self._watch_fault(lambda: any(name in truth.paused for name in nodes))
        elif isinstance(action, actions.Crash) and not affected:
            self._watch_fault(lambda: any(name in world.switched_off for name in switches))
        return UndoAction(
            affected, partial(self._end_process_fault, event, affected, switches), self._firing
        )

    def _track_overlaps(self, event: Event, idle: Sequence[str], affected: Sequence[str]) -> None:
        """Remember a crash or pause with `for` that lasts only as long as an earlier one does."""
        if event.verb in ("restart", "resume"):  # These are meant to end all such faults.
            for name in affected:
                self._overlaps.pop(("crash" if event.verb == "restart" else "pause", name), None)
        elif event.undo_after is not None and event not in self._random_faults:
            overlap = _Overlap(self._firing, self._world.t + event.undo_after)
            for name in idle:
                self._overlaps[event.verb, name].append(overlap)

    def _check_process_fault(
        self, action: actions.NodeAction, nodes: Sequence[str], affected: Sequence[str]
    ) -> None:
        """Mark the event as having had no effect if its crash or pause can't work as intended."""
        truth = self._view.truth
        down = [name for name in nodes if name in truth.down and name not in affected]
        if isinstance(action, actions.Pause) and down and len(down) == len(nodes):
            self._firing.missed = f"nothing was paused because {down[0]} is down"
        if not isinstance(action, actions.Crash):
            return
        spared = [name for name in down if name not in truth.lost_disks]
        if action.lose == "disk" and spared:
            self._firing.missed = f"{spared[0]} was already down, so its disk was not erased"
        running = [name for name in affected if name not in truth.down]
        if action.at_effect is not None and running:
            names = ", ".join(running)
            reason = f"{names} never reached effect {action.at_effect}, so no crash occurred"
            self._expect_node_state_change(running, reason)

    def _expect_node_state_change(self, nodes: Sequence[str], reason: str) -> None:
        """Count the current event as effective only once one of the nodes starts or stops."""

        def read_states() -> list[tuple[bool, int]]:
            return [(host.up, host.boot_number) for host in map(self._world.host, nodes)]

        before = read_states()
        self._firing.pending = lambda: reason if read_states() == before else ""

    def _find_targeted_network_switches(self, action: actions.NodeAction) -> tuple[str, ...]:
        """Return the switches and racks whose power an action changes."""
        named, off = (
            find_named_switches(self._world.topology, action.target),
            self._world.switched_off,
        )
        match action:
            case actions.Crash():
                return tuple(name for name in named if name not in off)
            case actions.Restart():
                return tuple(name for name in off if name in named or Group.ALL in action.target)
        return ()

    def _crash_node(self, action: actions.Crash, name: str) -> None:
        if self.boots.is_booting(name):
            self.boots.interrupt(name, action)
            return
        self.boots.set_powered_off(name, is_off=action.stops_machine)
        if action.graceful:
            self._world.shut_down(name)
        elif action.at_effect is None:
            self._world.crash(name, action.lose, containers=action.containers)
        else:
            as_simulated(self._world).crash_at_effect(name, action.at_effect, action.lose)

    def _end_process_fault(
        self, event: Event, nodes: Sequence[str], switches: Sequence[str]
    ) -> None:
        """Resume nodes that an event paused; boot the nodes and switches that it crashed."""
        for switch in switches:
            self._world.set_power(switch, is_on=True)
        for name in nodes:
            for firing, end in self._overlaps.pop((event.verb, name), ()):
                if self._world.t < end:
                    firing.missed = f"the end of an earlier {event.verb} of {name} cut it short"
            match event.action:
                case actions.Pause():
                    self._world.resume(name)
                case actions.Crash(at_effect=count):
                    if count is not None:
                        as_simulated(self._world).cancel_pending_crash(name)
                    self._boot_machine(event, name)

    def _reboot_machine(self, event: Event, name: str) -> Duration:
        """Boot a machine after a maintenance shutdown, and return its minimum boot time."""
        self.boots.set_powered_off(name, is_off=True)
        self._boot_machine(event, name)
        return self.boots.delay(name)

    def _boot_machine(self, event: Event, name: str) -> None:
        if self._is_wiped(name):
            self._add_warning(event, CANNOT_RESTART_MESSAGE.format(name))
        else:
            self._power_on_machine(name)

    def _power_on_machine(self, name: str) -> None:
        if rack := self._world.topology.places.get(name):
            self._world.set_power(rack, is_on=True)
        self.boots.switch_on(name)

    def _start_node(self, name: str) -> None:
        """Start a node.

        A node with an empty disk joins automatically. It uses the current join token, because
        tokens may have changed since the swarm was formed.
        """
        cluster = self._cluster
        initial_nodes = (*cluster.manager_names, *cluster.worker_names)
        if name in self._view.truth.lost_disks and cluster.formed and name in initial_nodes:
            role = "manager" if name in cluster.manager_names else "worker"
            token = get_join_token(self._view, role)
            self._world.configure_rejoin(name, cluster.manager_names, token)
        self._world.restart(name)

    def _is_wiped(self, name: str) -> bool:
        """Return True if the node is a manager that is down and has lost its disk.

        A Raft member that has lost its votes must not restart under its old id, but may join again.
        """
        truth = self._view.truth
        return name in truth.lost_disks and name in truth.group.values()

    # ── machines ─────────────────────────────────────────────────────────────────────────────

    def _inject_machine_fault(self, event: Event, action: MachineFault) -> UndoAction:
        nodes, remarks = self._resolve_targets(event, action.target)
        idle, share = not nodes, getattr(action, "corrupt", None)
        managers = [name for name in nodes if name in self._view.members]
        if share is not None and len(managers) < len(nodes):
            names = " and ".join(name for name in nodes if name not in managers)
            remarks.append(f"{names} has no Raft log to corrupt")
            idle = not managers and action.model_fields_set == {"target", "corrupt"}
        self._record_firing(event, nodes, "", remarks, idle=idle)
        fault = self.machine_faults.begin(nodes, action)
        if isinstance(action, actions.Slow):
            self._watch_fault(partial(self.machine_faults.is_slowed_by, nodes, action))
        world = as_simulated(self._world)
        for name in managers:
            if share is not None and not world.damage_disk(name, share, LOG_DIRECTORIES):
                self._firing.missed = f"the Raft log of {name} is too short to be corrupted"
                self._add_warning(event, self._firing.missed)
        if share is None and all(name in self._view.truth.down for name in nodes):
            self._expect_node_state_change(
                nodes, f"{', '.join(nodes)} stayed down during the fault"
            )
        return UndoAction(nodes, partial(self._end_fault, event, fault), self._firing)

    def _inject_memory_fault(self, event: Event, action: actions.MemoryFault) -> UndoAction:
        nodes, remarks = self._resolve_targets(event, action.target)
        for name in nodes:
            total = self._world.host(name).config.description.resources.memory_bytes
            if self.machine_faults.sum_memory_usage(name) + action.used > total:
                remarks.append(
                    f"other processes use more memory than {name} has: the kernel kills only "
                    "containers in this model, and none without declared memory"
                )
        self._record_firing(event, nodes, "", remarks, idle=not nodes)
        fault = self.machine_faults.begin(nodes, action)
        # Containers that have outlived their dockerd can still be killed.
        running = {node for node, _ in self._view.truth.containers}
        if all(name in self._view.truth.down and name not in running for name in nodes):
            reason = f"{', '.join(nodes)} stayed down during the fault"
            self._expect_node_state_change(nodes, reason)
        return UndoAction(nodes, partial(self.machine_faults.end, fault), self._firing)

    def _end_fault(self, event: Event, fault: int) -> None:
        """End a disk, clock or slowness fault, and reboot any node that the disk fault halted."""
        nodes = self.machine_faults.end(fault)
        if isinstance(event.action, actions.DiskFault):
            for name in nodes:
                if name in self._view.truth.halted and self.machine_faults.has_healthy_disk(name):
                    self._boot_machine(event, name)

    # ── network ──────────────────────────────────────────────────────────────────────────────

    def _partition_network(self, event: Event, action: actions.Partition) -> UndoAction:
        sides = self._resolve_partition_groups(action.groups)
        named = tuple(name for side in sides for name in side)
        remarks = self._describe_missing_nodes(
            event, named, [target for group in action.groups for target in group]
        )
        world, only = self._world, action.only or LINK_KINDS
        links = self._find_cut_links(action.groups)
        idle = len(sides) < 2 and not links
        if idle:
            remarks.append("the partition has no effect: all nodes are in the same group")
        text = _format_groups(
            [switch for switch, _ in links] if links and len(sides) < 2 else sides
        )
        self._record_firing(event, named, f"partition {text}", remarks, idle=idle)
        faults = [world.set_link(*ends, LinkFault(loss=MILLION), only=only) for ends in links]
        if len(sides) > 1 or not links:
            faults.append(world.partition(sides, only))
        return self._register_link_faults(event, faults, [sides, *links])

    def _find_cut_links(self, groups: Sequence[Sequence[Target]]) -> list[Links]:
        """Return the physical links that a partition cuts."""
        network = self._world.topology
        return [links for group in groups for links in find_outgoing_links(network, group)]

    def _inject_link_fault(self, event: Event, action: actions.LinkFault) -> UndoAction:
        links = find_links_between(self._world.topology, action.source, action.target)
        if links is None:
            sources, targets = (
                self._resolve_nodes(action.source, "from"),
                self._resolve_nodes(action.target, "to"),
            )
            remarks = self._describe_missing_nodes(
                event, sources and targets, action.source + action.target
            )
            links = [(sources, targets)] if sources and targets else []
            if len(sources) == 1 and sources == targets:
                self._firing.missed = f"the link fault has no effect: both ends are {sources[0]}"
        else:
            sources, targets = (
                tuple(map(serialize_target, end)) for end in (action.source, action.target)
            )
            remarks = (
                []
                if links
                else [f"there is no link from {' '.join(sources)} to {' '.join(targets)}"]
            )
        text = f"link {' '.join(sources)} to {' '.join(targets)}"
        self._record_firing(event, sources, text, remarks, idle=not links)
        inject = partial(self._world.set_link, oneway=action.oneway, only=action.only or LINK_KINDS)
        faults = [inject(*ends, convert_link_fault(action)) for ends in links]
        return self._register_link_faults(event, faults, links)

    def _resolve_partition_groups(
        self, groups: Sequence[Sequence[Target]]
    ) -> list[tuple[str, ...]]:
        """Resolve a partition's groups to disjoint sets, and add a group of the remaining nodes."""
        sides: list[tuple[str, ...]] = []
        placed: dict[str, None] = {}
        for index, group in enumerate(groups):
            named = self._resolve_nodes(group, f"group{index}")
            sides.append(tuple(name for name in named if name not in placed))
            placed.update(dict.fromkeys(named))
        rest = tuple(name for name in self._view.nodes if name not in placed)
        return [side for side in (*sides, rest) if side]

    def _heal_network(self, event: Event, action: actions.Heal) -> UndoAction:
        if action.event is not None:
            faults = [id for id, cause in self._faults.items() if cause.id == action.event]
            self._record_heal(event, (), f"heal {action.event}", has_effect=bool(faults))
            self._heal_faults(faults)
        elif action.groups is not None:
            sides = self._resolve_partition_groups(action.groups)
            cuts = (sides, *self._find_cut_links(action.groups))
            pairs = (pair for ends in cuts for pair in combinations(ends, 2))
            has_effect = any(self._has_fault_between(*pair) for pair in pairs)
            self._record_heal(event, (), f"heal {_format_groups(sides)}", has_effect=has_effect)
            for ends in cuts:
                self._world.heal_groups(ends)
        elif action.target is not None:
            switches = find_named_switches(self._world.topology, action.target)
            nodes = self._resolve_nodes(action.target, "target") + switches
            remarks = self._describe_missing_nodes(event, nodes, action.target)
            if not nodes:
                self._record_firing(event, nodes, "", remarks, idle=True)
            elif set(nodes) >= set(self._view.nodes):
                # `heal: all` ends whatever faults there were, if any, so it always counts.
                remarks += [] if self._faults else [NOTHING_TO_HEAL]
                self._record_firing(event, nodes, "", remarks)
                self._faults.clear()
                self._world.heal()
            else:
                topology = self._world.topology
                others = (*self._view.nodes, *topology.racks, *topology.switches)
                has_effect = self._has_fault_between(nodes, others)
                self._record_heal(event, nodes, "", remarks, has_effect=has_effect)
                self._world.heal_nodes(nodes)
        return UndoAction()

    def _record_heal(
        self,
        event: Event,
        nodes: Sequence[str],
        text: str,
        remarks: Sequence[str] = (),
        *,
        has_effect: bool,
    ) -> None:
        remarks = remarks if has_effect else [*remarks, NOTHING_TO_HEAL]
        self._record_firing(event, nodes, text, remarks, idle=not has_effect, is_redundant=True)

    def _has_fault_between(self, first: Sequence[str], second: Sequence[str]) -> bool:
        """Return True if a network fault affects a link between two groups of nodes or switches."""
        return any(
            self._world.is_fault_active(id, ends)
            for id in self._faults
            for ends in product(first, second)
            if ends[0] != ends[1]
        )

    def _register_link_faults(
        self, event: Event, faults: Sequence[int], links: Sequence[Sequence[Sequence[str]]]
    ) -> UndoAction:
        names = list(dict.fromkeys(name for ends in links for end in ends for name in end))
        self._watch_fault(lambda: any(self._world.is_fault_active(id, names) for id in faults))
        self._faults.update(dict.fromkeys(faults, event))
        return UndoAction(end=partial(self._heal_faults, faults))

    def _heal_faults(self, faults: Sequence[int]) -> None:
        for fault in faults:
            if self._faults.pop(fault, None) is not None:
                self._world.heal(fault)

    def describe_active_faults(self) -> list[str]:
        """Describe the faults that are still active."""
        truth = self._view.truth
        states = {name: "booting" if name in truth.booting else "down" for name in truth.down}
        states |= dict.fromkeys(truth.failed, "down because of its damaged disk")
        active = [f"{name} is {state}" for name, state in states.items()]
        active += [f"{name} is powered off" for name in self._world.switched_off]
        return list(dict.fromkeys([*active, *self.describe_faults_except_crashes()]))

    def describe_faults_except_crashes(self) -> list[str]:
        """Describe the active faults other than machines that are down."""
        active = [f"{name} is paused" for name in self._view.truth.paused]
        if self._images.is_registry_down:
            active.append("the registry is down")
        for event in self._faults.values():
            whose = f"event '{event.id}'" if event.id else f"the {event.verb} event"
            active.append(f"network faults of {whose} are active")
        return [*active, *self.machine_faults.describe_active_faults()]

    # ── images and containers ────────────────────────────────────────────────────────────────

    def _change_images(self, event: Event, action: actions.ChangeImages) -> UndoAction:
        self._record_firing(
            event,
            (),
            f"image {' '.join(action.images)}",
            self._describe_unaffected_containers(action),
        )
        before = self._count_image_uses(action)
        self._firing.pending = partial(self._describe_unused_change, action, before)
        return UndoAction(end=self._images.change(action), waiting=self._firing)

    def _count_image_uses(self, action: actions.ChangeImages) -> dict[str, int]:
        return {
            name: self._image_steps.count_uses(name, change.model_fields_set)
            for name, change in action.images.items()
        }

    def _describe_unused_change(
        self, action: actions.ChangeImages, before: Mapping[str, int]
    ) -> str:
        """Describe the first image whose changed settings were not used since the event fired."""
        for name, count in self._count_image_uses(action).items():
            if count == before[name]:
                return self._describe_unused_image([name]) or (
                    f"no task used the changed settings of '{name}': "
                    "they apply only to containers that start while the change lasts"
                )
        return ""

    def _describe_unused_image(self, names: Sequence[str]) -> str:
        """Describe the first image that neither the scenario nor the run so far has used."""
        images = [*list_service_images(self._scenario), *self._view.committed.images]
        # `docker pull` and `docker tag` use an image without a service.
        commands = [event.docker.command.split() for event in self._scenario.events if event.docker]
        words = [word for line in commands if {"pull", "tag"} & {*line} for word in line]
        used = {shorten_image_name(image) for image in (*images, *words)}
        for name in names:
            if shorten_image_name(name) not in used:
                return f"no service uses the image '{name}'"
        return ""

    def _push_images(self, event: Event, action: actions.Push) -> UndoAction:
        if self._images.is_registry_down:
            text = f"push {', '.join(action.images)}"
            self._record_firing(
                event, (), text, ["nothing was pushed because the registry is down"], idle=True
            )
        else:
            self._record_firing(event, (), self._images.push(action))
            self._firing.pending = partial(self._describe_unused_image, tuple(action.images))
            self._firing.unobserved = self._images.watch_pulls(action)
        return UndoAction()

    def _inject_registry_fault(self, event: Event, action: actions.RegistryFault) -> UndoAction:
        is_idle = not action.down and not self._images.is_registry_down
        end = self._images.set_registry(action)
        self._watch_fault(lambda: self._images.is_registry_down)
        remarks = ["the registry is already up"] if is_idle else []
        self._record_firing(
            event, (), f"the registry is {'down' if action.down else 'up'}", remarks
        )
        return UndoAction(end=end)

    def _describe_unaffected_containers(self, action: actions.ChangeImages) -> list[str]:
        """Return a warning if `healthy: never` or `memory` won't affect running containers."""
        changes = {shorten_image_name(name): change for name, change in action.images.items()}
        for container in self._view.truth.containers.values():
            change = changes.get(shorten_image_name(container.image))
            if change is not None and change.memory is not None:
                return [f"the new 'memory' of {container.service} affects only new containers"]
            if change is not None and change.healthy == "never":
                target = f"{container.service}.{container.slot or container.node}"
                return [
                    "'healthy: never' affects only new containers; for a running container, "
                    f"use container: {{target: {target}, unhealthy: true}}"
                ]
        return []

    def find_container(self, action: actions.ContainerFault) -> tuple[str, str] | None:
        """Return the node and task id of the container that a fault targets, if it runs."""
        wanted = action.target
        for (node, task), container in self._view.truth.containers.items():
            if container.service == wanted.service and (
                container.slot == wanted.slot
                if wanted.node is None
                else wanted.node in (node, task)
            ):
                return node, task
        return None

    def _inject_container_fault(self, event: Event, action: actions.ContainerFault) -> UndoAction:
        wanted = action.target
        place = wanted.slot if wanted.node is None else wanted.node
        verb = "turns unhealthy" if action.unhealthy else f"exits with {action.exit_code}"
        text = f"container {wanted.service}.{place} {verb}"
        if found := self.find_container(action):
            node, task = found
            if place == task:  # A slot and a node say more than a task's id.
                slot = self._view.truth.containers[found].slot
                name = wanted.service if slot is None else f"{wanted.service}.{slot}"
                text = f"container {name} on {node} {verb}"
            self._record_firing(event, (node,), text, service=wanted.service)
            if action.unhealthy:
                self._world.make_unhealthy(node, task)
            else:
                self._world.exit_container(node, task, action.exit_code)
            return UndoAction()
        remark = f"the container {wanted.service}.{place} is not running: the event has no effect"
        self._record_firing(event, (), text, [remark], idle=True)
        return UndoAction()


def _is_read_only(action: actions.Action) -> bool:
    """Return True if an action can't be the reason why the swarm's state changes."""
    if isinstance(action, actions.Docker):
        return action.parsed is None or is_read_only(action.command)
    return isinstance(action, actions.Note | actions.Request)


def _format_groups(sides: Sequence[Sequence[str]]) -> str:
    return " | ".join(" ".join(side) for side in sides)
