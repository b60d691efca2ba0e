"""The installer gives uv the configuration of pip, and falls back to pip."""

import hashlib
import os
import socket
import sys
import venv
import zipfile
from pathlib import Path

import pytest

from tools import install


@pytest.fixture(autouse=True)
def _forget_the_configuration(monkeypatch):
    for name in [name for name in os.environ if name.startswith(("PIP_", "UV_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)


def test_settings_take_precedence_as_in_pip_install(tmp_path, monkeypatch):
    (tmp_path / "pip.conf").write_text(
        "[install]\nindex-url = https://install.example\ncert = /install.pem\n"
        "[global]\nindex-url = https://global.example\nquiet = 1\nfind-links =\n /a\n /b\n"
        "[download]\nindex-url = https://download.example\n"
    )
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    monkeypatch.setenv("PIP_CERT", "/my files/ca.pem")
    settings = install.read_pip_settings()
    ours = {name: settings[name] for name in ("index-url", "cert", "find-links", "quiet")}
    assert install.translate_settings(ours) == {
        "UV_DEFAULT_INDEX": "https://install.example",
        "SSL_CERT_FILE": "/my files/ca.pem",
        "UV_FIND_LINKS": "/a,/b",
    }


@pytest.mark.parametrize("name", ["no-index", "no-binary", "keyring-provider"])
def test_a_setting_without_a_translation_is_left_to_pip(name):
    with pytest.raises(install.UvUnusable, match=name):
        install.translate_settings({name: "true"})


def publish(index: Path, name: str, main: str = "") -> Path:
    """Add a package with the given `__main__.py` to an index, and return a lock file for it."""
    wheel = index / name / f"{name}-1-py3-none-any.whl"
    wheel.parent.mkdir(parents=True)
    info = f"{name}-1.dist-info"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr(f"{name}/__main__.py", main)
        archive.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr(f"{info}/RECORD", "")
    wheel.with_name("index.html").write_text(f'<a href="{wheel.name}">{wheel.name}</a>')
    lock = index / f"{name}.lock"
    lock.write_text(f"{name}==1 --hash=sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}")
    return lock


@pytest.fixture
def index(tmp_path, monkeypatch) -> Path:
    """Point the installer to an empty environment, and pip to an index that is a directory."""
    environment = tmp_path / "environment"
    venv.create(environment, symlinks=True)
    python = str(environment / "bin/python")
    monkeypatch.setattr(install, "PIP", (*install.PIP, "--python", python))
    monkeypatch.setattr(sys, "executable", python)
    monkeypatch.setattr(sys, "prefix", str(environment))
    monkeypatch.setenv("PIP_INDEX_URL", (tmp_path / "index").as_uri())
    monkeypatch.setenv("PIP_NO_CACHE_DIR", "1")
    return tmp_path / "index"


@pytest.fixture
def real_uv(index, monkeypatch):
    """Publish a package that starts the uv of the tests' own environment."""
    program = pytest.importorskip("uv").find_uv_bin()
    main = f"import os, sys; os.execv({program!r}, sys.argv)"
    monkeypatch.setattr(install, "UV_LOCK", publish(index, "uv", main))


def list_installers(name: str) -> list[str]:
    files = Path(sys.prefix).glob(f"lib/*/site-packages/{name}-1.dist-info/INSTALLER")
    return [file.read_text().strip() for file in files]


@pytest.mark.slow
def test_uv_installs_from_the_index_of_pip_within_its_constraints(index, real_uv, monkeypatch):
    (index / "constraints.txt").write_text("another<2")
    monkeypatch.setenv("PIP_CONSTRAINT", (index / "constraints.txt").as_uri())
    assert install.install(publish(index, "example")) == 0
    assert list_installers("example") == ["uv"]


@pytest.mark.slow
def test_neither_installer_accepts_a_wrong_hash(index, real_uv):
    lock = publish(index, "example")
    lock.write_text(f"example==1 --hash=sha256:{'0' * 64}")
    assert install.install(lock) != 0
    assert list_installers("example") == []


@pytest.mark.slow
def test_pip_takes_over_if_the_index_has_no_uv_and_uv_is_not_tried_again(index, capsys):
    for name in ("first", "second"):
        assert install.install(publish(index, name)) == 0
        assert list_installers(name) == ["pip"]
    assert capsys.readouterr().out.count("uv can't be installed") == 1


@pytest.mark.slow
def test_pip_takes_over_if_uv_gets_no_response(index, real_uv, monkeypatch):
    monkeypatch.setattr(install, "TIMEOUT_SECONDS", 1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("UV_INDEX", f"http://127.0.0.1:{silent.getsockname()[1]}")
        assert install.install(publish(index, "example")) == 0
    assert list_installers("example") == ["pip"]
