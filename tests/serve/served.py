"""Helpers that send requests to a server, and start one in a thread or as `simswarm serve`."""

import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from simswarm.testing import DockerSwarm

TIMEOUT = 120


class Answer(NamedTuple):
    status: int
    body: Any
    headers: Any


class Served(NamedTuple):
    folder: Path
    pid: int
    port: int | None

    def host(self, node="docker"):
        return f"unix://{self.folder}/{node}.sock"

    def connect(self, node="docker"):
        connection = http.client.HTTPConnection("localhost")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(TIMEOUT)
        try:
            connection.sock.connect(f"{self.folder}/{node}.sock")
        except OSError:
            connection.close()
            raise
        return connection

    def send(self, method, path, body=None, node="docker", headers=(), stdin=b""):
        content = body if body is None or isinstance(body, bytes) else json.dumps(body)
        with closing(self.connect(node)) as connection:
            connection.request(method, path, content, dict(headers))
            if stdin:
                connection.sock.sendall(stdin)
                connection.sock.shutdown(socket.SHUT_WR)
            with connection.getresponse() as response:
                data = response.read()
        if response.getheader("content-type") == "application/json" and data.count(b"\n") == 1:
            data = json.loads(data)
        return Answer(response.status, None if data == b"" else data, response.headers)

    def ok(self, method, path, body=None, node="docker"):
        answer = self.send(method, path, body, node)
        assert answer.status < 300, (method, path, answer.body)
        return answer.body

    def get(self, path, node="docker"):
        return self.ok("GET", path, node=node)

    def post(self, path, body=None, node="docker"):
        return self.ok("POST", path, body, node)

    def advance(self, span):
        return self.post("/simswarm/advance", {"by": span})

    def converge(self):
        return self.post("/simswarm/advance", {"until": "converged"})

    def inject(self, **event):
        return self.post("/simswarm/inject", event)

    def create(self, name, *args, replicas=1, **container):
        task = {"ContainerSpec": {"Image": "app:1", "Args": args, **container}}
        spec = {"Name": name, "TaskTemplate": task, "Mode": {"Replicated": {"Replicas": replicas}}}
        return self.post("/services/create", spec)["ID"]

    def shell(self, client, line, node="docker", stdin=""):
        """Run a shell line in which `docker` is this client."""
        env = {
            "PATH": f"{Path(client).parent}:{os.defpath}",
            "HOME": str(self.folder),
            "DOCKER_HOST": self.host(node),
        }
        return subprocess.run(
            line, shell=True, env=env, input=stdin, capture_output=True, text=True, timeout=TIMEOUT
        )


def client_of(swarm):
    """Talk to a `DockerSwarm`."""
    return Served(Path(swarm.docker_host.removeprefix("unix://")).parent, os.getpid(), None)


@contextmanager
def served_in_thread(scenario=None, *, speed="max", **settings):
    """Yield a server that starts faster than a process. A test may provoke failed events."""
    with closing(DockerSwarm(scenario, speed=speed, **settings)) as swarm:
        yield client_of(swarm)
    problems = [text for text in swarm.problems() if not text.startswith("a planned event")]
    assert not problems, problems


@contextmanager
def served(*options, speed="max"):
    """Yield a `simswarm serve` process. It must end cleanly, and log no error."""
    # a socket's path has at most 108 bytes, too few for pytest's folders
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile("w+") as log:
        command = [sys.executable, "-m", "simswarm", "serve", "-v", "--format", "json"]
        command += ["--socket-dir", folder, "--speed", speed, *map(str, options)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            try:
                text = ""
                while not text.endswith("}\n") and (line := process.stdout.readline()):
                    text += line
                yield Served(Path(folder), process.pid, json.loads(text)["tcp_port"])
            finally:
                process.send_signal(signal.SIGTERM)
                try:
                    process.wait(TIMEOUT)
                finally:
                    process.kill()
                log.seek(0)
                errors = log.read()
                assert process.returncode == 0, errors
                assert "Traceback" not in errors, errors
        assert not list(Path(folder).glob("*.sock"))
