"""The build of the host image uses pip's certificate, and explains a failure."""

import subprocess
from types import SimpleNamespace

import pytest

from simswarm.live.hosts import image
from simswarm.live.hosts.pip_certificates import read_pip_certificates
from simswarm.swarm.base.errors import Unavailable


@pytest.fixture
def pip_settings(tmp_path, monkeypatch) -> list[str]:
    """Return the lines that the `pip` on the path lists; the interpreter itself has no pip."""
    lines: list[str] = []

    def run(command, **options):
        if command[0] != "pip":
            return subprocess.CompletedProcess(command, 1, "")
        return subprocess.CompletedProcess(command, 0, "\n".join(lines))

    monkeypatch.setattr(subprocess, "run", run)
    monkeypatch.delenv("PIP_CERT", raising=False)
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    monkeypatch.chdir(tmp_path)
    for name in ("global", "install", "variable"):
        (tmp_path / name).write_text(name)
    return lines


def test_the_most_specific_certificate_setting_is_used(pip_settings, monkeypatch):
    pip_settings.append("global.client-cert='global'")
    assert read_pip_certificates() == b""
    pip_settings.append("global.cert='global'")
    assert read_pip_certificates() == b"global"
    pip_settings.append("install.cert='install'")
    assert read_pip_certificates() == b"install"
    monkeypatch.setenv("PIP_CERT", "variable")
    assert read_pip_certificates() == b"variable"


def test_an_unreadable_certificate_is_refused_with_its_setting(pip_settings):
    pip_settings.append("global.cert='gone.pem'")
    with pytest.raises(Unavailable, match=r"gone\.pem \(from global\.cert\).*set PIP_CERT"):
        read_pip_certificates()


@pytest.mark.parametrize(
    ("line", "has_hint"), [("[SSL: CERTIFICATE_VERIFY_FAILED]", True), ("no space left", False)]
)
def test_a_failed_build_shows_its_output_without_colors(line, has_hint):
    steps = [{"stream": f"\x1b[91m{line}\n\x1b[0m"}, {"error": "code 1"}]
    machine = SimpleNamespace(client=SimpleNamespace(build=lambda **options: steps))
    with pytest.raises(image.ImageBuildFailed) as raised:
        image._build_image(machine, "host:1", "debian", {}, print)
    lines = raised.value.message.splitlines()
    assert lines[:2] == ["host:1 can't be built: code 1", line]
    assert ["PIP_CERT" in hint for hint in lines[2:]] == ([True] if has_hint else [])
