"""Decides which parts of a variable, a command or a label are private, and get a fingerprint.

    redis-cli -h cache -a hunter ping        redis-cli -h cache -a HIDDEN ping
    postgres://me:Pw7@db:5432/shop?ssl=1     postgres://me:HIDDEN@db:5432/HIDDEN

The first of these that applies to a character decides:

1. Public: a fingerprint, a template's syntax, and what simswarm reads (`analyzed_words.py`).
2. Private: a value whose name marks it as a secret, unless it is the address of a service.
3. Private: the password, the path and the query of a URL.
4. Public: a host with its scheme and port, and a command's reference to a variable.
5. The rest is split into words. A word is public if it is a declared name, a flag, a file's path or
   a short number. A plain lowercase word is public if it stands alone, isn't a flag's value, and
   isn't a known secret. Any other word is private.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from simswarm.files.secret_values import (
    MIN_SECRET_LENGTH,
    extract_value_name,
    find_named_values,
    is_password_flag,
    is_secret,
)
from simswarm.scenario.analyzed_words import (
    ANALYZED_PHRASES,
    is_analyzed_label,
    is_analyzed_variable,
    is_analyzed_word,
)
from simswarm.scenario.host_names import hash_host_names, is_host_key, list_hosts, normalize_key
from simswarm.scenario.redaction import FINGERPRINT
from simswarm.scenario.unset_variables import PLACEHOLDER_PREFIX
from simswarm.swarm.agent.container import SECRETS_DIRECTORY

WORD_BREAK = "\0"
"""Joins the arguments of a command, which may contain white space."""
TextKind = Literal["variable", "command", "label"]
Span = tuple[int, int]
_UNDECIDED, _KEPT, _HIDDEN, _NAMED, _PRIVATE = b".khnp"
"""The marks of characters. A hidden one is part of a fingerprint already."""

_ACTION = re.compile(r"\{\{.{0,999}?\}\}", re.DOTALL)
_LITERAL = re.compile(
    r"""(?:secret|config|env|Labels|printf)\s+"[\w%./-]+"|/\*|\*/|[.$]\w+|[a-z]+\b"""
    r"""|(?P<literal>"(?:\\.|[^"\\])*"|`[^`]*`|\w+)"""
)
"""A token of a template's action. What isn't a name there is treated like any other text."""
_ESCAPE = re.compile(r"\\(?:u\w{4}|.)")
"""An escape in a template's string. Swarm refuses the template if half of one is replaced."""
_PLACEHOLDER = re.compile(rf"{PLACEHOLDER_PREFIX}[a-z0-9-]+")
_ASSIGNED = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]+)"
    r"""(?=(?P<sign>=|[ \t]+|\0)(?P<value>(?<=\0)[^\0]+|[^\s\0"';,]{1,200}))"""
)
"""A word with what follows it: `name=value`, `--flag value`, or a whole argument."""
_URL = re.compile(
    r"(?:(?P<scheme>(?<![\w+:.-])[A-Za-z][\w+:.-]*://)(?:(?P<token>[^\s\0/:]+)@)?"
    r"""|(?<![^\s\0"'=])(?=[\w.-]+:[^\s\0]+@[\w.-]+[\s\0:/(,;"']))"""
    r"(?:(?P<user>[^\s\0/:@]*):(?P<password>(?:(?!://)[^\s\0])+)@)?"
    r"(?P<host>[\w.{}$-]*(?::[0-9]{1,5}\b)*)"
)
"""A URL up to its port, or the same without a scheme: `me:PASSWORD@db:5432`."""
_URL_REST = re.compile(r"""[/?#:][^\s\0"'`\\;&|()<>,]*""")
_REFERENCE = re.compile(
    r"\$(?:\{\w+(?::?[-+=?])?|\()|(?<!\w)\$(?:[A-Z_][A-Z0-9_]*\b|[a-z_]+\b|[0-9]\b|[!?@#$*])"
)
_CHUNK = re.compile(r"[^\s\0\2]+\x02?")
_WORD = re.compile(
    r"(?P<key>(?:--[\w.-]+|-[DE][\w-]+\.[\w.-]+|(?!-p)[A-Za-z._-]+|[A-Z0-9_]+|[a-z0-9][a-z0-9_.-]*)"
    r"=(?![=\s\0]|$))"
    r"""|[^\s\0\1\2"'`\\;&|()<>\[\]{},]+|\1+"""
)
"""The key of a `key=value`, or a word between separators."""
_FLAG_VALUE = re.compile(r"""(?<![^\s\0"'])(?<!sh[ \0])--?[A-Za-z][\w.-]*(=|[ \t\0]+)[\\"']*""")
_PLAIN = re.compile(r"[._]?[a-z]+([._-]+[a-z]+)*[._:-]?")
_ALONE = re.compile(r"""(["']?)[\w.:-]+\1\x02?""")
_ALONE_IN_COMMAND = re.compile(r"""["']*(\w+=["']*)?[\w.:-]+["';]*\x02?|[\w-]+\)["';]*""")
_OPERATOR = re.compile(r"\W{1,3}|[a-z][-+][0-9]")
_FLAG = re.compile(r"--[A-Za-z][\w.-]*=?|-[A-Za-z]{1,4}-?|-(?!p)[a-z][a-z._-]*")
_NUMBER = re.compile(r"[-+:v]?[0-9]{1,5}([.:][0-9]{1,5}){0,4}(/[0-9]{1,3}|%|(?i:[kmgt]i?b?))?")
_DURATION = re.compile(r"([0-9.]{1,5}(ms|s|m|h|d)){1,3}")
_GENERATED_PART = r"(.*?[A-Z]){3}|.*/(?=\w*[A-Z])(?=\w*[a-z])(?=\w*[0-9])\w{8}"
_PATH = re.compile(rf"(?!{_GENERATED_PART})(\.{{0,2}}|~|bin)/[\w./*:$-]*")
_FILE = re.compile(r"[\w./-]+\.(sh|py|js|rb|php|jar|conf|cfg|ini|json|toml|ya?ml)")
_DOMAIN = re.compile(r"([a-z0-9-]+\.){2,}[a-z]{2,6}")
_MAX_PUBLIC_LENGTH = 255
_PUBLIC_FORMS = (_OPERATOR, _FLAG, _NUMBER, _DURATION, _PATH, _FILE, _DOMAIN)


@dataclass(slots=True)
class Vocabulary:
    """The words to which a scenario gives a meaning."""

    names: set[str] = field(default_factory=set)
    """The lowercase words of the strings that Swarm interprets, such as names and images."""
    selected_labels: set[str] = field(default_factory=set)
    """The keys of the labels by which a flow or a proxy selects services."""
    secrets: set[str] = field(default_factory=set)
    """The values that a name marks as secrets."""
    needed_variables: set[tuple[str, str]] = field(default_factory=set)
    """The name and the value of each variable that is part of a string that Swarm interprets."""


class PrivatePart(NamedTuple):
    """The position of a private part in its text."""

    start: int
    end: int
    is_named: bool
    """True if a name marks it as a secret."""


def find_private_parts(
    kind: TextKind, name: str, text: str, known: Vocabulary
) -> list[PrivatePart]:
    """Return the private parts of a text, in order.

    Args:
        kind: The kind of the text. The options of drivers count as labels.
        name: The name of the variable, or the key of the label; empty for a command.
        text: The value, or the arguments of the command, joined by `WORD_BREAK`.
        known: What the scenario says about its words.
    """
    if kind == "variable" and is_analyzed_variable(name, text):
        return []
    if kind == "label" and (is_analyzed_label(name, text) or name in known.selected_labels):
        return []
    marks = _Marks(text)
    marks.add(_HIDDEN, (found.span() for found in FINGERPRINT.finditer(text)))
    marks.add(_KEPT, _find_analyzed_parts(name, text))
    marks.add(_NAMED, _find_named_secrets(kind, name, text, known))
    hosts = list_hosts(name, text.replace(WORD_BREAK, " "), known.names)
    for mark, span in _split_addresses(text, hosts):
        marks.add(mark, [span])
    if kind == "command":
        marks.add(_KEPT, (found.span() for found in _REFERENCE.finditer(text)))
    marks.add(_PRIVATE, _find_private_words(kind, text, marks.get_rest(), known))
    return marks.list_private_parts()


def find_private_parts_of_template(text: str, known: Vocabulary) -> list[PrivatePart]:
    """Return the text between the actions of a config's template, and their private words."""
    marks = _Marks(text)
    marks.add(_HIDDEN, (found.span() for found in FINGERPRINT.finditer(text)))
    for action in _ACTION.finditer(text):
        words = find_private_parts("label", "", action[0], known)
        marks.add(_PRIVATE, ((action.start() + at.start, action.start() + at.end) for at in words))
        marks.add(_KEPT, [action.span()])
    # An action may trim the white space next to it, and Swarm refuses one that isn't closed.
    marks.add(_KEPT, (found.span() for found in re.finditer(r"(?<!\s)\s*\{\{|\}\}\s*", text)))
    marks.add(_PRIVATE, [(0, len(text))])
    return marks.list_private_parts()


class _Marks:
    """The decision for each character of a text. The first decision stands."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._marks = bytearray([_UNDECIDED] * len(text))

    def add(self, mark: int, spans: Iterable[Span]) -> None:
        for start, end in spans:
            self._marks[start:end] = self._marks[start:end].replace(b".", bytes([mark]))

    def get_rest(self) -> str:
        r"""Return the text with `\1` for each hidden character, and `\2` for each kept one."""
        pairs = zip(self._text, self._marks, strict=True)
        return "".join({_UNDECIDED: own, _KEPT: "\2"}.get(mark, "\1") for own, mark in pairs)

    def list_private_parts(self) -> list[PrivatePart]:
        runs = re.finditer(b"n+|p+", self._marks)
        return [PrivatePart(*run.span(), run[0][0] == _NAMED) for run in runs]


def _find_template_syntax(text: str) -> Iterator[Span]:
    """Yield the parts of a template's actions that aren't literal text."""
    for action in _ACTION.finditer(text):
        yield from (found.span() for found in _ESCAPE.finditer(text, *action.span()))
        start = action.start()
        for token in _LITERAL.finditer(text, *action.span()):
            if token["literal"]:
                yield start, token.start()
                start = token.end()
        yield start, action.end()


def _find_analyzed_parts(name: str, text: str) -> Iterator[Span]:
    yield from _find_template_syntax(text)
    # Swarm refuses a template that isn't closed.
    yield from (found.span() for found in re.finditer(r"\{\{", text))
    yield from (found.span() for found in _PLACEHOLDER.finditer(text))
    offset = len(name) + 1
    for found in ANALYZED_PHRASES.finditer(f"{name}={text}"):
        yield max(found.start() - offset, 0), max(found.end() - offset, 0)


def _find_named_secrets(kind: TextKind, name: str, text: str, known: Vocabulary) -> Iterator[Span]:
    name = extract_value_name(name) if kind == "label" else name
    named = list(find_named_values(text.replace(WORD_BREAK, "\n")))
    is_path = text.startswith(SECRETS_DIRECTORY if kind == "variable" else "/")
    if is_secret(name, text if kind == "variable" else "any value") and not is_path:
        named.append((0, len(text), name))
    for found in _ASSIGNED.finditer(text):
        key, value = extract_value_name(found["name"]), found["value"]
        is_marked = is_secret(key, "any") if found["sign"] == "=" else is_password_flag(found[0])
        if is_marked and not (value.startswith(("-", "$")) or _PATH.fullmatch(value)):
            named.append((*found.span("value"), key if found["sign"] == "=" else "PASSWORD"))
    for start, end, key in named:
        value = text[start:end]
        if is_secret(key, value) and not hash_host_names(key, value, known.names):
            yield start, end


def _split_addresses(text: str, hosts: Iterable[str]) -> Iterator[tuple[int, Span]]:
    """Yield the mark and the position of each part of a URL, or of a host's address."""
    for url in _URL.finditer(f"{text} "):
        yield _NAMED, url.span("password")
        yield _PRIVATE, url.span("token")
        if url["user"] and not _PLAIN.fullmatch(url["user"]):
            yield _PRIVATE, url.span("user")
        yield _KEPT, url.span()
        if url["host"]:  # Without a host, the path is a file's.
            yield from _split_path(text, url.end())
    for host in dict.fromkeys(hosts):
        pattern = rf"((?<==)tcp:|@)?(?<![\w.-]){re.escape(host)}(:[0-9]{{1,5}}\b)*(?![\w.-])"
        for found in re.finditer(pattern, text):
            yield _KEPT, found.span()
            yield from _split_path(text, found.end())


def _split_path(text: str, start: int) -> Iterator[tuple[int, Span]]:
    if path := _URL_REST.match(text, start):
        yield _KEPT, (start, start + 1)
        yield _PRIVATE, (start + 1, path.end())


def _find_private_words(kind: TextKind, text: str, rest: str, known: Vocabulary) -> Iterator[Span]:
    """Yield the private words of `rest`, which is the undecided part of `text`."""
    flag_values = {found.end() for found in _FLAG_VALUE.finditer(text)}
    for chunk in _CHUNK.finditer(rest):
        # A password may consist of plain words and punctuation.
        is_alone = bool((_ALONE_IN_COMMAND if kind == "command" else _ALONE).fullmatch(chunk[0]))
        for token in _WORD.finditer(rest, *chunk.span()):
            word, (start, end) = token[0], token.span()
            may_be_plain = is_alone and start not in flag_values
            if token["key"] or _is_public(word, known, may_be_plain=may_be_plain):
                continue
            if re.match("-[A-Za-z]", word):  # as in `-pPASSWORD`
                start += 2
                if _is_public(word[2:], known, may_be_plain=False):
                    continue
            # The `=` before a host tells the inference where the host begins.
            yield start, end - 1 if rest.startswith("=\2", end - 1) else end


def _is_public(word: str, known: Vocabulary, *, may_be_plain: bool) -> bool:
    if len(word) > _MAX_PUBLIC_LENGTH:
        return False
    if word.lower() in known.names or is_analyzed_word(word):
        return True
    if len(word) >= MIN_SECRET_LENGTH and not known.secrets.isdisjoint((word, word[2:])):
        return False
    takes_host = re.fullmatch("-[A-Za-z.]+", word) and is_host_key(normalize_key(word))
    is_plain = may_be_plain and _PLAIN.fullmatch(word)
    return bool(takes_host or is_plain or any(form.fullmatch(word) for form in _PUBLIC_FORMS))
