"""Uses the public names that need no extra. `test_wheel.py` runs it with the installed wheel."""

import sys
from pathlib import Path

import numpy
import simpy
from silent import Silent

import simswarm
from simswarm import gossip, lab, raft, store
from simswarm.check.history import Operation, Register, check

assert Path(simswarm.__file__).is_relative_to(sys.prefix)
for library in (gossip, raft, store):
    assert all(hasattr(library, name) for name in library.__all__)
assert "simswarm.worlds.sim" not in sys.modules

write = Operation(client=1, op="write", key="x", input=1, start=0.0, end=0.2)
stale_read = Operation(client=2, op="read", key="x", output=None, start=0.3, end=0.4)
assert check([write, stale_read], Register(initial=None)).result == "not linearizable"

run = simswarm.run("web.yaml", seed=7, set={"cluster.workers": 0})
assert (run.verdict, run.digest, run.result["seed"]) == ("pass", run.result["digest"], 7)
assert list(run.trace.records("task.state"))
assert run.save("web.swrun").is_file()

swarm = simswarm.Cluster(managers=1, workers=0, seed=1)
swarm.docker("service create --name web nginx")
swarm.advance(until="converged")
assert swarm.services["web"]["running"] == 1
assert isinstance(swarm.env, simpy.Environment)
assert "leader m1" in repr(swarm)
assert "m1" in swarm._repr_html_()
swarm.crash("leader")
assert swarm.leader is None

table = simswarm.sweep("web.yaml", seeds=1, grid={"cluster.workers": [0, 1]}, jobs=1)
assert isinstance(table["cluster.workers"], numpy.ndarray)
assert list(table["cluster.workers"]) == [0, 1]
assert simswarm.audit("web.yaml", jobs=1).entries

report = lab.hunt(
    Silent,
    seeds=1,
    assumes=lab.Assumes(),
    clients=lab.Clients(commands=5),
    cpu=60,
    keep_going=True,
    budget=0,
)
assert (report.held, report.plan.members, len(report.findings)) == (False, 3, 1)
report.save_page("finding.html")
assert Path("finding.html").is_file()
assert "exit code 7" in str(lab.hunt(lab.program("sh", "-c", "exit 7"), seeds=1, budget=0))
