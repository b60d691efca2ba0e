"""Render Go templates: those of `--format`, and of a service's environment, mounts and host name.

    {{.ID}}: {{.Spec.Name}}   {{json .Spec.Labels}}   {{range .Ports}}{{.}} {{end}}

Supported are text, fields, variables, `range`, `if`, `with`, `else`, pipes, parentheses, and
Docker's functions. `define`, `template` and `block` are refused as unsupported.

Source: Go's documentation of text/template; docker/cli templates/templates.go (functions).
"""

from __future__ import annotations

import json
import re
from collections import ChainMap
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeAlias

from simswarm.swarm.base.errors import SimswarmError, Unsupported

DEPTH_LIMIT = 50
PADDING_LIMIT = 10_000
_ACTION = re.compile(r"\{\{(- )?(.*?)( -)?\}\}", re.DOTALL)
_TOKEN = re.compile(
    r"""\s*(?:(?P<text>"(?:[^"\\\n]|\\.)*"|`[^`]*`)|(?P<number>[-+]?\d+(?:\.\d+)?)"""
    r"""|(?P<field>(?:\.[A-Za-z_]\w*)+|\.)|(?P<word>[A-Za-z_]\w*)"""
    r"""|(?P<variable>\$\w*(?:\.[A-Za-z_]\w*)*)|(?P<sign>:=|[=,|()]))"""
)


_KEYWORDS = ("if", "with", "range", "else", "end")
_CONSTANTS = ("true", "false", "nil")
_UNSUPPORTED = ("define", "template", "block", "break", "continue")


class BadTemplate(SimswarmError):
    """The template is invalid, or uses a missing field. The message is Go's."""

    code = "invalid argument"


class Struct(dict[str, Any]):
    """A value with a Go type. Its name appears in the error for a missing field."""

    __slots__ = ("methods", "type")

    def __init__(
        self, type: str, fields: Mapping[str, Any], **methods: Callable[..., object]
    ) -> None:
        super().__init__(fields)
        self.type, self.methods = type, methods


@dataclass(frozen=True, slots=True)
class Typed:
    """A value that was decoded into a Go type, which decides how it is printed."""

    type: str
    value: Any
    """A scalar, bytes, a `NilPointer`, or a list, dict or `Struct` of typed values."""
    text: str
    json: Any
    is_true: bool

    def __bool__(self) -> bool:
        return self.is_true


class NilPointer(NamedTuple):
    """A pointer that isn't set, with the names of the fields of its type."""

    fields: frozenset[str]


class Token(NamedTuple):
    """A token of an action."""

    kind: str
    text: str


class Action(NamedTuple):
    """An action: the content of double braces."""

    tokens: tuple[Token, ...]


class Block(NamedTuple):
    """An `if`, `with` or `range` action, with its content."""

    word: str
    condition: tuple[Token, ...]
    body: Part
    otherwise: Part


Functions: TypeAlias = Mapping[str, Callable[..., Any]]
_NO_FUNCTIONS: Functions = {}
Part: TypeAlias = "tuple[str | Action | Block, ...]"


class Scope(NamedTuple):
    """The values that an action sees: the dot, and variables by name."""

    dot: Any
    variables: ChainMap[str, Any]
    functions: Functions

    def inside(self, dot: Any) -> Scope:
        """Return the scope of a block: variables declared there end with it."""
        return Scope(dot, self.variables.new_child(), self.functions)


class _ParseError(Exception):
    """The template is invalid. The message is Go's."""


class _RenderError(Exception):
    """A template uses a missing field or function. The message is close to Go's.

    `path`: the expression, if known. `offset`: the position of the missing part in it.
    """

    def __init__(self, message: str, path: str = "", offset: int = 0) -> None:
        super().__init__(message)
        self.path, self.offset = path, offset


def render(template: str, value: Any, name: str = "", functions: Functions = _NO_FUNCTIONS) -> str:
    """Render a template with a value. `name` is the template's name in errors.

    `functions` are added to Docker's; they report errors by raising `SimswarmError`.

    Raises:
        BadTemplate: the template is invalid, or uses a missing field.
        Unsupported: the template is valid in Go, but uses an unsupported part of the language.
    """
    parts = parse_template(template, name, functions)
    try:
        return _run(parts, Scope(value, ChainMap({"$": value}), {**FUNCTIONS, **functions}))
    except RecursionError:
        raise BadTemplate(f"template: {name}:1: nested too deeply") from None
    except _RenderError as missing:
        path = missing.path or template
        column = template.find(path) + missing.offset
        where = f'template: {name}:1:{column}: executing "{name}" at <{path}>'
        raise BadTemplate(f"{where}: {missing}") from None


def parse_template(template: str, name: str = "", functions: Functions = _NO_FUNCTIONS) -> Part:
    """Parse a template.

    Raises:
        BadTemplate: the template is invalid.
        Unsupported: the template is valid in Go, but uses an unsupported part of the language.
    """
    try:
        return _parse(template, functions)
    except _ParseError as error:
        raise BadTemplate(f"template: {name}:1: {error}") from None


def _parse(template: str, functions: Functions) -> Part:
    pieces: list[str | Action] = []
    at, trims = 0, False
    for found in _ACTION.finditer(template):
        text = template[at : found.start()]
        text = text.lstrip() if trims else text
        pieces.append(text.rstrip() if found[1] else text)
        if not found[2].strip().startswith("/*"):
            pieces.append(Action(_tokens(found[2], functions)))
        at, trims = found.end(), bool(found[3])
    rest = template[at:]
    if "{{" in rest:
        raise _ParseError("unclosed action")
    pieces.append(rest.lstrip() if trims else rest)
    parser = _BlockParser(pieces)
    parts = parser.read(0)
    if parser.remaining:
        raise _ParseError("unexpected {{end}}")
    return parts


def _tokens(action: str, functions: Functions) -> tuple[Token, ...]:
    found: list[Token] = []
    at, action = 0, action.strip()
    while at < len(action):
        match = _TOKEN.match(action, at)
        if match is None or match.end() == at:
            symbol = action[at:].strip()[:1]
            raise _ParseError(f'unexpected "{symbol}" in command')
        token = Token(str(match.lastgroup), match.group(str(match.lastgroup)))
        if token.kind == "number" and not _fits_64_bits(token.text):
            raise _ParseError(f'integer overflow: "{token.text}"')
        found.append(token)
        at = match.end()
        if token.kind == "word" and action[at : at + 1] == ".":
            raise _ParseError("unexpected <.> in operand")
    if not found:
        raise _ParseError("missing value for command")
    word = found[0].text
    if word in _UNSUPPORTED:
        raise Unsupported(f"'{word}' in a template is not supported yet")
    for token in found:
        known = (*_KEYWORDS, *_CONSTANTS, *FUNCTIONS, *functions)
        if token.kind == "word" and token.text not in known:
            raise _ParseError(f'function "{token.text}" not defined')
    return tuple(found)


def _fits_64_bits(number: str) -> bool:
    """True if a number fits into 64 bits, signed or unsigned."""
    return "." in number or (len(number) <= 20 and -(2**63) <= int(number) < 2**64)


class _BlockParser:
    """Parses a sequence of text and actions into nested blocks."""

    __slots__ = ("remaining",)

    def __init__(self, pieces: list[str | Action]) -> None:
        self.remaining = pieces[::-1]

    def read(self, depth: int) -> Part:
        """Parse everything up to the end of this block."""
        if depth > DEPTH_LIMIT:
            raise _ParseError("nested too deeply")
        parts: list[str | Action | Block] = []
        while self.remaining:
            piece = self.remaining[-1]
            if isinstance(piece, str) or piece.tokens[0].text not in _KEYWORDS:
                self.remaining.pop()
                if piece:
                    parts.append(piece)
                continue
            word = piece.tokens[0].text
            if word in ("end", "else"):
                return tuple(parts)
            self.remaining.pop()
            parts.append(self._block(word, piece.tokens[1:], depth))
        return tuple(parts)

    def _block(self, word: str, condition: tuple[Token, ...], depth: int) -> Block:
        if not condition:
            raise _ParseError(f"missing value for {word}")
        body = self.read(depth + 1)
        otherwise: Part = ()
        closing = self._closing()
        if closing[0].text == "else":
            if len(closing) > 1:  # else if …: a block of its own, with the same end
                inner = self._block(closing[1].text, closing[2:], depth + 1)
                return Block(word, condition, body, (inner,))
            otherwise = self.read(depth + 1)
            self._closing()
        return Block(word, condition, body, otherwise)

    def _closing(self) -> tuple[Token, ...]:
        """Return the `end` or `else` that ends a block."""
        piece = self.remaining.pop() if self.remaining else ""
        if isinstance(piece, str):
            raise _ParseError("unexpected EOF")
        return piece.tokens


# ── rendering ────────────────────────────────────────────────────────────────────────────────


def _run(parts: Part, scope: Scope) -> str:
    output: list[str] = []
    for part in parts:
        if isinstance(part, str):
            output.append(part)
        elif isinstance(part, Block):
            output.append(_run_block(part, scope))
        else:
            names, tokens = _declared(part.tokens)
            value = _pipeline(tokens, scope)
            if names:
                _assign(part.tokens, names, (value,), scope)
            else:
                output.append(shown(value))
    return "".join(output)


def _run_block(block: Block, scope: Scope) -> str:
    names, condition = _declared(block.condition)
    value = _pipeline(condition, scope)
    if not value:
        return _run(block.otherwise, scope.inside(scope.dot))
    if block.word in ("if", "with"):
        inside = scope.inside(value if block.word == "with" else scope.dot)
        _assign(block.condition, names, (value,), inside)
        return _run(block.body, inside)
    value = _untyped(value)
    if isinstance(value, Mapping):
        items = [(key, value[key]) for key in sorted(value)]
    elif isinstance(value, Sequence) and not isinstance(value, str):
        items = list(enumerate(value))
    else:
        raise _RenderError(f"range can't iterate over {shown(value)}")
    output = []
    for item in items:
        inside = scope.inside(item[1])
        _assign(block.condition, names, item[-len(names) :] if names else (), inside)
        output.append(_run(block.body, inside))
    return "".join(output)


def _declared(tokens: tuple[Token, ...]) -> tuple[tuple[str, ...], tuple[Token, ...]]:
    """Divide `$key, $value := .Labels` into the variables and the rest."""
    for at, token in enumerate(tokens[:4]):
        if token.kind == "sign" and token.text in (":=", "="):
            return tuple(token.text for token in tokens[:at:2]), tokens[at + 1 :]
    return (), tokens


def _assign(
    tokens: tuple[Token, ...], names: Sequence[str], values: Sequence[Any], scope: Scope
) -> None:
    """Declare variables, or give those that exist a new value."""
    for name, value in zip(names, values, strict=False):
        place = scope.variables.maps[0]
        if Token("sign", "=") in tokens:
            place = next((map for map in scope.variables.maps if name in map), place)
        place[name] = value


def _pipeline(tokens: tuple[Token, ...], scope: Scope) -> Any:
    stages: list[list[Token]] = [[]]
    depth = 0
    for token in tokens:
        depth += {"(": 1, ")": -1}.get(token.text, 0) if token.kind == "sign" else 0
        if token == Token("sign", "|") and not depth:
            stages.append([])
        else:
            stages[-1].append(token)
    value = _command(stages[0], scope, ())
    for stage in stages[1:]:
        value = _command(stage, scope, (value,))
    return value


def _command(tokens: list[Token], scope: Scope, last: tuple[Any, ...]) -> Any:
    """Evaluate a function call, or a single value."""
    if not tokens:
        raise _RenderError("missing value for command")
    name = tokens[0]
    if name.kind == "word" and name.text not in _CONSTANTS:
        function = scope.functions[name.text]
        arguments = (*_operands(tokens[1:], scope), *last)
        if name.text not in _TAKE_ANY_TYPE:
            arguments = tuple(map(_untyped, arguments))
        try:
            return function(*arguments)
        except SimswarmError as error:
            call = " ".join(token.text for token in tokens)
            raise _RenderError(f"error calling {name.text}: {error.message}", call) from None
        except (TypeError, ValueError, LookupError, AttributeError):
            raise _RenderError(f"error calling {name.text}: wrong arguments") from None
    values = _operands(tokens, scope)
    if callable(values[0]):
        try:
            return values[0](*values[1:], *last)
        except TypeError:
            raise _RenderError(f"wrong arguments for {name.text.removeprefix('.')}") from None
    if len(values) != 1 or last:
        raise _RenderError("can't give argument to non-function")
    return values[0]


def _operands(tokens: list[Token], scope: Scope) -> list[Any]:
    values: list[Any] = []
    at = 0
    while at < len(tokens):
        token = tokens[at]
        at += 1
        if token == Token("sign", "("):
            depth, begin = 1, at
            while at < len(tokens) and depth:
                depth += {"(": 1, ")": -1}.get(tokens[at].text, 0)
                at += 1
            if depth:
                raise _RenderError("unclosed left paren")
            value = _pipeline(tuple(tokens[begin : at - 1]), scope)
            if at < len(tokens) and tokens[at].kind == "field" and tokens[at].text != ".":
                value = _field(value, tokens[at].text)
                at += 1
            values.append(value)
        else:
            values.append(_operand(token, scope))
    return values


def _operand(token: Token, scope: Scope) -> Any:
    match token.kind:
        case "field":
            return scope.dot if token.text == "." else _field(scope.dot, token.text)
        case "variable":
            name, dot, path = token.text.partition(".")
            if name not in scope.variables:
                raise _RenderError(f'undefined variable "{name}"')
            value = scope.variables[name]
            return _field(value, dot + path) if dot else value
        case "number":
            return float(token.text) if "." in token.text else int(token.text)
        case "text":
            if token.text[0] == "`":
                return token.text[1:-1]
            try:
                return json.loads(token.text)
            except ValueError:
                raise _RenderError("invalid syntax") from None
        case "word" if token.text in _CONSTANTS:
            return {"true": True, "false": False, "nil": None}[token.text]
    raise _RenderError(f"unexpected {token.text}")


def _field(value: Any, path: str) -> Any:
    names = path.split(".")[1:]
    at = len(names[0]) + 1 if len(names) > 1 else 0  # Go points at the second name of a chain
    for name in names:
        inside = _untyped(value)
        type = value.type if isinstance(value, Typed | Struct) else "interface {}"
        if isinstance(inside, Mapping) and name in inside:
            value = inside[name]
        elif isinstance(inside, Struct) and name in inside.methods:
            return inside.methods[name]
        elif inside is None or (isinstance(inside, NilPointer) and name in inside.fields):
            raise _RenderError(f"nil pointer evaluating {type}.{name}", path, at)
        elif isinstance(inside, Struct) or not isinstance(inside, Mapping):
            raise _RenderError(f"can't evaluate field {name} in type {type}", path, at)
        elif isinstance(value, Typed):
            return None
        else:  # Docker reads plain JSON and expands services with `missingkey=error`
            raise _RenderError(f'map has no entry for key "{name}"', path, at)
    return value


def _untyped(value: Any) -> Any:
    return value.value if isinstance(value, Typed) else value


def shown(value: Any) -> str:
    """Format a value as Go prints it."""
    match value:
        case None:
            return "<no value>"
        case Typed():
            return value.text
        case bool():
            return "true" if value else "false"
        case str():
            return value
        case Mapping():
            inside = " ".join(f"{key}:{shown(value[key])}" for key in sorted(value))
            return f"map[{inside}]"
        case list() | tuple():
            return f"[{' '.join(shown(item) for item in value)}]"
    return str(value)


def to_json(value: Any) -> str:
    """Encode a value as JSON like Go: without spaces, and with `<`, `>` and `&` escaped."""
    text = json.dumps(
        value, separators=(",", ":"), ensure_ascii=False, default=lambda one: one.json
    )
    for symbol in "<>&\u2028\u2029":
        text = text.replace(symbol, f"\\u{ord(symbol):04x}")
    return text


def _index(value: Any, *keys: Any) -> Any:
    for key in map(_untyped, keys):
        value = _untyped(value)
        value = value.get(key, "") if isinstance(value, Mapping) else value[key]
    return value


def _title(text: str) -> str:
    return re.sub(r"\b\w", lambda found: found[0].upper(), text)


def _pad(text: str, before: int, after: int) -> str:
    if max(before, after) > PADDING_LIMIT:
        raise Unsupported(
            f"pad adds at most {PADDING_LIMIT:,} spaces, found {max(before, after):,}"
        )
    return " " * before + text + " " * after if text else text


def _printf(form: str, *values: Any) -> str:
    left = list(values)

    def put(found: re.Match[str]) -> str:
        if found[0] == "%%":
            return "%"
        value, (left_aligned, width, verb) = left.pop(0), found.groups()
        inside = _untyped(value)
        if verb in "sq" and isinstance(inside, bytes):
            value = inside.decode(errors="replace")
        text = shown(inside if verb == "d" else value)
        text = json.dumps(text, ensure_ascii=False) if verb == "q" else text
        return (text.ljust if left_aligned else text.rjust)(int(width or 0))

    return re.sub(r"%%|%(-?)([1-9]\d{0,2})?([svdqt])", put, _untyped(form))


_TAKE_ANY_TYPE = ("json", "print", "println", "printf", "index", "not", "and", "or")
"""Functions that get values with their Go types."""

FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    "json": to_json,
    "join": lambda parts, separator: separator.join(map(_untyped, parts)),
    "split": lambda text, separator: text.split(separator),
    "lower": lambda text: text.lower(),
    "upper": lambda text: text.upper(),
    "title": _title,
    "pad": _pad,
    "truncate": lambda text, length: text[:length],
    "println": lambda *values: " ".join(shown(value) for value in values) + "\n",
    "print": lambda *values: "".join(shown(value) for value in values),
    "printf": _printf,
    "len": len,
    "slice": lambda value, start=0, end=None: value[start:end],
    "index": _index,
    "not": lambda value: not value,
    "and": lambda *values: next((value for value in values if not value), values[-1]),
    "or": lambda *values: next((value for value in values if value), values[-1]),
    "eq": lambda first, *others: any(first == other for other in others),
    "ne": lambda first, other: first != other,
    "lt": lambda first, other: first < other,
    "le": lambda first, other: first <= other,
    "gt": lambda first, other: first > other,
    "ge": lambda first, other: first >= other,
}
