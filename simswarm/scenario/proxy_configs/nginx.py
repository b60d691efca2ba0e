"""Finds the upstreams in an nginx configuration.

Source: the documentation of ngx_http_proxy_module (`proxy_pass`) and ngx_http_upstream_module.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.scenario.proxy_configs.pools import UNKNOWN_POOL, Pool, parse_host

_TOKEN = re.compile(
    r"""\#[^\n]* | "(?:\\.|[^"\\])*+" | '(?:\\.|[^'\\])*+' | [{};]
    | (?:\\. | \$\{[^\s}]{1,99}\} | [^\s{};])++""",
    re.VERBOSE | re.DOTALL,
)
_PASS_DIRECTIVES = ("proxy_pass", "fastcgi_pass", "uwsgi_pass", "scgi_pass", "grpc_pass")
_SCRIPT_DIRECTIVE = re.compile(r"_by_lua|^js_content$|^perl$")
_VARIABLE = re.compile(r"\$(?:\{([a-z0-9_]\w*)\}|([a-z0-9_]\w*))")
"""Matches nginx's own variables. By convention, those that a template replaces are upper case."""
_PATH_VARIABLE = re.compile(r"\$\{?(request_uri|uri|is_args)\b.*")
_UNKNOWN_ADDRESS = "$unknown"
_MAX_EXPANSIONS = 1000
"""The limit for substituting variables in one address; they can refer to each other."""
_MAX_LENGTH = 1000
"""The limit for the length of an address, which substitutions can increase."""


class _Directive(NamedTuple):
    """A statement of a configuration, or the beginning of a block."""

    name: str
    arguments: Sequence[str]
    block: _Directive | None
    """The block that contains the directive."""


def list_includes(text: str) -> list[str]:
    """Return the paths or patterns of the files that a configuration includes."""
    includes = (directive for directive in _parse(text) or () if directive.name == "include")
    return [path for directive in includes for path in directive.arguments]


def find_pools(texts: Sequence[str]) -> Iterator[Pool]:
    """Yield a pool for each directive in these files that passes requests on."""
    directives: list[_Directive] = []
    for text in texts:
        parsed = _parse(text)
        if parsed is None or any(_SCRIPT_DIRECTIVE.search(item.name) for item in parsed):
            yield UNKNOWN_POOL
        directives += parsed or ()
    groups = _read_upstream_blocks(directives)
    variables: defaultdict[str, list[str]] = defaultdict(list)
    for name, arguments, _ in directives:
        if name == "set" and len(arguments) == 2:
            variables[arguments[0].removeprefix("$")].append(arguments[1])
    passes = (directive for directive in directives if directive.name in _PASS_DIRECTIVES)
    for written in dict.fromkeys(" ".join(directive.arguments) for directive in passes):
        # With a variable anywhere in the address, nginx asks its `resolver` while it runs.
        is_static = _VARIABLE.search(written) is None
        for address in _substitute_variables(written, variables):
            yield from groups.get(parse_host(address)) or [Pool((address,), is_static)]


def _parse(text: str) -> list[_Directive] | None:
    """Return the directives of a file, or None if it doesn't have nginx's syntax."""
    directives = []
    block: _Directive | None = None
    words: list[str] = []
    for token in _TOKEN.findall(text):
        if token in (";", "{"):
            if not words:
                return None
            directives.append(_Directive(words[0], words[1:], block))
            block = directives[-1] if token == "{" else block
            words = []
        elif token == "}":
            if words or block is None:
                return None
            block = block.block
        elif not token.startswith("#"):
            words.append(token.strip("\"'"))
    return None if words or block else directives


def _read_upstream_blocks(directives: Sequence[_Directive]) -> dict[str, list[Pool]]:
    """Return the servers of each `upstream` block as a pool, by the block's name."""
    members: defaultdict[str, list[_Directive]] = defaultdict(list)
    for directive in directives:
        if (block := directive.block) and block.name == "upstream" and block.arguments:
            members[block.arguments[0].lower()].append(directive)
    groups = {}
    for name, content in members.items():
        lines = [item.arguments for item in content if item.name == "server" and item.arguments]
        servers = [line for line in lines if "down" not in line[1:]]
        is_static = not all("resolve" in line[1:] for line in servers)
        groups[name] = [Pool(tuple(line[0] for line in servers), is_static)]
        if any(item.name == "include" for item in content):
            groups[name].append(UNKNOWN_POOL)
    return groups


def _substitute_variables(written: str, variables: Mapping[str, Sequence[str]]) -> list[str]:
    """Return an address once for each value that `set` gives to the variables in its host.

    A variable without such a value stays, and the host is then not a name.
    """
    addresses = []
    pending = [written]
    for _ in range(_MAX_EXPANSIONS):
        if not pending or len(pending[0]) > _MAX_LENGTH:
            break
        address = _PATH_VARIABLE.sub("", re.sub("^[^/]*://", "", pending.pop(0)))
        found = _VARIABLE.search(re.split("[:/]", address)[0])
        if found and (values := variables.get(found[1] or found[2])):
            before, after = address[: found.start()], address[found.end() :]
            pending += [
                before + value + after for value in values[: _MAX_EXPANSIONS - len(pending)]
            ]
        else:
            addresses.append(address)
    return [*addresses, *([_UNKNOWN_ADDRESS] if pending else [])]
