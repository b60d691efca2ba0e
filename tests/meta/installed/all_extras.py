"""Uses the extras that `with_extras.py` doesn't. Only `make release` runs these tests."""

import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import jupytext
import nbclient
import pandas
from distributed import LocalCluster

SCRIPT = Path(sys.executable).with_name("simswarm")


def run(line: str, typed: str = "") -> str:
    return subprocess.check_output([SCRIPT, *line.split()], input=typed, text=True)


def test_the_playground_runs_in_a_terminal():
    assert "is now a manager" in run("play --terminal", typed="docker swarm init\n")


def test_the_playground_serves_its_page(monkeypatch):
    for variable in ("DISPLAY", "WAYLAND_DISPLAY"):  # With a display, `play` opens a browser.
        monkeypatch.delenv(variable, raising=False)
    with subprocess.Popen([SCRIPT, "play"], stdout=subprocess.PIPE, text=True) as server:
        try:
            connection = HTTPConnection(urlsplit(server.stdout.readline()).netloc, timeout=60)
            connection.request("GET", "/")
            assert connection.getresponse().status == 200
        finally:
            server.kill()


def test_a_sweep_runs_on_dask():
    with LocalCluster(
        n_workers=1, threads_per_worker=1, host="127.0.0.1", dashboard_address="127.0.0.1:0"
    ) as cluster:
        executor = f"--executor dask --scheduler {cluster.scheduler_address}"
        run(f"sweep web.yaml --seeds 1..2 --out swept {executor}")
    assert list(pandas.read_csv("swept/runs.csv")["seed"]) == [1, 2]


def test_a_notebook_displays_a_swarm():
    cell = "# %%\nimport simswarm\nsimswarm.Cluster(managers=1, workers=0, seed=1)\n"
    notebook = jupytext.reads(cell, fmt="py:percent")
    nbclient.execute(notebook)
    assert "m1" in notebook.cells[0].outputs[0].data["text/html"]
