"""Operations on a real swarm. Each situation has a scenario with the same name in
`scenarios/fidelity`.

If a step depends on an earlier one, it waits for the swarm; the scenario uses `after` or suitable
times.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tools.realswarm.clients import NETWORK, SERVICE, Client
from tools.realswarm.watching import Watcher

CREATE = "service create --detach --no-resolve-image --name"
UPDATE = "service update --detach --no-resolve-image"
CRASH = "SIGKILL engine and all containers"


class RecordedSwarm:
    """A swarm of six nodes with node-1 as leader, and the operations on it."""

    def __init__(self, watcher: Watcher) -> None:
        self.watcher = watcher
        self._hosts = watcher.bed.hosts
        self._clients: dict[str, Client] = {}

    def serve_clients(self) -> None:
        """Create a network with a client on every host, and six tasks that serve them."""
        self.docker(f"network create -d overlay --attachable {NETWORK}")
        self.start_clients(*self._hosts)
        options = f"--replicas 6 --network {NETWORK} --endpoint-mode dnsrr"
        self.docker(f"{CREATE} {SERVICE} {options} lab/web:v1")
        self.until_running(web=6)
        time.sleep(4)

    def start_clients(self, *hosts: str) -> None:
        """Start clients as soon as their hosts can attach them."""

        def start(name: str) -> None:
            host = self._hosts[name]
            run = f"run --detach --name client --network {NETWORK} lab/web:v1 sleep 1000000"
            host.wait()
            while host.docker("rm --force client").returncode or host.docker(run).returncode:
                time.sleep(2)
            self._clients[name] = Client(self.watcher, host)

        with ThreadPoolExecutor(len(hosts)) as pool:
            list(pool.map(start, hosts))

    def stop_clients(self, *hosts: str) -> None:
        """Stop the clients of these hosts, or all."""
        for host in hosts or list(self._clients):
            if host in self._clients:
                self._clients.pop(host).stop()

    def retry(self, line: str, to: str = "node-1") -> None:
        """Repeat a docker command until it succeeds."""
        while self.docker(line, to):
            time.sleep(0.3)

    def docker(self, line: str, to: str = "node-1") -> int:
        """Run a docker command on an engine; return its exit code."""
        t = self.watcher.now()
        done = self._hosts[to].docker(line)
        took = round(self.watcher.now() - t, 3)
        entry = {"host": to, "cmd": f"docker {line}", "rc": done.returncode, "took": took}
        self.watcher.put("cmd", t, **entry)
        return done.returncode

    def crash(self, *hosts: str) -> None:
        """Cut the hosts' power."""
        self.stop_clients(*hosts)
        for host in hosts:
            self._fault(host, CRASH, self._hosts[host].kill)

    def boot(self, host: str) -> None:
        """Start a host again with its disk."""
        self._fault(host, "boot (same data directory)", self._hosts[host].boot)

    def cut_off(self, host: str) -> None:
        """Cut a host's network."""
        self._fault(host, "network cut (packets vanish, link stays up)", self._hosts[host].cut_off)

    def reconnect(self, host: str) -> None:
        """Restore a host's network."""
        self._fault(host, "network healed", self._hosts[host].connect)

    def join(self, host: str) -> None:
        """Join a host as a worker."""
        bed = self.watcher.bed
        joins = partial(bed.join, self._hosts[host], bed.worker_token)
        self._fault(host, "swarm join as worker", joins)

    def _fault(self, host: str, action: str, do: Callable[[], None]) -> None:
        self.watcher.put("fault", self.watcher.now(), host=host, action=action)
        do()

    def until_running(self, **services: int) -> None:
        """Wait until services have these numbers of running tasks."""
        self.watcher.until(lambda: all(self._running(*service) for service in services.items()))

    def _running(self, service: str, count: int) -> bool:
        tasks = [task for task in self.watcher.tasks.values() if task["service"] == service]
        return [(task["state"], task["desired"]) for task in tasks].count(("running",) * 2) == count

    def until_node(self, node: str, status: str) -> None:
        """Wait until the managers report this status of a node."""
        self.watcher.until(lambda: self.watcher.nodes[node]["status"] == status)

    def until_update(self, service: str, state: str) -> None:
        """Wait until an update that has started is in this state."""
        time.sleep(1)
        self.watcher.until(lambda: self.watcher.services[service]["update_state"] == state)


def worker_cut_off(swarm: RecordedSwarm) -> None:
    """A worker is cut off and comes back."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.docker(f"{CREATE} glob --mode global lab/web:v1")
    swarm.until_running(web=6, glob=6)
    time.sleep(2)
    swarm.cut_off("node-5")
    swarm.until_node("node-5", "down")
    time.sleep(9)
    swarm.reconnect("node-5")
    swarm.until_node("node-5", "ready")
    time.sleep(12)


def quorum_lost(swarm: RecordedSwarm) -> None:
    """Two of three managers crash; one after the other comes back."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.until_running(web=6)
    time.sleep(2)
    swarm.crash("node-2", "node-3")
    time.sleep(25)
    swarm.boot("node-2")
    time.sleep(2)
    swarm.retry("service scale --detach web=8")
    time.sleep(50)
    swarm.boot("node-3")
    time.sleep(12)


def leave_and_join(swarm: RecordedSwarm) -> None:
    """A worker leaves, is removed, and joins again."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.docker(f"{CREATE} glob --mode global lab/web:v1")
    swarm.until_running(web=6, glob=6)
    time.sleep(1)
    swarm.docker("swarm leave", to="node-6")
    swarm.until_node("node-6", "down")
    time.sleep(8)
    swarm.docker("node rm node-6")
    time.sleep(2)
    swarm.join("node-6")
    time.sleep(8)
    swarm.docker("service scale --detach web=7")
    time.sleep(5)


def labels_change(swarm: RecordedSwarm) -> None:
    """Some nodes stop meeting a constraint, and others start to."""
    fits = "--constraint node.labels.disk==ssd"
    swarm.docker("node update --label-add disk=ssd node-4")
    swarm.docker("node update --label-add disk=ssd node-5")
    swarm.docker(f"{CREATE} db --replicas 2 {fits} lab/web:v1")
    swarm.docker(f"{CREATE} each --mode global {fits} lab/web:v1")
    swarm.until_running(db=2, each=2)
    time.sleep(1)
    swarm.docker("node update --label-rm disk node-5")
    time.sleep(10)
    swarm.docker("node update --label-add disk=ssd node-6")
    time.sleep(8)
    swarm.docker("node update --label-rm disk node-4")
    time.sleep(1)
    swarm.docker("node update --label-rm disk node-6")
    time.sleep(8)
    swarm.docker(f"{UPDATE} --constraint-rm node.labels.disk==ssd db")
    time.sleep(8)


def roles_change(swarm: RecordedSwarm) -> None:
    """A worker is promoted, a manager is demoted, then the leader."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.docker(f"{CREATE} mgr --mode global --constraint node.role==manager lab/web:v1")
    swarm.until_running(web=6, mgr=3)
    time.sleep(1)
    swarm.docker("node promote node-4")
    time.sleep(8)
    swarm.docker("node demote node-2")
    time.sleep(8)
    swarm.docker("node demote node-1", to="node-3")
    time.sleep(20)


def jobs(swarm: RecordedSwarm) -> None:
    """Jobs complete, fail, and run again."""
    swarm.docker(
        f"{CREATE} job --mode replicated-job --replicas 5 --max-concurrent 2 "
        "--env CODE=0 lab/fail:v1"
    )
    time.sleep(22)
    swarm.docker(f"{CREATE} each --mode global-job --env K=1 --env CODE=0 lab/fail:v1")
    time.sleep(8)
    swarm.docker(
        f"{CREATE} flaky --mode replicated-job --replicas 2 --restart-condition on-failure "
        "--restart-delay 2s --restart-max-attempts 2 --env K=1 lab/fail:v1"
    )
    time.sleep(15)
    swarm.docker(f"{UPDATE} --force job")
    time.sleep(20)


def updates_overtake(swarm: RecordedSwarm) -> None:
    """Updates and rollbacks start while others are in progress."""
    update = "--update-parallelism 2 --update-delay 3s --update-monitor 2s"
    swarm.docker(f"{CREATE} web --replicas 6 {update} lab/web:v1")
    swarm.until_running(web=6)
    time.sleep(1)
    swarm.docker(f"{UPDATE} --image lab/web:v2 web")
    time.sleep(4)
    swarm.docker(f"{UPDATE} --image lab/web:v3 web")
    swarm.until_update("web", "completed")
    time.sleep(2)
    swarm.docker("service rollback --detach web")
    swarm.until_update("web", "rollback_completed")
    time.sleep(2)
    swarm.docker("service rollback --detach web")
    time.sleep(2)
    swarm.docker(f"{UPDATE} --image lab/web:v1 --update-parallelism 0 web")
    time.sleep(12)
    swarm.docker("service scale --detach web=2")
    swarm.docker(
        f"{UPDATE} --image lab/web:v2 --update-max-failure-ratio 0.5 "
        "--update-parallelism 1 --replicas 4 web"
    )
    time.sleep(25)


def leader_cut_off(swarm: RecordedSwarm) -> None:
    """The leader is cut off and comes back to a new leader."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.until_running(web=6)
    time.sleep(2)
    swarm.cut_off("node-1")
    time.sleep(30)
    swarm.retry("service scale --detach web=7", to="node-2")
    time.sleep(35)
    swarm.reconnect("node-1")
    time.sleep(20)


def rolled_back(swarm: RecordedSwarm) -> None:
    """Updates fail: containers exit, or the image doesn't exist."""
    action = "--update-failure-action rollback --update-max-failure-ratio 0.25"
    swarm.docker(
        f"{CREATE} web --replicas 4 --update-parallelism 2 --update-monitor 4s {action} "
        "--rollback-monitor 1s --restart-delay 1s lab/web:v1"
    )
    swarm.until_running(web=4)
    time.sleep(1)
    swarm.docker(f"{UPDATE} --image lab/web:bad web")
    swarm.until_update("web", "rollback_completed")
    time.sleep(3)
    swarm.docker(f"{UPDATE} --image lab/web:none web")
    swarm.until_update("web", "rollback_completed")
    time.sleep(3)
    swarm.docker(f"{UPDATE} --image lab/web:bad --update-failure-action continue web")
    time.sleep(15)
    swarm.docker("service rm web")
    time.sleep(3)


def global_updates(swarm: RecordedSwarm) -> None:
    """A global service is updated while nodes are drained and paused."""
    update = "--update-parallelism 2 --update-delay 1s --update-monitor 1s"
    swarm.docker(f"{CREATE} glob --mode global {update} lab/web:v1")
    swarm.until_running(glob=6)
    swarm.docker(f"{UPDATE} --image lab/web:v2 glob")
    time.sleep(3)
    swarm.docker("node update --availability drain node-4")
    time.sleep(15)
    swarm.docker("node update --availability pause node-5")
    swarm.docker(f"{UPDATE} --image lab/web:v3 glob")
    time.sleep(18)
    swarm.docker("node update --availability active node-4")
    time.sleep(5)
    swarm.docker("node update --availability active node-5")
    time.sleep(8)


def alone(swarm: RecordedSwarm) -> None:
    """Two of three managers are lost; the third becomes a new cluster."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.until_running(web=6)
    time.sleep(1)
    swarm.crash("node-1", "node-3")
    swarm.watcher.is_polling = False  # Docker first completes requests that wait for a leader
    time.sleep(12)
    swarm.docker("swarm init --force-new-cluster --advertise-addr 198.18.0.12", to="node-2")
    swarm.watcher.is_polling = True
    time.sleep(55)


def host_ports(swarm: RecordedSwarm) -> None:
    """A service has more tasks than nodes with a free port, and an update can't start first."""
    port = "--publish mode=host,published=8080,target=80"
    swarm.docker(f"{CREATE} web --replicas 7 {port} --update-monitor 1s lab/web:v1")
    swarm.until_running(web=6)
    time.sleep(3)
    # an update would stop at the pending task sooner or later, as slots have no order
    swarm.docker("service scale --detach web=6")
    time.sleep(3)
    swarm.docker(f"{UPDATE} --image lab/web:v2 web")
    time.sleep(35)
    swarm.docker(f"{UPDATE} --image lab/web:v3 --update-order start-first web")
    time.sleep(10)
    swarm.docker("service rollback --detach web")
    time.sleep(15)


def unhealthy(swarm: RecordedSwarm) -> None:
    """The tasks of an update run but are unhealthy."""
    health = "--health-cmd true --health-interval 1s --health-retries 2"
    update = "--update-monitor 5s --update-failure-action rollback --restart-delay 2s"
    swarm.docker(f"{CREATE} web --replicas 3 {health} {update} lab/web:v1")
    swarm.until_running(web=3)
    time.sleep(2)
    swarm.docker(f"{UPDATE} --image lab/web:v2 --health-cmd false web")
    swarm.until_update("web", "rollback_completed")
    time.sleep(10)


def removed_by_force(swarm: RecordedSwarm) -> None:
    """A running worker is removed by force, and one that is down."""
    swarm.docker(f"{CREATE} web --replicas 6 lab/web:v1")
    swarm.docker(f"{CREATE} glob --mode global lab/web:v1")
    swarm.until_running(web=6, glob=6)
    time.sleep(1)
    swarm.docker("node rm node-6")
    swarm.docker("node rm --force node-6")
    time.sleep(15)
    swarm.crash("node-5")
    time.sleep(3)
    swarm.docker("node rm --force node-5")
    time.sleep(12)


def changed_under_way(swarm: RecordedSwarm) -> None:
    """A service is scaled and removed during its update."""
    swarm.docker(f"{CREATE} web --replicas 4 --update-delay 2s --update-monitor 1s lab/web:v1")
    swarm.until_running(web=4)
    time.sleep(1)
    swarm.docker(f"{UPDATE} --image lab/web:v2 web")
    time.sleep(6)
    swarm.docker("service scale --detach web=7")
    time.sleep(8)
    swarm.docker("service scale --detach web=3")
    time.sleep(19)
    swarm.docker(f"{UPDATE} --image lab/web:v3 web")
    time.sleep(3)
    swarm.docker("service rm web")
    time.sleep(4)


def short_history(swarm: RecordedSwarm) -> None:
    """Ended tasks are deleted beyond the history limit, which changes."""
    swarm.docker("swarm update --task-history-limit 1")
    swarm.docker(f"{CREATE} web --replicas 2 --restart-delay 1s lab/fail:v1")
    time.sleep(18)
    swarm.docker("swarm update --task-history-limit 3")
    time.sleep(14)
    swarm.docker(f"{UPDATE} --image lab/web:v1 web")
    time.sleep(14)
    swarm.docker("service scale --detach web=0")
    time.sleep(4)


def names_worker_faults(swarm: RecordedSwarm) -> None:
    """Clients send requests while a worker is cut off and comes back, and another one dies."""
    swarm.serve_clients()
    swarm.cut_off("node-5")
    time.sleep(25)
    swarm.reconnect("node-5")
    time.sleep(25)
    swarm.crash("node-6")
    time.sleep(25)
    swarm.boot("node-6")
    swarm.start_clients("node-6")
    time.sleep(5)
    swarm.stop_clients()


def names_manager_faults(swarm: RecordedSwarm) -> None:
    """Clients send requests while all managers restart, and then the leader dies."""
    managers = ("node-1", "node-2", "node-3")
    swarm.serve_clients()
    swarm.crash(*managers)
    time.sleep(20)
    for manager in managers:
        swarm.boot(manager)
    swarm.start_clients(*managers)
    time.sleep(25)
    swarm.crash(next(name for name, node in swarm.watcher.nodes.items() if node["leader"]))
    time.sleep(25)
    swarm.stop_clients()


SITUATIONS: dict[str, Callable[[RecordedSwarm], None]] = {
    done.__name__.replace("_", "-"): done
    for done in (
        worker_cut_off,
        quorum_lost,
        leave_and_join,
        labels_change,
        roles_change,
        jobs,
        updates_overtake,
        leader_cut_off,
        rolled_back,
        global_updates,
        alone,
        host_ports,
        unhealthy,
        removed_by_force,
        changed_under_way,
        short_history,
        names_worker_faults,
        names_manager_faults,
    )
}
"""Situations by the name of their scenario."""
