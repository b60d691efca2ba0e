"""Runs an operator's rare commands, such as key rotations and forced new clusters, during faults.

    python -m tests.laws.disasters [--runs 500] [--first 0]

Afterwards, the operator starts and unlocks all machines. No invariant may be violated, one of the
swarm's keys must unlock each manager, and a write must succeed. Acknowledged writes must survive,
except those that the manager of a forced new cluster hadn't applied.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path
from random import Random

from simswarm.docker.client import Done
from simswarm.runner.interactive import InteractiveRunner
from simswarm.runner.options import RunOptions
from simswarm.scenario.loading.load import load_interactive_scenario
from simswarm.scenario.loading.stacks import parse_docker_action
from simswarm.scenario.model import Event
from simswarm.scenario.text.files import NamedFiles
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.objects import Cluster, Config
from simswarm.swarm.node.node import Node
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import as_simulated

# A value that is repeated is drawn more often.
SETTINGS = (
    "update --autolock",
    "update --autolock",
    "update --autolock=false",
    "unlock-key --rotate -q",
    "unlock-key --rotate -q",
    "ca --rotate --detach",
    "update --snapshot-interval 2",
    "update --snapshot-interval 0",
    "update --max-snapshots 2",
)
KINDS = ("write", "role", "role", "crash", "crash", "disk", "cut", "force", "rejoin", "restart")
CRASHES = ({"lose": "nothing"}, {"lose": "unsynced"}, {"graceful": True})
DISK_FAULTS = ({"slow": "300ms"}, {"slow": "2s"}, {"error": "30%"}, {"full": True})
TIMEOUT = 60 * SECOND
"""The longest wait for a command's response, and for the swarm's recovery."""


def get_manager(host: Host) -> Manager | None:
    """Return the manager that runs on a host, if any."""
    return host.node.manager if isinstance(host.node, Node) else None


class UnlockKeys:
    """An observer that collects all unlock keys, including those whose response was lost."""

    def __init__(self) -> None:
        self.seen: dict[str, None] = {}

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        if (manager := get_manager(host)) is not None:
            for cluster in manager.store.find(Cluster):
                if cluster.unlock_key:
                    self.seen[format_unlock_key(cluster.unlock_key)] = None

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        pass

    def on_record(self, record: TraceRecord) -> None:
        pass

    def on_crash(self, host: Host) -> None:
        pass


class Disaster:
    """One generated sequence of commands and faults, and the recovery from it."""

    def __init__(self, seed: int) -> None:
        random = self.random = Random(seed)
        managers = random.choice((1, 2, 3, 3, 3))
        raft = {
            "tick": "500ms",
            "election_tick": 4,
            "log_entries_for_slow_followers": 1,
            "snapshot_interval": random.choice((3, 10, 10_000)),
        }
        cluster = {"managers": managers, "workers": 1, "raft": raft, "node": {"boot": "1s"}}
        cluster["leader"] = "m1"  # The commands choose their managers at random anyway.
        scenario = load_interactive_scenario("simswarm: 1\n", {"cluster": cluster})
        self.runner = InteractiveRunner(scenario, RunOptions(seed=seed))
        self.runner.form()
        self.world = as_simulated(self.runner.world)
        self.nodes = list(self.world.hosts)
        self.keys = UnlockKeys()
        self.world.add_observer(self.keys)
        self.acknowledged: set[str] = set()
        """The names of the configs that must survive."""
        self.forced: str | None = None
        """The only node on which a new cluster is forced."""
        self.crash_probability = random.choice((0, 0.2, 0.6))

    # ── access to the swarm ──────────────────────────────────────────────────────────────────

    @property
    def leader(self) -> str | None:
        """The name of the Raft leader, if there is one."""
        return self.runner.state.truth.leader or None

    def list_configs(self, node: str) -> set[str] | None:
        """Return the names of the configs in a node's store; None unless it runs a manager."""
        manager = get_manager(self.world.host(node))
        if manager is None:
            return None
        return {config.spec.name for config in manager.store.find(Config)}

    def list_members(self, node: str) -> dict[str, int]:
        """Return the Raft ids of a node's group by name; none unless it runs a manager."""
        return {member.name: member.raft_id for member in self.world.host(node).list_raft_members()}

    def lists_removed_member(self, node: str) -> bool:
        """Return True if a node's Raft group still has a member that `node rm` has banned."""
        host = self.world.host(node)
        if (manager := get_manager(host)) is None:
            return False
        banned = {id for cluster in manager.store.find(Cluster) for id, _ in cluster.blacklisted}
        return any(member.node_id in banned for member in host.list_raft_members())

    def act(self, **action: object) -> None:
        """Begin an action of a scenario, which may fail."""
        self.runner.inject(Event.model_validate({"at": "0s", "may_fail": True, **action}))

    def docker(self, node: str, line: str, stdin: str = "") -> str | None:
        """Run a docker command on a node, and return its output; None if it fails."""
        runner = self.runner
        line = f"--host {node} {line}"
        action = parse_docker_action(line, stdin, runner.scenario, NamedFiles(Path()))
        responses: list[Done] = []
        runner.inject(Event.model_construct(id=None, docker=action), on_response=responses.append)
        deadline = runner.end + TIMEOUT
        while not responses and runner.end < deadline:
            self.wait(0.01)
        return responses[0].output if responses and not responses[0].error else None

    def wait(self, seconds: float) -> None:
        """Advance the simulated time, and check the invariants."""
        self.runner.advance(self.runner.end + round(seconds * SECOND))
        for invariant in self.runner.simulation.invariants:
            assert not invariant.violations, f"{invariant.name}: {invariant.violations[0]}"

    # ── operations ───────────────────────────────────────────────────────────────────────────

    def read_state(self, node: str) -> str | None:
        """Return a node's state in `docker info`; None if the node is down."""
        return self.docker(node, "info --format {{.Swarm.LocalNodeState}}")

    def write(self, node: str) -> bool:
        """Create a config, and return True if that was acknowledged."""
        name = f"c{self.runner.end}"
        if self.docker(node, f"config create {name} -", "x") is None:
            return False
        self.acknowledged.add(name)
        return True

    def unlock(self, node: str) -> None:
        """Unlock a node if it is locked, and require that it can start."""
        if self.read_state(node) == "inactive":  # As in Docker, after a force with autolock.
            self.act(crash={"target": node, "lose": "nothing"})
        for key in reversed(list(self.keys.seen)):
            if self.read_state(node) == "locked":
                self.docker(node, "swarm unlock", key)
        state = self.read_state(node)
        assert state != "locked", f"no key of the swarm unlocks {node}"
        assert state != "error", f"{node} can't start"

    def restart(self, target: str) -> None:
        """Start the target's machines, and unlock all nodes."""
        self.act(restart=target)
        self.wait(1.1)
        for node in self.nodes:
            self.unlock(node)

    def force(self, node: str) -> None:
        """Stop all other machines, and force a new cluster."""
        applied = self.list_configs(node)
        if applied is None or self.forced not in (None, node):
            return
        for other in self.nodes:
            if other != node:
                self.act(crash={"target": other, "lose": "nothing"})
        self.forced = node
        self.acknowledged &= applied
        self.act(docker=f"--host {node} swarm init --force-new-cluster")

    def rejoin(self, node: str, manager: str) -> None:
        """Join a node as a manager, if it is outside the Raft group after a forced new cluster."""
        members = self.list_members(manager)
        if self.forced and members and node not in members:
            self.docker(node, "swarm leave --force")
            self.docker(manager, f"node rm --force {node}")
            self.act(join={"node": node, "role": "manager"})

    def run_step(self, kind: str) -> None:
        """Run one operation or fault, perhaps with a crash in the middle of it."""
        random = self.random
        node = random.choice(self.nodes)
        manager = self.leader or node
        if random.random() < self.crash_probability:
            self.act(crash={"target": node, "at_effect": random.randint(1, 25)})
        match kind:
            case "write":
                self.write(manager)
            case "setting":
                self.act(docker=f"--host {manager} swarm {random.choice(SETTINGS)}")
            case "role":
                command = random.choice(("promote", "demote"))
                self.act(docker=f"--host {manager} node {command} {node}")
            case "crash":
                self.act(crash={"target": random.choice((node, "all")), **random.choice(CRASHES)})
            case "disk":
                self.act(disk={"target": node, **random.choice(DISK_FAULTS)}, **{"for": "3s"})
            case "cut":
                self.act(partition=[[node]], **{"for": random.choice(("1s", "6s"))})
            case "force":
                self.force(node)
            case "rejoin":
                self.rejoin(node, manager)
            case "restart":
                self.restart(random.choice((node, "all")))
        self.wait(10 ** random.uniform(-3, 0.7))

    # ── the whole run ────────────────────────────────────────────────────────────────────────

    def run(self) -> None:
        """Run the commands and faults, and check the recovery."""
        random = self.random
        kinds = [kind for kind in KINDS if random.random() < 0.7] + ["restart", "setting"]
        if "force" not in kinds:
            self.docker("m1", "swarm update --autolock")
        for kind in random.choices(kinds, k=random.randint(6, 16)):
            self.run_step(kind)
        self.wait(6)  # All faults with a duration end.
        for node in self.nodes:
            self.world.cancel_pending_crash(node)
        self.check_recovery(self.recover())

    def recover(self) -> str | None:
        """Start all machines, and return a leader that commits a write in time, if any."""
        deadline = self.runner.end + TIMEOUT
        while self.runner.end < deadline:
            self.restart("all")
            if (leader := self.leader) and self.write(leader):
                return leader
            self.wait(3)
        return None

    def check_recovery(self, leader: str | None) -> None:
        """Require a leader with all acknowledged writes, except where Docker also has none."""
        if leader is None:
            sizes = [len(members) for members in map(self.list_members, self.nodes) if members]
            if sizes == [2, 2] and any(map(self.lists_removed_member, self.nodes)):
                # Exempt: `node rm` has overtaken the second manager's join. Swarm checks for a
                # Raft member only before it proposes the removal.
                # Source: swarmkit manager/controlapi/node.go (RemoveNode).
                return
            # Exempt: a group of two loses its quorum if a crash interrupts a change of role.
            assert sizes == [2], "no write succeeds"
            return
        members = self.list_members(leader)
        if self.forced and self.list_members(self.forced) not in ({}, members):
            return  # Exempt: the abandoned managers have elected their own leader.
        lost = self.acknowledged - (self.list_configs(leader) or set())
        assert not lost, f"{leader} has lost acknowledged writes"
        consensus = self.world.host(leader).consensus
        assert consensus is not None
        voters = consensus.membership.voters
        assert tuple(members.values()) == voters, f"{leader} lists managers that have no vote"


def find_failures(seeds: range) -> list[str]:
    """Run a disaster for each seed, and describe those that fail."""
    failures = []
    for seed in seeds:
        try:
            Disaster(seed).run()
        except Exception as error:
            failures.append(f"seed {seed}: {error!r}")
    return failures


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--runs", type=int, default=500, help="number of runs")
    parser.add_argument("--first", type=int, default=0, help="seed of the first run")
    options = parser.parse_args()
    failures = find_failures(range(options.first, options.first + options.runs))
    print(*failures, f"{options.runs} runs, {len(failures)} failures", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
