"""Name resolution inside the playground's containers."""

import pytest

from tests.play.scripts import SWARM, run_script

pytestmark = pytest.mark.slow

SETUP = f"""{SWARM}docker network create -d overlay back
docker network create -d overlay front
docker service create -d --name web --network back --constraint node.hostname==node1 nginx
docker service create -d --name db --network back --constraint node.hostname==node2 \
--hostname store redis
sleep 15
WEB=$(docker ps -q)
DB=$(ssh node2 docker ps -q)
IP=$(ssh node2 docker exec $DB hostname -i)
"""


def look_up(*names: str) -> list[str]:
    lines = "".join(f"docker exec $WEB nslookup {name}\n" for name in names)
    return [command.output for command in run_script(SETUP + lines).commands[-len(names) :]]


def test_a_task_on_another_node_resolves_by_each_of_its_names_and_by_its_address():
    *outputs, reverse = look_up("db", "db.back", "tasks.db", "tasks.db.back", "$DB", "store", "$IP")
    virtual, qualified, task, *others = (output.split("Address: ")[1] for output in outputs)
    assert virtual == qualified != task
    assert others == [task] * 3
    assert "in-addr.arpa\tname = db.1." in reverse
    assert reverse.endswith(".back.\n")


def test_only_names_inside_the_swarm_are_reported_as_nonexistent():
    outputs = look_up("typo", "db.front", "tasks.typo", "example.com", "node2", "192.0.2.1")
    assert ["NXDOMAIN" in output for output in outputs] == [True] * 3 + [False] * 3
    assert all("not simulated" in output for output in outputs[3:])
