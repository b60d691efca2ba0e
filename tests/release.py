"""Checks the wheel and the sdist in `dist/`. `make release` builds both and runs this module.

It first checks that every page of `results/` was measured with the current model version.

With the oldest and the newest supported Python, it installs the wheel with the lowest dependency
versions that `pyproject.toml` allows, and the sdist with the highest. Each installation is checked
without extras, and then with all of them. The dependencies are downloaded with uv.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

from simswarm.swarm.base.model_version import MODEL_VERSION
from tests.meta.installation import check_commands, check_public_names, check_with_pytest, run
from tests.paths import ROOT, use_fixed_key
from tests.pythons import list_tested_versions

UV = [sys.executable, "-m", "uv", "--quiet"]
PRINT_VERSION = "import sys; print(*sys.version_info[:2], sep='.')"
PRINT_DIGEST = "import simswarm; print(simswarm.run('web.yaml', seed=7).digest)"


def find_interpreter(version: str, given: list[str]) -> str | None:
    """Return an interpreter of a version: a given one, the current one, or one on the PATH."""
    for candidate in [*given, sys.executable, f"python{version}"]:
        path = shutil.which(candidate)
        if path is None:
            continue
        # A version manager's shim can exist although its interpreter isn't available.
        process = subprocess.run([path, "-c", PRINT_VERSION], capture_output=True, text=True)
        if process.stdout.strip() == version:
            return str(Path(path).absolute())
    return None


def find_untracked_files(sdist: Path, checkout: Path) -> list[str]:
    """Return the files of an sdist that Git doesn't track."""
    with tarfile.open(sdist) as archive:
        packed = {name.partition("/")[2] for name in archive.getnames()}
    tracked = run(["git", "ls-files", "-z"], checkout).split("\0")
    return sorted(packed - {*tracked, "PKG-INFO"})


def find_outdated_pages(results: Path) -> list[str]:
    """Return the pages in a directory that name no model version, or any but the current one."""
    return [
        page.relative_to(results).as_posix()
        for page in sorted(results.rglob("*.md"))
        if set(re.findall(r"model\s+version\s+(\d+)", page.read_text())) != {str(MODEL_VERSION)}
    ]


def check_archives(wheel: Path, sdist: Path) -> None:
    """Check that the sdist has no stray files, and that it builds exactly the same wheel."""
    untracked = find_untracked_files(sdist, ROOT)
    assert not untracked, f"commit or delete these files of the sdist: {', '.join(untracked)}"
    with TemporaryDirectory() as directory:
        run(["tar", "--extract", "--strip-components=1", "--file", sdist], Path(directory))
        run([sys.executable, "-m", "hatchling", "build", "--target", "wheel"], Path(directory))
        rebuilt = Path(directory, "dist", wheel.name)
        assert rebuilt.read_bytes() == wheel.read_bytes(), "the sdist builds a different wheel"


def check_installation(python: str, archive: Path, resolution: str) -> str:
    """Install an archive in a new environment, check it, and return the digest of a run."""
    with TemporaryDirectory() as directory:
        environment = Path(directory, "environment")
        run([*UV, "venv", "--python", python, environment], ROOT)
        install = [*UV, "pip", "install", "--python", environment]
        # The dependencies come from pyproject.toml, because uv considers those of an archive to be
        # indirect. A version without a wheel for this Python is skipped, not compiled.
        dependencies = ["-r", "pyproject.toml", "--resolution", resolution, "--only-binary=:all:"]
        run([*install, *dependencies], ROOT)
        run([*install, "--no-deps", archive], ROOT)
        check_commands(environment, Path(mkdtemp(dir=directory)))
        check_public_names(environment, Path(mkdtemp(dir=directory)))

        run([*install, *dependencies, "--extra", "all"], ROOT)
        project = Path(mkdtemp(dir=directory))
        check_with_pytest(environment, project, "with_extras.py", "all_extras.py")
        return run([environment / "bin/python", "-c", PRINT_DIGEST], project).strip()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.release", description=__doc__)
    parser.add_argument("pythons", nargs="*", help="interpreters that aren't on the PATH")
    given = parser.parse_args().pythons
    for python in given:
        if shutil.which(python) is None:
            parser.error(f"expected an interpreter, but {python} is not an executable file")
    wheels, sdists = list(ROOT.glob("dist/*.whl")), list(ROOT.glob("dist/*.tar.gz"))
    if len(wheels) != 1 or len(sdists) != 1:
        parser.error("expected one wheel and one sdist in dist/; run `make release`")
    wheel, sdist = wheels[0], sdists[0]

    if outdated := find_outdated_pages(ROOT / "results"):
        sys.exit(
            f"FAIL     not measured with model version {MODEL_VERSION}: {', '.join(outdated)}\n"
            "         regenerate these pages with the commands in results/README.md"
        )
    print(f"PASS     all pages of results/ name model version {MODEL_VERSION}", flush=True)
    check_archives(wheel, sdist)
    print("PASS     the sdist has only tracked files, and builds the same wheel", flush=True)
    digests = set()
    skipped = []
    oldest, *_, newest = list_tested_versions()
    for version in (oldest, newest):
        python = find_interpreter(version, given)
        if python is None:
            skipped.append(version)
            continue
        for archive, resolution in ((wheel, "lowest-direct"), (sdist, "highest")):
            title = f"Python {version}, {archive.name}, {resolution} dependencies"
            try:
                digests.add(check_installation(python, archive, resolution))
            except (AssertionError, subprocess.TimeoutExpired) as error:
                sys.exit(f"FAIL     {title}\n{error}")
            print(f"PASS     {title}", flush=True)
    assert len(digests) <= 1, f"the same seed produced different runs: {sorted(digests)}"
    for version in skipped:
        print(f"SKIPPED  Python {version} wasn't found; name it with `make release PYTHONS=PATH`")


if __name__ == "__main__":
    use_fixed_key()
    main()
