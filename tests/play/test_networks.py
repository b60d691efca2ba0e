"""Tests the `docker network` commands that involve built-in networks or local containers."""

from __future__ import annotations

import json

from tests.play.scripts import SWARM, run_script

NAMES = "docker network ls --format '{{.Name}}'"
OVERLAY = SWARM + "docker network create -d overlay --attachable net\n"


def test_a_node_has_built_in_networks_and_gains_two_in_a_swarm() -> None:
    transcript = run_script(
        f"{NAMES}\n{SWARM}sim wait\ndocker network inspect bridge\n"
        f"docker network list --filter driver=overlay --format '{{{{.Name}}}}'\n{NAMES}"
    )
    assert transcript.commands[0].output.split() == ["bridge", "host", "none"]
    assert transcript.last.output == "bridge\ndocker_gwbridge\nhost\ningress\nnone\n"
    assert transcript.output("docker network list") == "ingress\n"
    assert "172.17.0.0/16" in transcript.output("docker network inspect")


def test_an_overlay_shows_the_local_containers_and_the_peers() -> None:
    script = (
        OVERLAY + "docker service create --name web --network net --mode global nginx\n"
        "docker network inspect --verbose net"
    )
    transcript = run_script(script)
    (network,) = json.loads(transcript.last.output)
    names = [member["Name"].partition(".")[0] for member in network["Containers"].values()]
    assert names == ["web", "net-endpoint"]
    assert len(network["Peers"]) == len(network["Services"]["web"]["Tasks"]) == 3
    assert run_script(script).text == transcript.text
    transcript.assert_replays()


def test_a_connected_container_prevents_the_removal_of_a_network() -> None:
    transcript = run_script(
        OVERLAY + "docker run -d --name own nginx\ndocker network connect net own\n"
        "docker network remove net\ndocker network disconnect net own\n"
        f"docker network rm net\n{NAMES}"
    )
    assert "has active endpoints" in transcript.output("docker network remove")
    assert transcript.output("docker network rm") == "net\n"
    assert "net" not in transcript.last.output.split()
    transcript.assert_replays()


def test_prune_needs_no_confirmation() -> None:
    transcript = run_script(
        OVERLAY + "docker network create --label keep mine\n"
        "docker network prune --filter 'label!=keep'"
    )
    assert transcript.last.output.split() == ["Deleted", "Networks:", "net"]
    transcript.assert_replays()
