"""The real Traefik's health checks and retries hide the failures that they hide in the model.

Traefik and its backends run in a network namespace of their own, in which this file is a script.
"""

import json
import shutil
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from urllib.error import HTTPError, URLError
from urllib.request import ProxyHandler, build_opener

import pytest

import simswarm

CHECK = {"path": "/up", "interval": "1s", "timeout": "500ms"}
CASES = {
    "nothing": ({}, 0, "refuses", True),
    "check": (CHECK, 0, "refuses", False),
    "check of all": (CHECK, 0, "both refuse", True),
    "one attempt": ({}, 1, "refuses", True),
    "two attempts": ({}, 2, "refuses", False),
    "two attempts after an error": ({}, 2, "fails", True),
}
"""The health check, the attempts, the fault of one of two backends, and True if requests fail."""
PORTS = {"refuses": (9000, 9002), "both refuse": (9002, 9003), "fails": (9000, 9001)}


class Backend(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.server.server_port == 9000 else 500)
        self.end_headers()


def request(number):
    try:
        return build_opener(ProxyHandler({})).open(f"http://127.0.0.1:8000/{number}").status
    except HTTPError as error:
        return error.code
    except URLError:
        return 404


def measure(file):
    """Print for each case whether Traefik fails any request, once its probes have run."""
    http = {"routers": {}, "services": {}, "middlewares": {}}
    for number, (check, attempts, fault, _) in enumerate(CASES.values()):
        name = f"case{number}"
        servers = [{"url": f"http://127.0.0.1:{port}"} for port in PORTS[fault]]
        balancer = {"servers": servers} | ({"healthCheck": check} if check else {})
        http["services"][name] = {"loadBalancer": balancer}
        http["routers"][name] = {"rule": f"Path(`/{number}`)", "service": name}
        if attempts:
            http["middlewares"][name] = {"retry": {"attempts": attempts}}
            http["routers"][name]["middlewares"] = [name]
    file.write_text(json.dumps({"http": http}))
    for port in (9000, 9001):
        server = ThreadingHTTPServer(("127.0.0.1", port), Backend)
        Thread(target=server.serve_forever, daemon=True).start()
    flags = ["--entrypoints.web.address=127.0.0.1:8000", f"--providers.file.filename={file}"]
    with subprocess.Popen(["traefik", *flags], stdout=subprocess.DEVNULL) as traefik:
        deadline = time.monotonic() + 60
        while (request(2), request(2)) != (503, 503) and time.monotonic() < deadline:
            time.sleep(0.2)
        time.sleep(2)
        statuses = [{request(number) for _ in range(6)} for number in range(len(CASES))]
        traefik.kill()
    print(json.dumps([found != {200} for found in statuses]))


def simulate(check, attempts, fault):
    """Return True if a request fails in the model, after the probes have run."""
    from tests.integration.traffic import traefik

    labels = [f"traefik.http.services.app.loadbalancer.healthcheck.{k}={check[k]}" for k in check]
    if attempts:
        labels.append(f"traefik.http.middlewares.again.retry.attempts={attempts}")
        labels.append("traefik.http.routers.app.middlewares=again@swarm")
    # One task is replaced by a release with the fault, and the update then waits.
    deploy = {"update_config": {"delay": "1h", "parallelism": 2 if fault == "both refuse" else 1}}
    events = [{"at": "0s", "update": {"service": "app", "image": "app:2"}}]
    data = traefik.build({}, traefik.app(traefik.NAMED, *labels, **deploy), until="30s")
    if fault == "fails":
        data["applications"]["app"] = {"calls": ["db"]}
        data["stack"]["services"]["db"] = {"image": "db:1", "networks": ["back"]}
        data["events"] = [{"at": "0s", "scale": {"db": 0}}]
    else:
        data |= {"events": events, "images": {"app:2": {"listen": "1h"}}}
    run = simswarm.run(traefik.load(data))
    calls = [record for record in run.trace.records("request.failed") if record.t > 20]
    return bool(calls)


def test_the_model_loses_requests_in_the_same_cases():
    assert [simulate(*case[:3]) for case in CASES.values()] == [case[3] for case in CASES.values()]


def test_traefik_loses_requests_in_these_cases(tmp_path):
    if not all(map(shutil.which, ("traefik", "unshare", "ip"))):
        pytest.skip("needs traefik, unshare and ip on PATH")
    if subprocess.run(["unshare", "-n", "true"], capture_output=True).returncode:
        pytest.skip("needs the permission to create a network namespace")
    script = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh", sys.executable, "-P", __file__]
    done = subprocess.run(
        ["unshare", "-n", *script, tmp_path / "routes.yml"], capture_output=True, timeout=120
    )
    assert json.loads(done.stdout) == [case[3] for case in CASES.values()], done.stderr


if __name__ == "__main__":
    measure(Path(sys.argv[1]))
