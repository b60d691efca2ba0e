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
from contextlib import closing, suppress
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
    command = [*UNSHARE, sys.executable, "-I", "-S", __file__, program]
    names = json.dumps([hosts, late_hosts])
    done = subprocess.run([*command, names], cwd=folder, capture_output=True, text=True, timeout=90)
    assert done.returncode == 0, done.stderr
    return {"reached": json.loads(done.stdout), "log": done.stderr}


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
            answer = bytes.fromhex("c00c 0001 0001 00000001 0004") + socket.inet_aton(address)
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


def main(program, hosts, late_hosts):
    isolate(program)
    addresses = {host: f"127.0.1.{n}" for n, host in enumerate([*hosts, *late_hosts], 1)}
    known = {host: addresses[host] for host in hosts}
    reached = set()
    serve(socketserver.UDPServer(("127.0.0.11", 53), Resolver), addresses=known)
    for host, address in addresses.items():
        for port in PORTS:
            serve(socketserver.TCPServer((address, port), Backend), host=host, reached=reached)
    environment = {"PATH": os.environ["PATH"], "HOME": str(Path.cwd())}
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("timed out"))
    signal.alarm(60)
    with subprocess.Popen(COMMANDS[program], stdout=sys.stderr, env=environment) as process:
        try:
            if not wait_until_listening(process):
                return None
            known.update(addresses)
            return {path: send_requests(path, reached) for path in ("/a", "/b")}
        finally:
            process.kill()


if __name__ == "__main__":
    json.dump(main(sys.argv[1], *json.loads(sys.argv[2])), sys.stdout)
