"""The scenario of `init` judges every site in every turn, and finds every single replica."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
import yaml

import simswarm
from simswarm.cli.app import run as run_command


def generate_stack(random: Random) -> tuple[dict, set[str]]:
    """Return a stack, and its sites that need a single replica which could have a second one.

    The pinned databases share their nodes with the other services, so they may hide their loss.
    """
    services, exposed = {}, set()
    for number in range(random.randint(1, 3)):
        site, api, db = (f"{name}{number}" for name in ("site", "api", "db"))
        replicas = {name: random.choice([1, 2]) for name in (site, api)}
        workers = {"constraints": ["node.role == worker"]}
        services[site] = {
            "image": "site:1",
            "ports": [f"{8000 + number}:80"],
            "environment": {"API_URL": f"http://{api}"},
            "deploy": {"replicas": replicas[site], "placement": workers},
        }
        services[api] = {
            "image": "api:1",
            "environment": {"DB_HOST": db},
            "deploy": {"replicas": replicas[api], "placement": workers},
        }
        services[db] = {
            "image": "postgres:16",
            "volumes": [f"/srv/{db}:/var/lib/postgresql/data"],
            "deploy": {"placement": {"constraints": [f"node.hostname == w{random.randint(1, 3)}"]}},
        }
        if 1 in replicas.values():
            exposed.add(site)
    return {"version": "3.9", "services": services}, exposed


@pytest.mark.slow
@pytest.mark.parametrize(
    "number", [0, *(pytest.param(n, marks=pytest.mark.soak) for n in range(1, 60))]
)
def test_every_site_is_judged_in_every_turn_and_no_loss_stays_hidden(number, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    random = Random(number)
    stack, exposed = generate_stack(random)
    Path("stack.yml").write_text(yaml.safe_dump(stack))
    assert run_command(["init", "stack.yml"]) == 0
    scenario = Path("scenario.yaml")
    target = random.choice(["each(needed)", "each(workers)"])
    scenario.write_text(scenario.read_text().replace("crash: each(needed)", f"crash: {target}"))
    run = simswarm.run(scenario, seed=random.randint(1, 1000))

    crashes = [record.node for record in run._records if record.kind == "process.crash"]
    turns = run.result["turns"]
    assert [node for turn in turns for node in turn["nodes"]] == crashes
    for site in (name for name in stack["services"] if name.startswith("site")):
        verdicts = {turn["flows"][site]["verdict"] for turn in turns}
        assert verdicts <= {"pass", "fail"}
        assert "fail" in verdicts or site not in exposed
    assert run.unmet_premises == []
