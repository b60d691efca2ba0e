"""Checks of an installed package, shared by `test_wheel.py` and `make release`.

Each check takes a virtual environment and an empty directory to work in.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

TIMEOUT_SECONDS = 600
USER_PROGRAMS = Path(__file__).with_name("installed")
FILES = {
    "stack.yml": "services: {web: {image: 'nginx:1'}}",
    "web.yaml": """\
simswarm: 1
cluster: {managers: 1, workers: 1}
stack: stack.yml
expect: [converged: {within: 30s}]
""",
    "silent.py": """\
class Silent:
    def __init__(self, setup): ...
    def step(self, given, now): return []
""",
    "threads.py": "from simswarm import lab\nclass Member(lab.Process): ...\n",
}
EXIT_CODES = {
    "doctor": 0,
    "check --schema": 0,
    "demo": 0,
    "init stack.yml": 0,
    "check web.yaml": 0,
    "audit web.yaml -j 1": 1,
    "run web.yaml --set expect.0.converged.within=1s": 1,
    "shrink last": 0,
    "run web.yaml": 0,
    "replay last --verify": 0,
    "view last --out run.html": 0,
    "trace last": 0,
    "explain last task web.1": 0,
    "diff last last": 0,
    "validate web.yaml --bundle last --calibrate measured.yaml": 2,
    "sweep web.yaml --seeds 1..2 -j 2": 0,
    "plot last": 0,
    "hunt --seeds 1 -j 1": 0,
    "lab hunt silent.py:Silent --seeds 1 --members 1 --commands 5": 1,
    "lab grade silent.py:Silent --seeds 1 --members 1 --trust --results grade.json": 1,
    "validate web.yaml --columns simulated --seeds 1..2 -j 1": 3,
    "live check web.yaml --engine none": 0,
    "live watch": 6,
    "live down": 6,
}
"""Command lines that need no extra, in an order in which `last` means the intended run."""
MISSING_EXTRAS = {
    "validate web.yaml": "live",
    "live check web.yaml": "live",
    "live run web.yaml": "live",
    "live up": "live",
    "live env": "serve",
    "serve": "serve",
    "play": "play",
    "init --from-swarm": "live",
    "audit --from-swarm": "live",
    "sweep web.yaml --executor dask --scheduler tcp://127.0.0.1:1": "cluster",
    "lab hunt threads.py:Member": "lab",
}


def check_commands(environment: Path, project: Path) -> None:
    """Check that every command works or names its extra, in an environment without extras."""
    write_files(project)
    run([environment / "bin/simswarm", "doctor"], project)
    driver = [environment / "bin/python", USER_PROGRAMS / "command_lines.py"]
    # Without a fixed hash seed, `lab hunt` restarts the whole driver.
    printed = run([*driver, *EXIT_CODES, *MISSING_EXTRAS], project, PYTHONHASHSEED="0")
    results = json.loads(printed)
    for line, (_, output) in results.items():
        for unwanted in ("Traceback", "No module named", "simswarm["):
            assert unwanted not in output, f"{line}\n{output}"
    for line, expected in EXIT_CODES.items():
        code, output = results[line]
        assert code == expected, f"{line}: expected exit code {expected}, found {code}\n{output}"
    for line, extra in MISSING_EXTRAS.items():
        code, output = results[line]
        assert code in (2, 6), output
        assert output.count(f"needs the extra [{extra}]") == 1, output
        assert str(environment / "bin/python") in output, output


def check_public_names(environment: Path, project: Path) -> None:
    """Check the public names that need no extra."""
    write_files(project)
    script = shutil.copy(USER_PROGRAMS / "plain.py", project)
    run([environment / "bin/python", script], project)


def check_with_pytest(environment: Path, project: Path, *names: str, **variables: str) -> None:
    """Run test files of `installed/` with the environment's pytest."""
    write_files(project)
    tests = [shutil.copy(USER_PROGRAMS / name, project) for name in names]
    command = [environment / "bin/python", "-m", "pytest", *tests]
    run(command, project, **variables)


def write_files(project: Path) -> None:
    for name, content in FILES.items():
        (project / name).write_text(content)


def run(command: list[str | Path], directory: Path, **variables: str) -> str:
    """Run a command that must succeed, with additional environment variables; return its stdout."""
    inherited = dict(os.environ)
    inherited.pop("PYTHONPATH", None)
    # Without cached bytecode, every process would compile the package again.
    inherited.pop("PYTHONDONTWRITEBYTECODE", None)
    process = subprocess.run(
        command,
        cwd=directory,
        env=inherited | variables,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
    )
    assert process.returncode == 0, f"{command[0]} failed:\n{process.stdout}{process.stderr}"
    return process.stdout
