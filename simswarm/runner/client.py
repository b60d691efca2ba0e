"""Run docker commands against a manager, while the scenario's events continue.

    ask(request) ──> attempt: message ─> reply ─> message … ─> Done ──> one `call` record
                        ^                                       │ failed, and it may be tried again
                        └────────────── retry after ────────────┘

Invariants:
    I1. A slow command delays nothing: each has its own attempt under way.
    I2. Every attempt ends in exactly one `call` record, refused ones included.

Not here: what a command asks for (`docker/client/`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import NamedTuple

from simswarm.docker.client import Command, Conversation, Done, Followable, parse
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.docker.client.commands.stack import DeployCommand, find_missing_stack
from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.client.repeats import is_undecided, took_effect
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.compose.model import Config
from simswarm.docker.errors import Refusal
from simswarm.docker.flags import UsageError
from simswarm.docker.wording import reworded
from simswarm.runner.images import EngineImages, digest_lookup
from simswarm.runner.state.events import Deployment, stack_deployment
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Scenario, actions
from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.pki.tokens import without_secrets
from simswarm.swarm.wire.control import Result
from simswarm.worlds.sim.world import World

RESPONSE_TIMEOUT: Duration = 60 * SECOND
"""The client's timeout for one answer; that of managers (`CALL_TIMEOUT`) is shorter."""
OUT_OF_SEQUENCE = "update out of sequence"
MAX_CONFLICT_ATTEMPTS = 20
FOREVER: Duration = 1_000_000 * HOUR
_NO_DAEMON = "Cannot connect to the Docker daemon at {}. Is the docker daemon running?"
NO_SUCH_FILE = "no such file or directory"


@dataclass(slots=True, eq=False)
class ClientRequest:
    """A command to run, and what to do with its result."""

    method: str
    """The command line without `docker`, for the trace."""
    make: Callable[[], Conversation]
    """Starts the command again for every attempt. A conversation yields requests to a manager, and
    finally a `Done` with the command's output and error."""
    on_done: Callable[[Done], None] | None = None
    """Called with the result of the last attempt."""
    on_attempt: Callable[[str, Instant, str], None] | None = None
    """Called after every attempt with the node, the time, and the error (empty for a success)."""
    event: str | None = None
    host: str | None = None
    """The node to ask; None: any live manager."""
    retry: Duration | None = None
    """Repeat with this interval until it succeeds, or fails with one of `fatal`."""
    fatal: tuple[str, ...] = ()
    retry_on_conflict: bool = False
    """Try again if another write changed the object in between."""
    client: str = "operator"
    deploys: Deployment | None = None
    """The stack or service that the command deploys."""
    took_effect: Callable[[str], bool] | None = None
    """Tells whether an error shows that an earlier, undecided attempt took effect."""
    following: ClientRequest | None = None
    """The next command; it starts when this one's first attempt has ended, successful or not."""
    undecided: bool = False
    """An attempt may have taken effect: it got no answer, or an error such as a timeout."""


class Exchange(NamedTuple):
    """One request of a command, and its answer or a part of it."""

    number: int
    """Counts the requests of a run."""
    method: str
    """The command line without `docker`."""
    target: str
    request: Value
    asked_at: Instant
    """By the clock of the kernel."""
    result: Result


class _Attempt(NamedTuple):
    """One attempt to run a command."""

    request: ClientRequest
    number: int
    conversation: Conversation
    target: str
    started_at: Instant
    was_down: bool
    """The target was down when the attempt began, so the command had no effect."""


class Clients:
    """Runs docker commands in the simulated swarm, any number at the same time."""

    def __init__(self, world: World, view: ClusterView, adapt: Callable[[Value], Value]) -> None:
        """`adapt` returns the request to send in place of a client's."""
        self.adapt = adapt
        self._world = world
        self._view = view
        self.open = 0
        """The number of unfinished commands, including those that wait for a retry."""
        self.on_answer: Callable[[Exchange], None] | None = None
        """Is told each answer before its command is."""
        self._numbers = count()

    def ask(self, request: ClientRequest) -> None:
        """Start a command."""
        self.open += 1
        self._begin(request)

    def _begin(self, request: ClientRequest, number: int = 1) -> None:
        conversation = request.make()
        target = self._view.some_manager() if request.host is None else request.host
        was_down = target in self._view.truth.down
        attempt = _Attempt(request, number, conversation, target, self._world.now, was_down)
        if target in self._view.nodes:
            self._continue(attempt, conversation.start())
        else:
            self._end(attempt, Done("", f"error during connect: no such host: {target}"))

    def _on_reply(
        self, attempt: _Attempt, answered: Callable[[Result], Exchange], result: Result | None
    ) -> None:
        if result is not None:
            if self.on_answer is not None:
                self.on_answer(answered(result))
            self._continue(attempt, attempt.conversation.on_result(result))
            return
        attempt.request.undecided |= not attempt.was_down
        if self._view.truth.is_up(attempt.target):
            error = f"error during connect: {attempt.target} does not answer"
        else:
            error = _NO_DAEMON.format(attempt.target)
        self._end(attempt, Done("", error))

    def _continue(self, attempt: _Attempt, step: Value | None) -> None:
        if isinstance(step, Done):
            self._end(attempt, step)
        elif step is not None:
            request, method = self.adapt(step), without_secrets(attempt.request.method)
            asked = next(self._numbers), method, attempt.target, request, self._world.now
            on_reply = partial(self._on_reply, attempt, partial(Exchange, *asked))
            self._world.call(attempt.target, request, on_reply, RESPONSE_TIMEOUT)

    def _end(self, attempt: _Attempt, done: Done) -> None:
        """Record an attempt that has ended; retry if the request allows it for this error."""
        request, said = attempt.request, reworded(done.error, self._view.versions)
        self._world.observe(
            attempt.target,
            "call",
            client=request.client,
            event=request.event,
            method=without_secrets(request.method),
            target=attempt.target,
            result=without_secrets(done.output),
            error=without_secrets(said) or None,
            duration=(self._world.now - attempt.started_at) / 1e9,
        )
        request.undecided |= is_undecided(done.error)
        if (
            request.undecided
            and request.took_effect is not None
            and request.took_effect(done.error)
        ):
            done, said = Done(done.output, ""), ""
        results, error = self._view.action_results, without_secrets(said)
        if request.on_attempt is not None:
            # A listing may be empty, and an attempt without a response may have removed the stack.
            is_checked = "stack services" not in request.method and not request.undecided
            missing = find_missing_stack(done.output) if is_checked else ""
            request.on_attempt(attempt.target, self._world.t, error or missing)
        acted = done.output or request.undecided
        results.record_command(request.event, "" if acted else error)
        if request.deploys is not None:
            results.record_deployment(request.deploys, error)
        if request.following is not None:
            following, request.following = request.following, None
            self.ask(following)
        is_fatal = any(word in done.error for word in request.fatal)
        if done.error and request.retry is not None and not is_fatal:
            self._world.env.call_in(request.retry, self._begin, request)
            return
        had_conflict = request.retry_on_conflict and OUT_OF_SEQUENCE in done.error
        if had_conflict and attempt.number < MAX_CONFLICT_ATTEMPTS:
            self._begin(request, attempt.number + 1)
            return
        self.open -= 1
        if request.on_done is not None:
            request.on_done(replace(done, error=said))


class ScenarioContext:
    """The context of one docker command of a scenario."""

    def __init__(
        self,
        world: World,
        view: ClusterView,
        action: actions.Docker,
        scenario: Scenario,
    ) -> None:
        self._world, self._view, self._action = world, view, action
        self._variables = scenario.variables
        host = parse(action.command).host
        self.node = scenario.cluster.nodes_by_hostname.get(host, host) if host else host
        """The node that `--host` names, if the command has that flag."""
        self.registry = digest_lookup(world, scenario)

    @property
    def now(self) -> Instant:
        """The time of a correct wall clock."""
        return self._world.wall_origin + self._world.t

    @property
    def versions(self) -> ClientChoice:
        """The scenario's versions of the client and of the engine."""
        return self._view.versions

    @property
    def has_swarm(self) -> bool:
        """True if the scenario's swarm has been initialised, and still has a manager."""
        view = self._view
        is_deserted = all(name in view.truth.left for name in view.members)
        return view.committed.cluster is not None and not is_deserted

    @property
    def local_networks(self) -> LocalNetworks:
        """The networks of the node that `--host` names, or else of the first node."""
        return self._view.local_networks.setdefault(self._host, {})

    @property
    def local_images(self) -> EngineImages:
        """The images of the node that `--host` names, or else of the first node."""
        host = self._host
        if host not in self._view.nodes:
            raise Refusal(f"error during connect: no such host: {host}")
        if not self._view.truth.is_up(host):
            raise Refusal(_NO_DAEMON.format(host))
        return EngineImages(self._world.hosts[host].engine)

    @property
    def _host(self) -> str:
        return self.node or next(iter(self._view.nodes))

    def network_copies(self) -> Sequence[Network]:
        """Return the swarm's networks that the node that is asked has."""
        host = self.node or self._view.some_manager()
        return self._view.network_copies(host)

    def token(self, role: str) -> str:
        """Return the present join token of a role."""
        return current_token(self._view, role)

    def read(self, *paths: str) -> bytes:
        """Return the content of the files that the command reads.

        Raises:
            NotFound: a file can't be read.
        """
        if self._action.payload is None:
            refusal = f"open {paths[0]}: simswarm reads no files for this command"
            raise NotFound(self._action.unreadable or refusal)
        return self._action.payload.data

    def variable(self, name: str) -> str | None:
        """Return a variable that the scenario gives to its commands; None: there is none."""
        return self._variables.get(name)

    def stack(self, paths: Sequence[str]) -> Config:
        """Return the content of stack files.

        Raises:
            UsageError: it can't be read.
        """
        stack = self._action.stack
        if stack is None:
            raise UsageError(f"open {paths[0]}: {NO_SUCH_FILE}", paths[0])
        return stack.config


def docker_request(
    world: World, view: ClusterView, action: actions.Docker, scenario: Scenario
) -> ClientRequest:
    """Return the request of a docker command line.

    Raises:
        UsageError: docker's client refuses the command line.
    """
    line, context = parse(action.command), ScenarioContext(world, view, action, scenario)
    return ClientRequest(
        action.command.removeprefix("docker ").strip(),
        partial(line.command.start, context),
        host=context.node,
        retry=action.retry,
        client="docker",
        deploys=_deployment(line.command, action),
        took_effect=partial(took_effect, line.command),
    )


def _deployment(command: Command, action: actions.Docker) -> Deployment | None:
    """Describe the deployment of a docker command; None if it deploys nothing."""
    match command:
        case DeployCommand(stack=name):
            content = Config("") if action.stack is None else action.stack.config
            return stack_deployment(name, content)
        case CreateCommand(spec=spec):
            return Deployment(f"the service '{spec.name}'", "", (spec.name,), is_stack=False)
    return None


def current_token(view: ClusterView, role: str) -> str:
    """Return the present join token of a `worker` or `manager`; empty before there is a swarm."""
    cluster = view.committed.cluster
    root_ca = None if cluster is None else cluster.root_ca
    return "" if root_ca is None else root_ca.token(NodeRole[role.upper()])


class StreamingCommand:
    """A running command, with the lines that it has printed so far."""

    def __init__(self, world: World, node: str, command: Followable) -> None:
        self._world = world
        self._node = node
        self._lines: list[str] = []
        self._conversation = command.follow(world.wall_origin + world.t, self._lines)
        self.error: str | None = None
        """The error with which it ended by itself, in docker's words."""
        self._call: int | None = None
        self._continue(self._conversation.start())

    @property
    def lines(self) -> Sequence[str]:
        """Everything printed so far."""
        return tuple(self._lines)

    def stop(self) -> None:
        """Stop the command, as Ctrl-C does."""
        if self._call is not None:
            self._world.cancel_call(self._call)
            self._call = None

    def _on_reply(self, result: Result | None) -> None:
        no_answer = Done("", f"error during connect: {self._node} does not answer")
        self._continue(no_answer if result is None else self._conversation.on_result(result))

    def _continue(self, step: Value | None) -> None:
        if isinstance(step, Done):
            self._call, self.error = None, step.error
        elif step is not None:
            self._call = self._world.call(self._node, step, self._on_reply, FOREVER)
