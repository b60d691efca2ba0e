"""Runs recorded test cases for stack files: the objects, output and errors of `stack deploy`."""

from __future__ import annotations

import json
import os
import posixpath
import shlex
from collections.abc import Mapping, Sequence

from simswarm.docker.compose.loader import ComposeFile, format_os_error, load
from simswarm.docker.compose.model import Config, StackRefusal
from simswarm.swarm.base.json_types import JsonMapping
from tools.components.client import Context, Swarm

_HOME, _ABOVE = "/<home>", "/<above>"
_FOLDER = f"{_ABOVE}/<folder>"
_SHOWN = ((_FOLDER, "<folder>"), (_ABOVE, "<folder>/.."), (_HOME, "<home>"))
"""The user's home and the directory of the files, with their placeholders in results."""


class StackFolder(Context):
    """A docker client of a given version in a directory with stack files."""

    def __init__(self, files: Mapping[str, str], variables: Mapping[str, str], client: str) -> None:
        super().__init__(files, {"HOME": _HOME, **variables}, client)

    def load_stack(self, paths: Sequence[str]) -> Config:
        files = [ComposeFile(path, self._text(path)) for path in paths]
        folder = posixpath.normpath(posixpath.join(_FOLDER, posixpath.dirname(paths[0])))

        def read(_: str, path: str) -> bytes:
            return self._content(posixpath.join(folder, path))

        return load(files, self._variables, self.client, read, folder)

    def _text(self, path: str) -> str:
        """Read a stack file. Standard input is empty."""
        try:
            return "" if path == "-" else self._content(posixpath.join(_FOLDER, path)).decode()
        except OSError as error:
            raise StackRefusal(format_os_error(error, path)) from None

    def _content(self, path: str) -> bytes:
        """Read a file by its absolute path."""
        name = posixpath.relpath(path, _FOLDER)
        if name in self._files:
            return self._files[name].encode()
        is_folder = name == "." or any(file.startswith(f"{name}/") for file in self._files)
        raise (
            IsADirectoryError(21, os.strerror(21))
            if is_folder
            else FileNotFoundError(2, os.strerror(2))
        )


def stack_files(case: JsonMapping) -> JsonMapping:
    """Return the outcome of `docker stack deploy`."""
    client, arguments = case["client"], case["arguments"]
    context = StackFolder(case["files"], case.get("environment") or {}, client)
    detached = [] if client.startswith("20.") else ["--detach"]
    outcome = Swarm(context, as_sent=True).run(
        shlex.join(["stack", "deploy", *detached, *arguments])
    )
    text = json.dumps(outcome)
    for path, shown in _SHOWN:
        text = text.replace(path, shown)
    return dict(json.loads(text))
