"""Reads stacks and scenarios from an untrusted author, such as those of a pull request.

This module chooses the files that they may read, and keeps other files out of error messages. The
loader enforces that choice wherever it reads a file; see `NamedFiles.is_untrusted`.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from simswarm.audits.inputs.placeholders import fill_unset_variables
from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.files.userfiles import real_path
from simswarm.scenario.loading.load import Settings, read_scenario, require_valid
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.confinement import OUTSIDE, Confinement
from simswarm.scenario.text.files import NamedFiles, SearchPaths, read_text
from simswarm.swarm.base.errors import ScenarioError

_TOP_KEY = re.compile(
    r"""(^|[{,])[ \t]*["']?(simswarm|services|networks|volumes)["']? *:""", re.MULTILINE
)
_SERVICES_WITHOUT_COLON = re.compile(r"^services[ \t]*(#.*)?[\r\n]+ +\S", re.MULTILINE)
"""Matches a stack file whose key `services` lacks its colon."""


def read_untrusted_scenario(
    source: str | Path,
    settings: Settings,
    confinement: Confinement,
    search_paths: SearchPaths | None = None,
    *,
    key: SecretKey | None = None,
) -> Reading:
    """Load a scenario from an untrusted author, without revealing secrets in results or errors.

    Secret variables are masked in every use, and configs are kept as fingerprints. Such a scenario
    comes from a fresh checkout, so the missing variables and files of its stacks get placeholders.

    Args:
        source: The path of a file, or YAML text.
        settings: Values that override those in the file, keyed by path.
        confinement: The files that the scenario and its stacks may read.
        search_paths: The stack files whose references are not relative to their own directory.
        key: The key for the fingerprints of secrets; by default the user's.

    Raises:
        ScenarioErrors: The scenario is invalid, refers to a forbidden file, or uses an unsupported
            feature.
    """
    try:
        named = NamedFiles.for_source(source, confinement, search_paths, key=key)
        reading, problems = read_scenario(
            source, settings, named=named, fill_variables=fill_unset_variables
        )
        return require_valid(reading, problems)
    except ScenarioErrors as errors:
        raise ScenarioErrors(_redact_unrecognized_file_errors(errors.problems)) from None


def build_file_allowlist(
    project_files: Sequence[Path], single_files: Sequence[Path]
) -> Confinement:
    """Return an allowlist of the user-specified files and their project directories.

    Args:
        project_files: The files whose whole projects may be read.
        single_files: Further files, which don't give access to the rest of their projects.

    Raises:
        ScenarioError: one of the files is a link out of its project, or lies behind such a link.
    """
    for file in (*project_files, *single_files):
        if not real_path(file).is_relative_to(find_project_root(file)):
            raise ScenarioError(f"{file} can't be read through a symbolic link: {OUTSIDE}")
    return Confinement((*map(find_project_root, project_files), *map(real_path, single_files)))


def find_project_root(file: Path) -> Path:
    """Return the real path of the project that a file belongs to.

    The project is the file's Git checkout, or else the current directory if the file is below it,
    or else the file's own directory.
    """
    # Links aren't followed here: whoever planted a link would choose the project.
    path = Path(os.path.abspath(file))
    home = real_path(Path(os.path.expanduser("~")))
    parents = [parent for parent in path.parents if real_path(parent) == parent]
    # The home directory has the user's credentials, even if it is a checkout of dotfiles.
    candidates = [parent for parent in parents if not home.is_relative_to(parent)]
    for parent in candidates:
        if os.path.lexists(parent / ".git"):
            return parent
    if Path.cwd() in candidates:
        return Path.cwd()
    return real_path(path.parent)


def _redact_unrecognized_file_errors(problems: Sequence[Problem]) -> list[Problem]:
    """Replace errors about unrecognized files with a generic error that leaks no content.

    An untrusted author can name any file as a stack, such as `.env`, in order to read the error.
    """
    foreign = [
        file
        for file in dict.fromkeys(problem.file for problem in problems)
        if _is_neither_stack_nor_scenario(file)
    ]
    message = "expected a stack file or a scenario, but found no key 'services' or 'simswarm'"
    hint = "the file may be private, so it isn't quoted; `simswarm check` shows the details"
    replaced = [Problem("E004", message, file, 1, 1, hint) for file in foreign]
    return [*replaced, *(problem for problem in problems if problem.file not in foreign)]


def _is_neither_stack_nor_scenario(file: str) -> bool:
    try:
        text, _ = read_text(Path(file))
    except ScenarioErrors:
        return False
    return not (_TOP_KEY.search(text) or _SERVICES_WITHOUT_COLON.search(text))
