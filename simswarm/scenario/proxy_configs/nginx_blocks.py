"""Reads the blocks of an nginx configuration, and finds the location that `auth_request` asks."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from simswarm.scenario.proxy_configs.includes import MAX_DEPTH, Line

_TOKEN = re.compile(
    r"""\#[^\n]* | "(?:\\.|[^"\\])*+" | '(?:\\.|[^'\\])*+' | [{};]
    | (?:\\. | \$\{[^\s}]{1,99}\} | [^\s{};])++""",
    re.VERBOSE | re.DOTALL,
)
_MAX_PREFIX_LENGTH = 200


@dataclass(frozen=True, eq=False)
class Block:
    """A block such as `server` or `location`, or all that is outside them."""

    name: str
    arguments: Sequence[str]
    parent: Block | None
    path: str
    """The file in which the block begins."""
    directives: dict[str, list[Sequence[str]]] = field(default_factory=dict)
    """The arguments of the block's directives by their names, including those under an `if`."""
    directive_paths: dict[str, str] = field(default_factory=dict)
    """The file of the last directive with each name, which may be an included one."""

    def get_all(self, name: str) -> Sequence[Sequence[str]]:
        """Return the arguments of each directive with this name."""
        return self.directives.get(name, ())

    def list_scopes(self) -> list[Block]:
        """Return this block and those around it, from the inside out."""
        return [self, *(self.parent.list_scopes() if self.parent else ())]

    @property
    def server(self) -> Block:
        """The innermost of the scopes that is no location."""
        return self.parent.server if self.parent and self.name == "location" else self


def split_lines(text: str) -> list[list[str]] | None:
    """Return the words up to each `;`, `{` and `}`, or None if a file isn't in nginx's syntax."""
    lines = []
    depth = 0
    words: list[str] = []
    for token in _TOKEN.findall(text):
        if token in (";", "{", "}"):
            depth += (token == "{") - (token == "}")
            if bool(words) == (token == "}") or depth < 0:
                return None
            lines.append([*words, token])
            words = []
        elif not token.startswith("#"):
            words.append(token.strip("\"'"))
    return None if words or depth else lines


def read_blocks(lines: Iterable[Line]) -> list[Block] | None:
    """Return the blocks in some results of `split_lines`, or None if they are nested too deeply."""
    blocks = [Block("", (), None, "")]
    stack = blocks[:]
    for (*words, end), path, _ in lines:
        if end == "}":
            stack.pop()
        elif end == ";":
            stack[-1].directives.setdefault(words[0], []).append(words[1:])
            stack[-1].directive_paths[words[0]] = path
        elif len(stack) > MAX_DEPTH:
            return None
        # The files of `conf.d` are within `http`, even if the main file isn't in the project.
        elif words[0] in ("http", "if", "limit_except"):
            stack.append(stack[-1])
        else:
            blocks.append(Block(words[0], words[1:], stack[-1], path))
            stack.append(blocks[-1])
    return blocks


class Guards:
    """The locations that nginx asks before it handles a request."""

    def __init__(self, blocks: Sequence[Block]) -> None:
        self.uncertain_paths: dict[str, None] = {}
        """The files whose `auth_request` may lead to another location than the one found."""
        locations = [block for block in blocks if block.name == "location" and block.arguments]
        self._by_path = {(block.server, "".join(block.arguments)): block for block in locations}
        self._with_patterns = {server for server, path in self._by_path if path.startswith("~")}
        self._asked: defaultdict[Block, list[Block]] = defaultdict(list)
        for block in blocks:
            if block.name in ("server", "location") and (guard := self._find_guard(block)):
                self._asked[block].append(guard)
                for *_, fallback in filter(None, block.get_all("try_files")):
                    if target := self._find_location(block.server, fallback.partition("?")[0]):
                        self._asked[target].append(guard)
        self.locations = dict.fromkeys(guard for asked in self._asked.values() for guard in asked)

    def list_asked_by(self, block: Block) -> list[Block]:
        """Return the locations that have to allow a request before a block gets it."""
        return list(dict.fromkeys(self._asked.get(block, ())))

    def is_only_guard(self, block: Block) -> bool:
        """Return True for a location that `auth_request` asks, and that clients can't reach."""
        return block in self.locations and "internal" in block.directives

    def _find_guard(self, block: Block) -> Block | None:
        scope = next(
            (scope for scope in block.list_scopes() if scope.get_all("auth_request")), None
        )
        if scope is None:
            return None
        uri = "".join(scope.get_all("auth_request")[0]).partition("?")[0]
        if uri == "off":
            return None
        guard = self._find_location(block.server, uri)
        is_certain = guard is not None and (
            "".join(guard.arguments).endswith(uri) or block.server not in self._with_patterns
        )
        if not is_certain or "$" in uri:
            self.uncertain_paths[scope.directive_paths["auth_request"]] = None
        return guard

    def _find_location(self, server: Block, uri: str) -> Block | None:
        """Return the location with this exact path or name, or else with its longest prefix."""
        prefixes = (uri[:end] for end in range(min(len(uri), _MAX_PREFIX_LENGTH), 0, -1))
        paths = (f"={uri}", *(sign + prefix for prefix in prefixes for sign in ("", "^~")))
        return next(filter(None, (self._by_path.get((server, path)) for path in paths)), None)
