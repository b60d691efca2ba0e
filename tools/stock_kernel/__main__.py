"""Show that hosts work on a stock Debian kernel with cgroup v2, AppArmor and IPVS.

It boots such a machine in QEMU, and runs `scenario.yaml` there with both kinds of swarm. It needs
`qemu-system-x86_64`, and a local engine that has `debian:trixie` and `debian:bookworm` or can pull
them. The exit code is 0 if everything has worked.

The machine is too slow to send every request in time, so `availability` is often undecided. Here a
route counts as working if no request has failed, and enough of them were sent.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from simswarm.live.hosts.choice import find_machines
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from simswarm.swarm.base.json_types import JsonObject
from tools.origin import REPORTS, written_by
from tools.stock_kernel.virtual_machine import HERE, booted, build_disk, docker

SWARMS = {"simswarm": "simswarm's nodes", "docker": "Docker's swarm"}
WINDOW_REQUESTS = 15
ENOUGH_REQUESTS = 5
_UNMEASURED = re.compile(r"(\d+) requests? of '\w+' went unmeasured: ")
"""The message of an `availability` in which no measured request has failed."""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--out", type=Path, default=REPORTS, help="the output directory")
    out = parser.parse_args().out
    origin = written_by("python -m tools.stock_kernel")
    with Machine(find_machines(())[0]) as local:
        image = ensure_host_image(local, "bookworm", _say)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        _say("building the disk")
        build_disk(folder, image)
        _say("booting")
        with booted(folder) as url:
            info = json.loads(docker("--host", url, "info", "--format", "{{json .}}"))
            missing = _live("check", url, folder)["backend"]["lacks"]
            results = [_live("run", url, folder, "--swarm", swarm) for swarm in SWARMS]
            left = docker("--host", url, "ps", "-aq") + docker("--host", url, "volume", "ls", "-q")
    out.mkdir(parents=True, exist_ok=True)
    page = _page(info, [feature["text"] for feature in missing], results, len(left.split()), origin)
    (out / "stock-kernel.md").write_text(page)
    print(page)
    return 0 if not missing and not left and all(map(has_worked, results)) else 1


def has_worked(result: JsonObject) -> bool:
    """True if a run was observed to its end, broke no invariant, and everything in it worked."""
    is_sound = result["verdict"] != "fail" and not result["live"].get("undecided")
    return is_sound and all(
        _outcome(expectation).startswith("works") for expectation in result["expectations"]
    )


def _outcome(expectation: JsonObject) -> str:
    """Describe an expectation's outcome, ignoring timing. Success begins with `works`."""
    verdict, message = expectation["verdict"], expectation["message"]
    if verdict == "pass":
        return "works"
    unmeasured = _UNMEASURED.match(message) if verdict == "undecided" else None
    if unmeasured and (sent := WINDOW_REQUESTS - int(unmeasured[1])) >= ENOUGH_REQUESTS:
        return f"works: {sent} of {WINDOW_REQUESTS} requests were sent in time, and none failed"
    return f"{verdict}: {message}"


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def _live(verb: str, url: str, folder: Path, *options: str) -> JsonObject:
    """Run a command of `simswarm live` on the virtual machine, and return its JSON."""
    command = [sys.executable, "-m", "simswarm", "live", verb, str(HERE / "scenario.yaml")]
    command += ["--on", "default", "--format", "json", *options]
    environment = os.environ | {"DOCKER_HOST": url}
    done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE)
    answer: JsonObject = json.loads(done.stdout or "{}")
    if not answer or "error" in answer:
        raise SystemExit(f"simswarm live {verb} {' '.join(options)} ended with {done.returncode}")
    return answer


def _page(
    info: JsonObject, missing: list[str], results: list[JsonObject], left: int, origin: str
) -> str:
    security = [option.split(",")[0].removeprefix("name=") for option in info["SecurityOptions"]]
    verdicts = [
        {expectation["name"]: _outcome(expectation) for expectation in run["expectations"]}
        for run in results
    ]
    rows = [(name, *(verdict.get(name, "") for verdict in verdicts)) for name in verdicts[0]]
    rows.append(("**the run**", *("works" if has_worked(run) else "FAILS" for run in results)))
    lines = [
        "# Hosts on a stock kernel",
        "",
        "`tools/stock_kernel/scenario.yaml` ran on two hosts in an emulated "
        "machine, once with each kind of swarm.",
        "Emulation is slow, so this shows that things work, not how long they take.",
        "",
        f"| expectation | {' | '.join(SWARMS.values())} |",
        "| --- | --- | --- |",
        *(f"| {' | '.join(row)} |" for row in rows),
        "",
        f"- The machine: {info['OperatingSystem']}, kernel {info['KernelVersion']}, "
        f"cgroup v{info['CgroupVersion']} ({info['CgroupDriver']}).",
        f"- Its engine: {info['ServerVersion']} with {', '.join(security)}. "
        f"The hosts' engines: {results[0]['live']['engine_version']}.",
        f"- Missing according to `live check` (including IPVS): {'; '.join(missing) or 'nothing'}.",
        f"- Containers and volumes left on it: {left}.",
        "",
        f"{origin}.",
    ]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.exit(main())
