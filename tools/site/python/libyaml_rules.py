"""Stand in for libyaml, which the browser's PyYAML lacks."""

from typing import Any

import yaml
from yaml.scanner import ScannerError


class PurePythonParser(yaml.BaseLoader):
    """PyYAML's own parser with libyaml's rules for tabs, `?` and `:`, for builds without libyaml.

    Its error messages remain PyYAML's.
    """

    _in_plain = False

    def scan_to_next_token(self) -> None:
        """Skip spaces and comments, and tabs that don't indent."""
        super().scan_to_next_token()
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key):
            self.forward()
            super().scan_to_next_token()

    def scan_plain(self) -> Any:
        """Scan a plain (unquoted) scalar, and refuse `[a:]` as libyaml does."""
        self._in_plain = True
        token = super().scan_plain()
        self._in_plain = False
        if self.flow_level and self.peek() == ":" and self.peek(1) in ",[]{}":
            raise ScannerError(None, token.start_mark, "found unexpected ':'", self.get_mark())
        return token

    def peek(self, index: int = 0) -> Any:
        """Look ahead. In a plain scalar, treat `?` as a letter and a tab as a space."""
        char = super().peek(index)
        if self._in_plain and char == "?":
            return "a"
        if self._in_plain and char == "\t" and self.column + index > self.indent:
            return " "
        return char
