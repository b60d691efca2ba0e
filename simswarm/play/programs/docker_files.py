"""Give docker commands the playground's in-memory files instead of the real file system."""

from __future__ import annotations

from pathlib import Path
from posixpath import join, normpath

from simswarm.play.shell import MemoryFiles
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.files import Kept, NamedFiles


class CommandFiles(NamedFiles):
    """The reader for the files that one docker command names, such as a stack and its secrets."""

    def __init__(self, files: MemoryFiles, directory: str, key: SecretKey) -> None:
        super().__init__(Path(directory), key=key)
        self._files = files
        self._directory = directory
        self.secrets: list[bytes] = []
        """The contents of the files that were read as secrets."""
        self.has_read_variables = False
        """True if an env file was read."""

    def read(self, name: str, kept: Kept, max_bytes: int, base: Path | None = None) -> bytes:
        """Return the first `max_bytes` bytes of an in-memory file, or raise `OSError`."""
        path = normpath(join(base or self._directory, name))
        content = self._files.read(path)[:max_bytes]
        if kept == "fingerprint":
            self.secrets.append(content)
        self.has_read_variables |= kept == "variables"
        return content

    def list_directory(self, name: str, base: Path | None = None) -> list[str] | None:
        """Return the sorted names in an in-memory directory, or None if the path isn't one."""
        path = normpath(join(base or self._directory, name))
        return self._files.list_directory(path) if self._files.is_directory(path) else None
