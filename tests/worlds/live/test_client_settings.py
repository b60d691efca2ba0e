"""simswarm connects, pulls and builds wherever Docker's client does. The engine is a mock."""

import datetime
import ipaddress
import json
import os
import ssl
import threading
from contextlib import contextmanager
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from simswarm.live.hosts import image
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.contexts import get_context_variables
from simswarm.worlds.live.docker import connect

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Unverified HTTPS request")]


class Engine(BaseHTTPRequestHandler):
    """An engine without images, whose pulls fail late and whose builds succeed."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        is_version = self.path.endswith("/version")
        self.answer(200 if is_version else 404, {"ApiVersion": "1.41", "message": "No such image"})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "/build" in self.path:
            self.answer(200, {"stream": "built"})
        else:
            self.answer(200, {"status": "Pulling"}, {"errorDetail": {"message": "no space left"}})

    def answer(self, status, *values):
        self.send_response(status)
        self.send_header("Transfer-Encoding", "chunked")
        self.send_header("Connection", "close")
        self.end_headers()
        for chunk in (*(json.dumps(value).encode() for value in values), b""):
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))

    def log_message(self, *arguments):
        pass


@contextmanager
def serve_engine(tls=None):
    with HTTPServer(("127.0.0.1", 0), Engine) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"tcp://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture(autouse=True)
def config(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("DOCKER_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    return tmp_path


@pytest.fixture
def tls(config):
    """Return a server's context; its self-signed certificate is in `ca.pem` and `cert.pem`."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=engine")
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    certificate = builder.add_extension(address, critical=False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    for file in ("ca.pem", "cert.pem"):
        (config / file).write_bytes(certificate.public_bytes(pem))
    (config / "key.pem").write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(config / "cert.pem", config / "key.pem")
    return context


def create_context(config, host, files, skips_verification):
    id = sha256(b"prod").hexdigest()
    endpoint = {"Host": host, "SkipTLSVerify": skips_verification}
    contents = {f"meta/{id}/meta.json": json.dumps({"Endpoints": {"docker": endpoint}})}
    contents |= {f"tls/{id}/docker/{name}": (config / name).read_text() for name in files}
    for name, content in contents.items():
        path = config / "contexts" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
    return get_context_variables("prod")


@pytest.mark.parametrize(
    ("files", "skips_verification"),
    [
        (("ca.pem", "cert.pem", "key.pem"), False),
        (("ca.pem",), False),
        (("cert.pem", "key.pem"), True),
        ((), True),
    ],
)
def test_each_tls_file_of_a_context_is_optional(config, tls, files, skips_verification):
    with (
        serve_engine(tls) as host,
        connect(create_context(config, host, files, skips_verification)) as client,
    ):
        assert client.api_version == "1.41"


def test_an_engine_is_verified_unless_the_context_skips_that(config, tls):
    with serve_engine(tls) as host, pytest.raises(Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
        connect(create_context(config, host, ("cert.pem", "key.pem"), False))


def test_a_certificate_path_alone_does_not_turn_tls_on(config, monkeypatch):
    monkeypatch.setenv("DOCKER_CERT_PATH", str(config / "gone"))
    with serve_engine() as host:
        monkeypatch.setenv("DOCKER_HOST", host)
        with connect() as client:
            assert client.api_version == "1.41"


@pytest.mark.filterwarnings("ignore:docker-credential-uninstalled not installed")
@pytest.mark.parametrize(
    "settings",
    [{}, {"credsStore": "uninstalled"}, {"credHelpers": {"registry.example": "expired"}}],
)
def test_logins_stop_neither_a_build_nor_a_pull_whose_late_error_is_reported(
    config, monkeypatch, settings
):
    (config / "config.json").write_text(json.dumps(settings))
    helper = config / "docker-credential-expired"
    helper.write_text("#!/bin/sh\necho the login has expired\nexit 1\n")
    helper.chmod(0o755)
    monkeypatch.setenv("PATH", str(config), prepend=os.pathsep)
    with serve_engine() as host, connect({"DOCKER_HOST": host}) as client:
        machine = SimpleNamespace(client=client, record=SimpleNamespace(name="the engine"))
        image._build_image(machine, "host:1", "debian", {}, print)
        with pytest.raises(Unavailable, match=r"can't pull it \(no space left\)"):
            image.find_available_debian_release(machine, "forky", print)
