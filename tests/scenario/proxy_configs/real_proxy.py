"""Starts a real proxy among stub backends and a stub of Docker's DNS, and reports what it does.

`observe` runs this file in network and mount namespaces of its own. The proxy can then reach only
loopback, and the machine's own configuration stays as it is.
"""

import http.client
import json
import os
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import closing, contextmanager, suppress
from pathlib import Path

COMMANDS = {
    "nginx": ["nginx", "-e", "stderr", "-g", "daemon off; master_process off; pid /dev/null;"],
    "caddy": ["caddy", "run", "--config", "/etc/caddy/Caddyfile"],
    "haproxy": ["haproxy", "-db", "-f", "/etc/haproxy/haproxy.cfg"],
}
SYSTEM_FILES = {
    "resolv.conf": "nameserver 127.0.0.11\n",
    "nsswitch.conf": "passwd: files\ngroup: files\nhosts: dns\n",
}
NGINX_OUTPUT = ("/var/log/nginx", "/var/lib/nginx")
UNSHARE = ["unshare", "--net", "--mount"]
PORTS = (80, 8080, 9000)
DOCKER_TTL = 600


def find_obstacle(program):
    """Return the reason why a program can't be run here, or None."""
    if not all(map(shutil.which, (program, "unshare", "mount", "ip"))):
        return f"needs {program}, unshare, mount and ip on PATH"
    if not Path("/etc", program).is_dir():
        return f"needs Debian's package of {program}"
    if subprocess.run([*UNSHARE, "true"], capture_output=True).returncode:
        return "needs the permission to create namespaces"
    return None


def observe(folder, program, hosts, late_hosts=()):
    """Run a proxy with the files in `folder/conf`.

    Only `hosts` resolve when it starts, and `late_hosts` too once it listens. The result has its
    `log`, and under `reached` the hosts that each path led to, or None if the proxy exited.
    """
    reached, log = run_isolated(folder, "find_routes", program, hosts, late_hosts)
    return {"reached": reached, "log": log}


def count_failures(folder, program, hosts, *, stopped=(), moved=(), wait=0):
    """Return how many of six requests fail, `wait` seconds after a change to some hosts.

    The `stopped` hosts refuse connections, and the `moved` ones get another address.
    """
    failures, log = run_isolated(folder, "follow_change", program, hosts, stopped, moved, wait)
    assert failures is not None, log
    return failures


def run_isolated(folder, *arguments):
    command = [*UNSHARE, sys.executable, "-I", "-S", __file__, json.dumps(arguments)]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=90)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout), done.stderr


class Resolver(socketserver.BaseRequestHandler):
    def handle(self):
        query, connection = self.request
        labels, end = [], 12
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode().lower())
            end += length + 1
        address = self.server.addresses.get(".".join(labels))
        answer = b""
        if address and query[end + 1 : end + 3] == b"\0\1":  # type A
            record = f"c00c 0001 0001 {self.server.ttl:08x} 0004"
            answer = bytes.fromhex(record) + socket.inet_aton(address)
        flags = "8180" if address else "8183"  # NXDOMAIN
        header = query[:2] + bytes.fromhex(f"{flags} 0001 {bool(answer):04x} 0000 0000")
        connection.sendto(header + query[12 : end + 5] + answer, self.client_address)


class Backend(socketserver.BaseRequestHandler):
    def handle(self):
        """Record the request, in whatever protocol, and respond as an HTTP server."""
        if self.request.recv(65536):
            self.server.reached.add(self.server.host)
            self.request.sendall(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")


def serve(server, **attributes):
    vars(server).update(attributes)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def isolate(program):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for name, text in SYSTEM_FILES.items():
        Path(name).write_text(text)
        subprocess.run(["mount", "--bind", name, f"/etc/{name}"], check=True)
    subprocess.run(["mount", "--bind", "conf", f"/etc/{program}"], check=True)
    for path in NGINX_OUTPUT if program == "nginx" else ():
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)


def wait_until_listening(process):
    """Return False if the proxy exits first."""
    while process.poll() is None:
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", 80)):
            return True
        time.sleep(0.02)
    return False


def send_requests(path, reached):
    """Return the hosts that get the requests for a path; four are enough for a pool of two."""
    reached.clear()
    deadline = time.monotonic() + 20
    responses = 0
    while responses < 4 and time.monotonic() < deadline:
        with closing(http.client.HTTPConnection("127.0.0.1", timeout=20)) as connection:
            connection.request("GET", path)
            # HAProxy responds with 503 until its resolver has found a server.
            if connection.getresponse().status == 503:
                time.sleep(0.1)
            else:
                responses += 1
    return sorted(reached)


@contextmanager
def run_proxy(program):
    """Run the proxy; yield False if it exits before it listens."""
    environment = {"PATH": os.environ["PATH"], "HOME": str(Path.cwd())}
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("timed out"))
    signal.alarm(60)
    with subprocess.Popen(COMMANDS[program], stdout=sys.stderr, env=environment) as process:
        try:
            yield wait_until_listening(process)
        finally:
            process.kill()


def find_routes(program, hosts, late_hosts):
    isolate(program)
    addresses = {host: f"127.0.1.{n}" for n, host in enumerate([*hosts, *late_hosts], 1)}
    known = {host: addresses[host] for host in hosts}
    reached = set()
    serve(socketserver.UDPServer(("127.0.0.11", 53), Resolver), addresses=known, ttl=1)
    for host, address in addresses.items():
        for port in PORTS:
            serve(socketserver.TCPServer((address, port), Backend), host=host, reached=reached)
    with run_proxy(program) as is_listening:
        if not is_listening:
            return None
        known.update(addresses)
        return {path: send_requests(path, reached) for path in ("/a", "/b")}


def request_status():
    with closing(http.client.HTTPConnection("127.0.0.1", timeout=20)) as connection:
        connection.request("GET", "/")
        return connection.getresponse().status


def follow_change(program, hosts, stopped, moved, wait):
    isolate(program)
    known, backends = {}, {}

    def start(host, address):
        known[host] = address
        server = socketserver.TCPServer((address, 80), Backend)
        backends[host] = serve(server, host=host, reached=set())

    serve(socketserver.UDPServer(("127.0.0.11", 53), Resolver), addresses=known, ttl=DOCKER_TTL)
    for number, host in enumerate(hosts, 1):
        start(host, f"127.0.1.{number}")
    with run_proxy(program) as is_listening:
        if not is_listening:
            return None
        request_status()
        for number, host in enumerate([*stopped, *moved], 1):
            backends[host].shutdown()
            backends[host].server_close()
            if host in moved:
                start(host, f"127.0.2.{number}")
        time.sleep(wait)
        return sum(request_status() != 204 for _ in range(6))


if __name__ == "__main__":
    function, *arguments = json.loads(sys.argv[1])
    json.dump(globals()[function](*arguments), sys.stdout)
