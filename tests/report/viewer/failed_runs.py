"""Failed runs of several kinds and sizes, and a check that their page shows the failure."""

from __future__ import annotations

import simswarm

CRASH = {"id": "outage", "at": "30s", "crash": "running(db)"}
IS_IN_VIEW = """(selector) => [...document.querySelectorAll(selector)].some((element) => {
  const { left, top, width, height } = element.getBoundingClientRect();
  const isShownAt = (y) => element.closest("svg, li, .lane, footer")
    .contains(document.elementFromPoint(left + width / 2, y));
  return height > 0 && isShownAt(top + 2) && isShownAt(top + height - 2);
})"""
"""A script that says whether a matching element is neither clipped nor covered."""
FAILURE_PARTS = (".broken .mark", ".causes li:first-child", ".lane.requests svg", ".slider input")


def run_shop(*events, workers=3, siblings=2, timeout="5s", **limit):
    """Run a site whose database is two calls deep, behind the last of the API's callees."""
    names = [f"part{number}" for number in range(siblings)]
    services = {name: {"image": f"{name}:1"} for name in ("web", "api", *names, "db")}
    for name, service in services.items():
        role = "worker" if name == "db" else "manager"
        service["deploy"] = {"placement": {"constraints": [f"node.role=={role}"]}}
    services["web"]["ports"] = ["80:80"]
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 3, "workers": workers},
        "stack": {"services": services},
        "applications": {"web": {"calls": ["api"]}, "api": {"calls": [*names, "db"]}},
        "traffic": [
            {"name": name, "to": "web", "rate": "2/s", "timeout": timeout}
            for name in ("customers", "staff")
        ],
        "events": list(events),
        "expect": [{"availability": {"service": "web", **limit}}],
    }
    return simswarm.run(scenario, 1)
