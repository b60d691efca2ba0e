"""Finds the upstreams in a Caddyfile, of version 1 or 2.

Source: the documentation of Caddy (`reverse_proxy`, `php_fastcgi`, `forward_auth`, `handle`,
`import`; `proxy` in version 1).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice

from simswarm.scenario.proxy_configs.includes import MAX_DEPTH, ConfigFile, Line, inline_includes
from simswarm.scenario.proxy_configs.pools import Pool
from simswarm.scenario.upstreams import Gap

_TOKEN = re.compile(
    r"""\#[^\n]* | \\\r?\n | \n | "(?:\\.|[^"\\])*+"? | `[^`]*`?
    | <<([\w-]+)\r?\n .*? (?:^[ \t]*\1|\Z)  # a heredoc
    | \S+""",
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
_JSON = re.compile(r'\s*\{\s*"')
_NETWORK_PREFIX = re.compile(r"^tcp[46]?/")
_PROXY_DIRECTIVES = ("reverse_proxy", "php_fastcgi", "forward_auth", "proxy")
_MEMBER_DIRECTIVES = ("to", "upstream")
"""The directives that add addresses within the block of one of `_PROXY_DIRECTIVES`."""
_FAILOVER_DIRECTIVES = (
    *("lb_retries", "lb_try_duration", "health_uri", "health_path", "health_port", "fail_duration"),
    *("try_duration", "health_check", "fail_timeout"),  # version 1
)
"""The directives that turn on retries or health checks, unless their value is zero."""
_ZERO = re.compile(r"0+[a-z]*")
_UNREAD_DIRECTIVES = ("dynamic", "fastcgi")
_MATCHER_PREFIXES = ("/", "@", "*")
_EXCLUSIVE_DIRECTIVES = ("handle", "handle_path")
"""The blocks of which a request enters only one, among those side by side."""
_MAX_DIRECTIVES = 1000
"""The limit for the directives that have addresses, which are compared with each other."""


@dataclass(frozen=True)
class _Directive:
    """One of `_PROXY_DIRECTIVES`."""

    is_guard: bool
    addresses: list[str]
    scope: tuple[int, ...]
    """The positions of the site and of the exclusive blocks that contain the directive."""
    path: str
    settings: dict[str, str] = field(default_factory=dict)
    """The first argument of each other directive in its block."""

    def build_pool(self) -> Pool:
        fails_over = any(
            not _ZERO.fullmatch(self.settings.get(name, "0")) for name in _FAILOVER_DIRECTIVES
        )
        uses_only_first = self.settings.get("lb_policy") == "first" and not fails_over
        addresses = self.addresses[:1] if uses_only_first else self.addresses
        return Pool(tuple(addresses), self.path, fails_over=fails_over)

    def is_in_scope_of(self, other: _Directive) -> bool:
        return self.scope[: len(other.scope)] == other.scope


def list_includes(text: str) -> list[str]:
    """Return the paths or patterns of the files that a Caddyfile imports, and the snippets."""
    return [words[1] for words in _split_lines(text) if words[0] == "import" and words[1:]]


def list_snippets(text: str) -> list[str]:
    """Return the names of the snippets that a Caddyfile defines."""
    headings = (words[0] for words in _split_lines(text))
    return [word[1:-1] for word in headings if word.startswith("(") and word.endswith(")")]


def find_pools(files: Sequence[ConfigFile]) -> Iterator[Pool | Gap]:
    """Yield a pool for each directive that passes requests on or asks a guard, and the gaps."""
    parts: dict[str, list[Line]] = {}
    for file in files:
        if _JSON.match(file.text):
            yield Gap(path=file.path, reason="program")
        if not _add_parts(file, parts):
            yield Gap(path=file.path, reason="syntax")
    lines = inline_includes(parts, files)
    unread = (path for words, path, _ in lines or () if _is_unread(words[0], words[1:]))
    yield from (Gap(path=path, reason="syntax") for path in dict.fromkeys(unread))
    directives = list(islice(_read_directives(lines or ()), _MAX_DIRECTIVES + 1))
    if lines is None or len(directives) > _MAX_DIRECTIVES:
        yield Gap(path=files[0].path, reason="limit")
    sites = [directive for directive in directives if not directive.is_guard]
    guards = [directive for directive in directives if directive.is_guard]
    # A request leaves a `handle` block that doesn't respond to it.
    leaky = [guard for guard in guards if not any(site.is_in_scope_of(guard) for site in sites)]
    for site in sites:
        asked = [guard for guard in guards if site.is_in_scope_of(guard)]
        asked += [guard for guard in leaky if guard.is_in_scope_of(site)]
        addresses = dict.fromkeys(address for guard in asked for address in guard.addresses)
        yield site.build_pool()._replace(guards=tuple(addresses))
    yield from (guard.build_pool()._replace(role="guard") for guard in guards)


def _add_parts(file: ConfigFile, parts: dict[str, list[Line]]) -> bool:
    """Add a file's lines and those of its snippets; return False if its blocks aren't in order."""
    lines = parts.setdefault(file.path, [])
    depth = 0
    for words in _split_lines(file.text):
        if not depth:
            # A named route, `&(name)`, is used like a snippet, but with `invoke`.
            is_snippet = words[0].startswith(("(", "&(")) and words[-1] == "{"
            lines = parts.setdefault(words[0] if is_snippet else file.path, [])
        is_outer_brace = lines is not parts[file.path] and (
            not depth or (depth == 1 and words[0] == "}")
        )
        if words[-1] == "{":
            depth += 1
        elif words[0] == "}" and depth:
            depth -= 1
        if not is_outer_brace:
            lines.append(Line(words, file.path, _list_included_parts(words, file)))
    return not depth


def _list_included_parts(words: Sequence[str], file: ConfigFile) -> Sequence[str]:
    match words:
        case ["import", name, *_]:
            return (f"({name})", *file.includes.get(name, ()))
        case ["invoke", *_, name]:
            return (f"&({name})",)
    return ()


def _read_directives(lines: Iterable[Line]) -> Iterator[_Directive]:
    """Yield the directives that have addresses. Their blocks add further addresses afterwards."""
    blocks: list[tuple[tuple[int, ...], _Directive | None]] = []
    """For each open block, its scope, and its directive if that has addresses."""
    for position, ((name, *arguments), path, _) in enumerate(lines):
        scope, parent = blocks[-1] if blocks else ((), None)
        addresses = [
            _NETWORK_PREFIX.sub("", word)
            for word in arguments
            if word != "{" and not word.startswith(_MATCHER_PREFIXES)
        ]
        is_read = not _is_unread(name, arguments)
        directive = None
        if is_read and name in _PROXY_DIRECTIVES:
            directive = _Directive(name == "forward_auth", addresses, scope, path)
            yield directive
        elif is_read and name in _MEMBER_DIRECTIVES and parent is not None:
            parent.addresses.extend(addresses)
        elif arguments and parent is not None:
            parent.settings[name] = arguments[0]
        if (name, *arguments)[-1] == "{":
            # A file's only site needs no braces, so its directives can be outermost blocks too.
            is_site = not blocks and name not in ("route", *_PROXY_DIRECTIVES)
            if (is_site or name in _EXCLUSIVE_DIRECTIVES) and len(scope) < MAX_DEPTH:
                scope = (*scope, position)
            blocks.append((scope, directive))
        elif name == "}" and blocks:
            blocks.pop()


def _is_unread(name: str, arguments: Sequence[str]) -> bool:
    """Return True for a line that may have upstreams, but whose words aren't simply addresses."""
    is_variable = name.startswith("{$") and not arguments
    # In version 1, a path comes first. Any other `proxy` is a plugin's directive, or a mere name.
    is_other_proxy = name == "proxy" and not "".join(arguments).startswith("/")
    has_block_inside = name in _PROXY_DIRECTIVES and any(
        word.startswith("{") and not word.startswith("{$") for word in arguments[:-1]
    )
    has_further_directive = any(word in _PROXY_DIRECTIVES[:-1] for word in arguments)
    return (
        name in _UNREAD_DIRECTIVES
        or is_variable
        or is_other_proxy
        or has_block_inside
        or has_further_directive
    )


def _split_lines(text: str) -> Iterator[list[str]]:
    """Yield the words of each line that has any outside a comment. A word may span lines."""
    words: list[str] = []
    for found in _TOKEN.finditer(text):
        token = found[0]
        if token == "\n":
            if words:
                yield words
            words = []
        elif not token.startswith("#") and token.rstrip() != "\\":
            words.append(token.strip('"`'))
    if words:
        yield words
