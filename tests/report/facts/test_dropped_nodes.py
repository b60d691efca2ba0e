"""The explanation of requests for which a load balancer has no node left."""

from __future__ import annotations

import pytest

from simswarm.cli.app import run

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1", ports: ["80:8080"]}}}
traffic: [{name: users, to: web, rate: 1/s, port: 8080}]
until: 15s
"""
REASON = (
    "the assumed load balancer has dropped all nodes, because its checks of port 8080 fail: "
    "'web' doesn't publish port 8080"
)


@pytest.mark.slow
def test_an_unpublished_port_is_not_blamed_on_the_nodes(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "port.yaml").write_text(SCENARIO)
    for command in ("run port.yaml", "explain last request 12", "replay last --to 14s"):
        run(command.split())
        output = " ".join(capsys.readouterr().out.split())
        assert REASON in output
        assert "no node is up" not in output
