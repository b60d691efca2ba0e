"""The import contracts of `make lint` report a planted violation with its file and line."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import grimp
import pytest

from simswarm.cli.app import COMMANDS
from simswarm.live.hosts.image import PACKAGE, SOURCES
from tests.paths import ROOT


def lint(folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [str(Path(sys.executable).parent / "lint-imports"), "--no-cache"],
        cwd=folder, capture_output=True, text=True, check=False,
    )  # fmt: skip


def test_the_independence_contract_lists_every_command():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["importlinter"]
    contracts = {contract["name"]: contract for contract in settings["contracts"]}
    commands = {f"simswarm.cli.{target.partition(':')[0]}" for target in COMMANDS.values()}
    assert set(contracts["no command imports another command"]["modules"]) == commands


IO_MODULES = [
    "ctypes", "fcntl", "glob", "http", "io", "locale", "mmap", "pathlib", "platform", "shutil",
    "signal", "sys",
]  # fmt: skip
FORBIDDEN_IMPORTS = [
    ("swarm.raft.log", "random"),
    ("swarm.manager.replica", "time"),
    ("swarm.manager.manager", "simswarm.swarm.agent.agent"),
    ("swarm.wire.codec", "simswarm.swarm.manager.replica"),
    ("worlds.sim.network.network", "simpy"),
    ("worlds.live.driver", "cryptography"),
    ("swarm.pki.encryption", "secrets"),
    ("runner.runner", "simswarm.hunt"),
    ("cli.demo", "simswarm.cli.run"),
    ("hunt.search", "tests"),
    ("runner.fork", "simswarm.audits"),
    ("live.runner", "simswarm.audits"),
    *(("swarm.manager.routing", module) for module in IO_MODULES),
]
"""Pairs of a module of simswarm and a module that it must not import."""


@pytest.mark.slow
def test_planted_breaches_are_reported_with_module_and_line(tmp_path):
    package = tmp_path / "simswarm"
    shutil.copytree(ROOT / "simswarm", package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    (package / "newcomer").mkdir()
    (package / "newcomer/__init__.py").touch()
    expected = ["simswarm.newcomer"]
    for importer, imported in FORBIDDEN_IMPORTS:
        path = package / f"{importer.replace('.', '/')}.py"
        text = f"{path.read_text()}import {imported}\n"
        path.write_text(text)
        expected.append(f"simswarm.{importer} -> {imported} (l.{len(text.splitlines())})")

    result = lint(tmp_path)

    assert result.returncode == 1
    report = " ".join(result.stdout.split())  # Long lines are wrapped.
    assert [breach for breach in expected if breach not in report] == []


def test_the_sources_in_a_hosts_image_import_only_each_other():
    graph = grimp.build_graph("simswarm", exclude_type_checking_imports=True, cache_dir=None)
    files = (path for pattern in SOURCES for path in PACKAGE.glob(pattern) if path.suffix == ".py")
    names = (".".join(path.relative_to(ROOT).with_suffix("").parts) for path in files)
    copied = {name.removesuffix(".__init__") for name in names}
    assert graph.find_upstream_modules("simswarm.worlds.live", as_package=True) - copied == set()
