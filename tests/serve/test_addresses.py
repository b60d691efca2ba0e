"""The Engine API and injected docker commands use the same addresses, also in a replay."""

import pytest

import simswarm
from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


def test_an_address_that_a_client_advertises_is_recorded():
    with served_in_thread(formed=False, names=["boss", "worker-2"], speed=0) as server:
        addresses = {"ListenAddr": "0.0.0.0", "AdvertiseAddr": "192.168.99.100"}
        server.post("/swarm/init", addresses)
        token = "$(docker swarm join-token -q worker)"
        server.inject(docker=f"--host worker-2 swarm join --token {token} 192.168.99.100:2377")
        peers = server.get("/info", "worker-2")["Swarm"]["RemoteManagers"]
        assert [peer["Addr"] for peer in peers] == ["192.168.99.100:2377"]
        refused = server.send("POST", "/simswarm/inject", {"request": {"node": "boss"}})
        assert "cluster.requests=on" in refused.body["message"]
        recording, status = server.get("/simswarm/save"), server.get("/simswarm/status")
    text = recording.decode()
    assert simswarm.run(text).digest == status["digest"]
