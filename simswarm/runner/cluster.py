"""A simulated swarm that is controlled from Python: in tests, notebooks and at a prompt.

    swarm = Cluster(managers=3, workers=2, seed=1)
    swarm.docker("service create --name web --replicas 3 nginx")
    swarm.advance(until="converged")
    swarm.crash("leader")

Simulated time passes only in `advance`, and in `docker` for as long as the command takes. Actions
are executed and traced in the same way as a scenario's events. Users' own processes run in `env`.

Invariants:
    I1. The same calls with the same seed give the same digest.
"""

from __future__ import annotations

import dataclasses
import warnings
from collections import Counter
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Literal

from pydantic import ValidationError

from simswarm.check.invariant import Violation
from simswarm.docker.client import Done, Followable, parse
from simswarm.files.problems import did_you_mean, errors_at
from simswarm.report.figure import Drawing
from simswarm.report.viewer import Page, Recording, swarm_page
from simswarm.report.viewer.tables import swarm_table
from simswarm.runner.client import StreamingCommand, docker_request
from simswarm.runner.environment import STEP, Poll, SwarmEnvironment
from simswarm.runner.results.result import (
    Json,
    invariant_json,
    model_json,
    nodes_json,
    services_json,
    state_json,
)
from simswarm.runner.results.run import Trace, warn_of_private_files
from simswarm.runner.runner import ScenarioRunner, require_bounded
from simswarm.runner.state.targets import Resolver, find_selectors, named_nodes
from simswarm.scenario.grammar.targets import WORDS
from simswarm.scenario.loading.lint import unused_image_notes
from simswarm.scenario.loading.load import load_interactive
from simswarm.scenario.loading.stacks import parse_docker_action
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.text.files import NamedFiles
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError
from simswarm.swarm.base.time import SECOND, Duration, Instant, Span, duration_argument
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.objects import Task
from simswarm.worlds.sim.machine.engine import Fate

COMMAND_LIMIT: Duration = 120 * SECOND
Lose = Literal["nothing", "unsynced", "disk"]


class CommandFailed(SimswarmError):
    """A docker command was refused or not answered. `output`: the text that it printed before."""

    code = "failed precondition"

    def __init__(self, message: str, output: str = "") -> None:
        super().__init__(message)
        self.output = output
        self.args = (message, output)  # SimPy gives a process a copy that is made from these

    def __str__(self) -> str:
        return self.message


class NotConverged(SimswarmError):
    """The swarm did not converge in time."""

    code = "deadline exceeded"


class Cluster:
    """A simulated swarm that is up: every node has joined and is ready, m1 leads."""

    _shares_objects = True
    """See `ScenarioRunner`."""

    def __init__(
        self,
        managers: int = 3,
        workers: int = 3,
        seed: int = 1,
        *,
        network: str = "lan",
        stack: str | Mapping[str, Any] | None = None,
        env: Mapping[str, Any] | None = None,
        images: Mapping[str, Any] | None = None,
        begin: Literal["converged"] | None = None,
        **cluster: Any,
    ) -> None:
        """Start a swarm.

        Args:
            managers: `m1`, `m2`, …
            workers: `w1`, `w2`, …
            seed: The seed of all random choices.
            network: `perfect`, `lan`, `wan` or `flaky`.
            stack: A stack file or its content, deployed at once.
            env: The variables of stack files, as in a scenario.
            images: How images behave, as in a scenario.
            begin: `converged`: time 0 is when the stack's tasks listen, as in a scenario.
            cluster: More of a scenario's `cluster`: `zones`, `nodes`, `raft`, …

        Raises:
            ScenarioError: the settings are invalid.
            NotConverged: with `begin`, the stack doesn't get there.
        """
        cluster_settings = {"managers": managers, "workers": workers, "network": network, **cluster}
        settings: dict[str, Any] = {"cluster": cluster_settings}
        # Set each argument by itself too, so that an error quotes only the wrong argument.
        settings |= {f"cluster.{name}": value for name, value in cluster_settings.items()}
        if stack is not None:
            settings["stack"] = stack
        if env is not None:
            settings["env"] = env
        if images is not None:
            settings["images"] = images
        if begin is not None:
            settings["begin"] = begin
        with errors_at("Cluster()"):
            scenario = load_interactive("simswarm: 1\nname: cluster\n", settings)
        _warn_of_misspelt_images(scenario)
        self._runner = ScenarioRunner(scenario, seed=seed, shares_objects=self._shares_objects)
        self._runner.form()
        if self._runner.begin_failure:
            raise NotConverged(self._runner.begin_failure)
        self._action_count = 0
        self._files = NamedFiles(Path())
        self._env = SwarmEnvironment(self._run_swarm, self._send_line)

    def __repr__(self) -> str:
        return f"<{self._summary()}>"

    def _repr_html_(self) -> str:
        return swarm_table(self._summary(), self.state)

    def _summary(self) -> str:
        roles = Counter(node["role"] for node in self.nodes.values())
        parts = [f"{count} {role}{'s' * (count != 1)}" for role, count in roles.items()]
        parts.append(f"leader {self.leader}" if self.leader else "no leader")
        if stopped := [name for name, node in self.nodes.items() if not node["up"]]:
            parts.append(f"{' '.join(stopped)} not running")
        parts += [
            f"{name} {service['running']}/{service['replicas']}"
            for name, service in self.services.items()
        ]
        return f"Cluster at {self.now:.1f} s: {', '.join(parts)}"

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    @property
    def now(self) -> float:
        """Seconds since the swarm was up."""
        return self._runner.end / 1e9

    @property
    def env(self) -> SwarmEnvironment:
        """The SimPy environment for your own processes, which run whenever time passes.

        Its time is `now`, in seconds. A process waits with `yield env.timeout(5)`, and runs a
        command with `yield env.docker(…)`. It may read the swarm's state and cause faults.
        `advance`, `docker`, `drain` and `activate` block, so they raise `FailedPrecondition` there.
        """
        return self._env

    def advance(
        self, span: Span | None = None, *, until: Span | Literal["converged"] | None = None
    ) -> float:
        """Let time pass.

        Args:
            span: How long.
            until: Instead: `"converged"`, or a moment since the swarm was up. With `"converged"`
                `span` is the longest to wait (default 10 minutes).

        Returns:
            The new time, in seconds.

        Raises:
            NotConverged: it did not converge in time.
            Exception: any error that ended a process of `env`; time stops at that moment.
        """
        self._env.require_outside("advance(…)", "use `yield swarm.env.timeout(SECONDS)`")
        if until == "converged":
            self._wait_until_converged(duration_argument("10m" if span is None else span))
        else:
            if (span is None) == (until is None):
                raise ValueError("advance takes a span, or until=")
            if isinstance(until, str) and until.isalpha():
                raise ValueError(f"until={until!r}: expected 'converged' or a time such as '30s'")
            target = (
                self._runner.end + duration_argument(span)
                if span is not None
                else duration_argument(until or 0)
            )
            self._advance_to(target)
        return self.now

    def _advance_to(self, to: Instant) -> None:
        require_bounded(to)
        self._env.advance_to(to)

    def _run_swarm(self, to: Instant) -> None:
        if to > self._runner.end:
            self._runner.advance(to)

    def _wait_until_converged(self, limit: Duration) -> None:
        convergence, end = self._runner.simulation.convergence, self._runner.end + limit
        self._advance_to(self._runner.end + STEP)  # let the last action take effect first
        patches = self._runner.simulation.actions.patches
        while patches.under_way or not convergence.is_stable(self._runner.end):
            if self._runner.end >= end:
                why = "a patch is under way" if patches.under_way else ""
                raise NotConverged(f"not converged: {why or convergence.unconverged_reason()}")
            since, now = convergence.since, self._runner.end
            remaining = SECOND if since is None else since + convergence.monitor - now
            self._advance_to(min(end, self._runner.end + max(STEP, min(remaining, SECOND))))

    # ── docker commands ──────────────────────────────────────────────────────────────────────

    def docker(self, line: str, stdin: str | bytes = b"") -> str:
        """Run a docker command line and return its output.

        Args:
            line: With or without the word `docker`; `--host NODE` names the node to ask. Files that
                it names are relative to the current folder.
            stdin: The content of `-` in `secret create NAME -` or `stack deploy -c -`.

        Raises:
            CommandFailed: it was refused; the message is what docker prints.
            Unsupported: it can't be run, or never ends (`follow` is for that).
            ScenarioErrors: a stack file that it names is wrong.
        """
        self._env.require_outside("docker(…)", "use `yield swarm.env.docker(…)`")
        return self._run_docker(
            parse_docker_action(line, stdin, self._runner.scenario, self._files)
        )

    def follow(self, line: str) -> StreamingCommand:
        """Start `service logs --follow …` or `events`, which don't end: their `lines` grow as
        time passes, until `stop()`.

        Raises:
            InvalidSpec: another command.
            UsageError: docker's client refuses the command line.
        """
        parsed = parse(line)
        if not isinstance(parsed.command, Followable):
            raise InvalidSpec(f"only service logs and events can be followed, not: {line}")
        node = parsed.host or self._runner.simulation.view.some_manager()
        return StreamingCommand(self._runner.world, node, parsed.command)

    def _run_docker(self, action: actions.Docker) -> str:
        poll = self._send(action)
        while (output := poll()) is None:
            self._advance_to(self._runner.end + STEP)
        return output

    def _send_line(self, line: str, stdin: str | bytes) -> Poll:
        return self._send(parse_docker_action(line, stdin, self._runner.scenario, self._files))

    def _send(self, action: actions.Docker) -> Poll:
        ended: list[Done] = []
        simulation = self._runner.simulation
        request = docker_request(self._runner.world, simulation.view, action, self._runner.scenario)
        request.on_done = ended.append
        simulation.clients.ask(request)
        limit = self._runner.end + COMMAND_LIMIT

        def poll() -> str | None:
            if not ended:
                if self._runner.end >= limit:
                    raise CommandFailed(f"{request.method}: no answer")
                return None
            if ended[0].error:
                raise CommandFailed(ended[0].error, ended[0].output)
            return ended[0].output

        return poll

    def drain(self, target: str | Sequence[str]) -> None:
        """Set the availability of nodes to `drain`.

        Raises:
            CommandFailed: it was refused.
        """
        self._act_and_wait(drain=target)

    def activate(self, target: str | Sequence[str]) -> None:
        """Set the availability of nodes to `active`.

        Raises:
            CommandFailed: it was refused.
        """
        self._act_and_wait(activate=target)

    def _act_and_wait(self, **action: Any) -> None:
        """Execute an action that sends a docker command, and wait for the answer."""
        (verb,) = action
        instead = "use `yield swarm.env.docker('node update --availability …')`"
        self._env.require_outside(f"{verb}(…)", instead)
        seen, limit = len(self._runner.world.trace), self._runner.end + COMMAND_LIMIT
        self.act(**action)
        while self._runner.simulation.clients.open and self._runner.end < limit:
            self._advance_to(self._runner.end + STEP)
        calls = [one for one in self._runner.world.trace[seen:] if one.kind == "call"]
        if calls and calls[-1].get("error"):
            raise CommandFailed(calls[-1].get("error"))

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def crash(
        self, target: str | Sequence[str], lose: Lose | None = None, containers: Fate = "die"
    ) -> None:
        """Cut the power of nodes, or kill only their dockerd; see a scenario's `crash`."""
        how: dict[str, str] = {} if lose is None else {"lose": lose}
        if containers != "die":
            how["containers"] = containers
        self.act(crash={"target": target, **how})

    def restart(self, target: str | Sequence[str]) -> None:
        """Switch on nodes that are down. After a loss of power they answer when they have booted:
        5 s later, unless `Cluster(node={"boot": …})` says otherwise."""
        self.act(restart=target)

    def pause(self, target: str | Sequence[str]) -> None:
        """Suspend the processes of nodes until `resume`."""
        self.act(pause=target)

    def resume(self, target: str | Sequence[str]) -> None:
        """Resume paused nodes."""
        self.act(resume=target)

    def partition(self, *groups: str | Sequence[str]) -> None:
        """Partition the network into groups; all other nodes form one more group."""
        self.act(partition=[[group] if isinstance(group, str) else list(group) for group in groups])

    def heal(self, target: str | Sequence[str] = "all") -> None:
        """Undo network faults."""
        self.act(heal=target)

    def act(self, **action: Any) -> None:
        """Execute a scenario's event now: `act(link={"from": "m1", "loss": "5%"})`.

        Raises:
            InvalidSpec: no such action, or wrong settings for it.
            NotFound: it names a node that doesn't exist; or, without `may_fail=True`, a zone, a
                label or `running(…)` matches no node, or the container doesn't run.
        """
        try:
            event = Event.model_validate({"at": "0s", **action})
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            is_missing = first["type"] == "missing"
            message = f"'{first['loc'][-1]}' is missing" if is_missing else first["msg"]
            raise InvalidSpec(message) from None
        self._check_names(event)
        self._action_count += 1
        self._runner.simulation.actions.perform(self._action_count, event)

    def _check_names(self, event: Event) -> None:
        nodes = self._view.nodes
        for name in named_nodes(event):
            if name in nodes or self._view.topology.forwards(name):
                continue
            (nearest,) = get_close_matches(name, [*nodes, *WORDS], n=1, cutoff=0)
            known = ", ".join(nodes if len(nodes) <= 12 else (*nodes[:10], "…", nodes[-1]))
            raise NotFound(f"there is no node '{name}'; did you mean '{nearest}'? Nodes: {known}")
        unmatched = Resolver(self._view, Entropy(0)).describe_unmatched(find_selectors(event))
        if unmatched and not event.may_fail:
            raise NotFound(unmatched)
        fault, executor = event.container, self._runner.simulation.actions
        if fault is not None and not event.may_fail and not executor.find_container(fault):
            service, place = fault.target.service, fault.target.node or fault.target.slot
            raise NotFound(f"no container {service}.{place} runs now")

    # ── state ────────────────────────────────────────────────────────────────────────────────

    def view(self, *, at: Span | None = None, predict: bool = False) -> Page:
        """Return the run so far as a page that opens at `at` or now; see `Run.view`."""
        warn_of_private_files(self.file_warnings)
        scenario = self._runner.scenario
        result = {
            "simulated_seconds": self.now,
            "model": model_json(scenario, self._runner.guesses()),
            "verdict": "fail" if self.violations else None,
            "invariants": [invariant_json(invariant) for invariant in self._runner.invariants],
        }
        moment = self._runner.end if at is None else duration_argument(at)
        page = swarm_page(Recording(scenario, result, self.trace), at=moment, predict=predict)
        return dataclasses.replace(page, input_files=self._input_files)

    def plot(self, kind: str = "tasks") -> Drawing:
        """Return a figure of the run so far; see `Run.plot`."""
        drawing = self.trace.plot(kind, self.now, self._runner.scenario.cluster)
        return dataclasses.replace(drawing, input_files=self._input_files)

    @property
    def _input_files(self) -> tuple[Path, ...]:
        return (*self._runner.scenario.origin.input_files, *self._files.paths)

    @property
    def file_warnings(self) -> tuple[str, ...]:
        """Warnings of the private files that the stack and the commands have read so far."""
        return tuple({**self._runner.scenario.origin.file_warnings, **self._files.warnings})

    @property
    def leader(self) -> str | None:
        """The name of the leader, or None."""
        return self._view.truth.leader or None

    @property
    def nodes(self) -> Json:
        """All nodes by name, as in a result."""
        return nodes_json(self._view)

    @property
    def services(self) -> Json:
        """All services by name, with their tasks, as in a result."""
        return services_json(self._view)

    def tasks(self, service: str | None = None) -> list[Task]:
        """Return the tasks of one service or of all, ended ones included, in order of slot."""
        known = self._view.committed.services_by_name
        chosen = [known[service]] if service is not None else list(known.values())
        found = [task for facts in chosen for task in facts.tasks.values()]
        return sorted(found, key=lambda task: (task.service_name, task.slot, task.id))

    @property
    def state(self) -> Json:
        """Nodes, services and Raft, as in a result."""
        return state_json(self._view)

    @property
    def violations(self) -> list[tuple[str, Violation]]:
        """Invariants that were broken, each with its name."""
        return [
            (invariant.name, violation)
            for invariant in self._runner.simulation.monitor.invariants
            for violation in invariant.violations
        ]

    @property
    def trace(self) -> Trace:
        """The records so far."""
        return Trace(self._runner.world.trace)

    @property
    def digest(self) -> str:
        """The digest over the execution so far."""
        return self._runner.world.digest

    @property
    def _view(self) -> Any:
        self._runner.simulation.view.now = self._runner.end
        return self._runner.simulation.view


def _warn_of_misspelt_images(scenario: Scenario) -> None:
    """Warn of unused entries of `images` whose names resemble an image of the stack.

    Other names, and other tags of the stack's images, may be meant for later commands.
    """
    used = [service.task.container.image for service in scenario.services]
    repositories = set(map(repository, used))
    for name, note in unused_image_notes(scenario).items():
        is_other_tag = ":" in name.rpartition("/")[2] and repository(name) in repositories
        if did_you_mean(name, used) and not is_other_tag:
            warnings.warn(note, stacklevel=3)
