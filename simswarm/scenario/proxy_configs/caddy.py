"""Finds the upstreams in a Caddyfile, of version 1 or 2.

Source: the documentation of Caddy (`reverse_proxy`, `php_fastcgi`, `import`; `proxy` in version 1).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from simswarm.scenario.proxy_configs.pools import UNKNOWN_POOL, Pool

_TOKEN = re.compile(
    r"""\#[^\n]* | \\\r?\n | \n | "(?:\\.|[^"\\])*+"? | `[^`]*`?
    | <<([\w-]+)\r?\n .*? (?:^[ \t]*\1|\Z)  # a heredoc
    | \S+""",
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
_JSON = re.compile(r'\s*\{\s*"')
_NETWORK_PREFIX = re.compile(r"^tcp[46]?/")
_PROXY_DIRECTIVES = ("reverse_proxy", "php_fastcgi", "proxy")
_MEMBER_DIRECTIVES = ("to", "upstream")
"""The directives that add addresses within the block of one of `_PROXY_DIRECTIVES`."""
_UNREAD_DIRECTIVES = ("dynamic", "fastcgi", "forward_auth")
_MATCHER_PREFIXES = ("/", "@", "*")


def list_includes(text: str) -> list[str]:
    """Return the paths or patterns of the files that a Caddyfile imports, and the snippets."""
    return [words[1] for words in _split_lines(text) if words[0] == "import" and words[1:]]


def list_snippets(text: str) -> list[str]:
    """Return the names of the snippets that a Caddyfile defines."""
    headings = (words[0] for words in _split_lines(text))
    return [word[1:-1] for word in headings if word.startswith("(") and word.endswith(")")]


def find_pools(texts: Sequence[str]) -> Iterator[Pool]:
    """Yield a pool for each directive in these files that passes requests on."""
    for text in texts:
        pools: list[list[str]] = []
        blocks: list[list[str] | None] = []
        """For each open block, the addresses of its directive; None if that isn't a proxy's."""
        for name, *arguments in _split_lines(text):
            addresses = [
                _NETWORK_PREFIX.sub("", word)
                for word in arguments
                if word != "{" and not word.startswith(_MATCHER_PREFIXES)
            ]
            if _is_unread(name, arguments):
                yield UNKNOWN_POOL
            elif name in _PROXY_DIRECTIVES:
                pools.append(addresses)
            elif name in _MEMBER_DIRECTIVES and blocks and blocks[-1] is not None:
                blocks[-1] += addresses
            if (name, *arguments)[-1] == "{":
                blocks.append(addresses if name in _PROXY_DIRECTIVES else None)
            elif name == "}" and blocks:
                blocks.pop()
        yield from (Pool(tuple(addresses)) for addresses in pools)
        if blocks or _JSON.match(text):
            yield UNKNOWN_POOL


def _is_unread(name: str, arguments: Sequence[str]) -> bool:
    """Return True for a line that may have upstreams, but whose words aren't simply addresses."""
    is_variable = name.startswith("{$") and not arguments
    # In version 1, a path comes first. Any other `proxy` is a plugin's directive, or a mere name.
    is_other_proxy = name == "proxy" and not "".join(arguments).startswith("/")
    has_block_inside = name in _PROXY_DIRECTIVES and any(
        word.startswith("{") and not word.startswith("{$") for word in arguments[:-1]
    )
    has_further_directive = any(word in _PROXY_DIRECTIVES[:2] for word in arguments)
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
