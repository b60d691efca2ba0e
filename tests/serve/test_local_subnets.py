"""Node-local networks of API clients take their subnets in the simulation."""

import pytest

from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


def test_a_bridge_on_the_subnet_of_an_overlay_rejects_its_tasks_until_it_is_removed():
    bridge = {"Name": "local", "IPAM": {"Config": [{"Subnet": "10.77.0.0/24"}]}}
    with served_in_thread(managers=1, workers=0, speed=0) as server:
        server.post("/networks/create", bridge)
        server.inject(docker="network create -d overlay --subnet 10.77.0.0/24 back")
        server.advance("1s")
        server.inject(docker="service create -d --name web --network back nginx")
        server.advance("10s")
        assert any("Pool overlaps" in t["Status"].get("Err", "") for t in server.get("/tasks"))
        server.ok("DELETE", "/networks/local")
        server.advance("20s")
        assert "running" in [task["Status"]["State"] for task in server.get("/tasks")]
        assert server.send("POST", "/networks/create", bridge).status == 403
