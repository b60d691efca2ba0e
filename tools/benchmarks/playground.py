"""Measure how soon the playground's page shows the result of a click or of a read command.

    python -m tools.benchmarks.playground [--minutes 10] [--rounds 10]

The session has five nodes, two services of which one is in a crash loop, and a crash per minute.
Its clock runs at 1×. Each time is taken in Chromium, from the input event to the first frame with
the result. The exit code is 1 if a median exceeds the aim.
"""

from __future__ import annotations

import argparse
import statistics
import sys
from collections import defaultdict

from playwright.sync_api import Page, sync_playwright

from tests.browsers import NO_GPU, find_chromium
from tests.play.web.served import ServedPage, served_page

AIM_SECONDS = 0.3
SETUP = """\
docker swarm init
for n in 2 3; do ssh node$n docker swarm join --token $(docker swarm join-token -q manager) node1:2377; done
for n in 4 5; do ssh node$n docker swarm join --token $(docker swarm join-token -q worker) node1:2377; done
docker service create --name web --replicas 10 --publish 8080:80 nginx
docker service create --detach --name failing --replicas 2 alpine false"""  # noqa: E501
MINUTE = "sim crash node4; sleep 30; sim restart node4; sleep 30"
READS = {
    "docker node ls": "MANAGER STATUS",
    "docker service ls": "REPLICAS",
    "docker service ps web": "CURRENT STATE",
    "docker ps": "CONTAINER ID",
}
"""The read commands, each with a part of its output."""
CLICKS = {
    "click Crash": ("[aria-label='Crash node5']", "[aria-label='Restart node5']", ""),
    # The card changes only after the machine has booted, which takes simulated seconds.
    "click Restart": ("[aria-label='Restart node5']", "[role=log]", " s: restart node5"),
    "click a line of the story": (".story li:nth-child(9) button", ".looking-back", ""),
    "click Trust": ("#layers [value=trust]", ".holdings", ""),
    "click Raft": ("#layers [value=raft]", ".entry", ""),
    "click a log entry": (".entry:last-child", ".layer-caption", "On node1"),
    "click it again": (".entry[aria-pressed=true]", ".layer-caption", "Select one"),
    "click Back to live": ("#live", "body:not(.looking-back)", ""),
}
"""The element to click, the element that shows the result, and a part of the result's text."""
_START_STOPWATCH = """([type, selector, text]) => {
  window.stopwatch = new Promise((resolve) => addEventListener(type, ({ timeStamp }) => {
    const check = () => document.querySelector(selector)?.textContent.includes(text)
      ? setTimeout(() => resolve((performance.now() - timeStamp) / 1000)) // after the frame
      : requestAnimationFrame(check);
    requestAnimationFrame(check);
  }, { once: true, capture: true }));
}"""


def _prepare_session(server: ServedPage, minutes: int) -> None:
    screen = server.run("\n".join([SETUP, *[MINUTE] * minutes, "sim speed 1"]))
    if "[exit " in screen:
        sys.exit(f"the session could not be prepared:\n{screen}")


def _time_command(tab: Page, command: str, expected: str) -> float:
    prompt = tab.get_by_label("command on node1")
    prompt.press("Control+l")
    tab.wait_for_selector(".console:not([hidden]) .line", state="detached")
    prompt.fill(command)
    tab.evaluate(_START_STOPWATCH, ["keydown", "[role=log]", expected])
    tab.keyboard.press("Enter")
    return float(tab.evaluate("window.stopwatch"))


def _time_click(tab: Page, target: str, result: str, expected: str) -> float:
    tab.evaluate(_START_STOPWATCH, ["click", result, expected])
    tab.click(target)
    return float(tab.evaluate("window.stopwatch"))


def measure(minutes: int, rounds: int) -> dict[str, list[float]]:
    """Return the response times of each action, in seconds."""
    browser = find_chromium() or sys.exit("this needs Chromium or Chrome")
    times: dict[str, list[float]] = defaultdict(list)
    with served_page(5) as server, sync_playwright() as playwright:
        _prepare_session(server, minutes)
        chromium = playwright.chromium.launch(executable_path=browser, args=NO_GPU)
        tab = chromium.new_page(viewport={"width": 1366, "height": 768})
        tab.goto(server.url)
        for _ in range(rounds):
            for command, expected in READS.items():
                times[command].append(_time_command(tab, command, expected))
            for name, click in CLICKS.items():
                times[name].append(_time_click(tab, *click))
    return times


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=int, default=10, help="simulated length of the session")
    parser.add_argument("--rounds", type=int, default=10)
    options = parser.parse_args()
    times = measure(options.minutes, options.rounds)
    for name, values in times.items():
        print(f"{name:28} median {statistics.median(values):.2f} s, at most {max(values):.2f} s")
    return max(map(statistics.median, times.values())) > AIM_SECONDS


if __name__ == "__main__":
    sys.exit(main())
