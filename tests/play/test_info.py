"""Tests `docker info` in the playground."""

from __future__ import annotations

import json

from tests.play.scripts import SWARM, run_script


def test_info_describes_the_engine_and_the_settings_of_the_swarm() -> None:
    transcript = run_script(
        SWARM + "docker swarm update --cert-expiry 48h --autolock\ndocker run -d nginx\ndocker info"
    )
    assert {
        *(" Containers: 1", "  Running: 1", " Images: 1", " Name: node1", " Total Memory: 8GiB"),
        *("  Managers: 1", "  Nodes: 3", "  Default Address Pool: 10.0.0.0/8"),
        *("   Election Tick: 10", "   Heartbeat Period: 5 seconds", "   Expiry Duration: 2 days"),
        *("  Autolock Managers: true", "  Root Rotation In Progress: false", "   10.20.0.11:2377"),
    } <= set(transcript.last.output.splitlines())
    assert "info" not in transcript.recording
    transcript.assert_replays()


def test_only_a_manager_shows_the_settings_of_the_swarm() -> None:
    transcript = run_script(f"docker info | grep -i swarm\n{SWARM}ssh node2 docker system info")
    assert transcript.commands[0].output == " Swarm: inactive\n"
    assert "  Is Manager: false\n  Node Address: 10.20.0.12\n" in transcript.last.output
    assert "ClusterID" not in transcript.last.output


def test_a_template_can_use_any_field() -> None:
    transcript = run_script(
        SWARM + "docker info -f '{{json .Swarm}}'\n"
        "ssh node2\ndocker info --format '{{.Name}} {{.Swarm.Nodes}}'\nexit\n"
        "docker info -f '{{.Swarm.Cluster.ID}} {{.Swarm.Cluster.Spec.CAConfig.NodeCertExpiry}}'"
    )
    swarm = json.loads(transcript.output("docker info -f '{{json"))
    assert transcript.last.output == f"{swarm['Cluster']['ID']} 2160h0m0s\n"
    assert transcript.output("docker info --format") == "node2 0\n"


def test_without_a_leader_info_succeeds_and_shows_the_error() -> None:
    transcript = run_script(
        SWARM + "docker node promote node2\nsim wait\nsim crash node2\nsleep 60\ndocker info"
    )
    assert transcript.last.status == 0
    assert "  Error: rpc error" in transcript.last.output
    assert "ClusterID" not in transcript.last.output
    transcript.assert_replays()


def test_info_waits_for_the_election_after_a_restart() -> None:
    transcript = run_script("docker swarm init\nsystemctl restart docker\ndocker info")
    assert "  Managers: 1\n" in transcript.last.output
    transcript.assert_replays()
