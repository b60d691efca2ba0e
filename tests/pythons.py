"""The versions of Python with which simswarm is tested."""

import re

from tests.paths import ROOT


def list_tested_versions() -> list[str]:
    """Return the versions that the package's classifiers name, such as "3.11", oldest first."""
    minors = re.findall(r"Python :: 3\.(\d+)", (ROOT / "pyproject.toml").read_text("utf-8"))
    return [f"3.{minor}" for minor in sorted(minors, key=int)]
