"""A Go template renderer, for `--format` options and for templates in service specs.

    {{.ID}}: {{.Spec.Name}}   {{json .Spec.Labels}}   {{range .Ports}}{{.}} {{end}}

Supported are text, fields, variables, `range`, `if`, `with`, `else`, pipes, parentheses, and
Docker's functions. `define`, `template` and `block` are refused as unsupported.

Source: Go's documentation of text/template; docker/cli templates/templates.go (functions).
"""

from __future__ import annotations

import json
import re
from collections import ChainMap, deque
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
_CONSTANTS = {"true": True, "false": False, "nil": None}
_UNSUPPORTED = ("define", "template", "block", "break", "continue")


class BadTemplate(SimswarmError):
    """A Go template is invalid or refers to a missing field; the error text matches Go's."""

    code = "invalid argument"


class Struct(dict[str, Any]):
    """A Go struct value: a dict of fields, with methods and a type name for error messages."""

    __slots__ = ("methods", "type")

    def __init__(
        self, type: str, fields: Mapping[str, Any], **methods: Callable[..., object]
    ) -> None:
        super().__init__(fields)
        self.type = type
        self.methods = methods


@dataclass(frozen=True, slots=True)
class Typed:
    """A value with a Go type, which determines how it is printed."""

    type: str
    value: Any
    """A scalar, bytes, a `NilPointer`, or a list, dict or `Struct` of typed values."""
    text: str
    json: Any
    is_true: bool

    def __bool__(self) -> bool:
        return self.is_true


class NilPointer(NamedTuple):
    """A nil Go pointer, with the field names of the type it would point to."""

    fields: frozenset[str]


class Token(NamedTuple):
    """A lexical token inside a template action (`{{ … }}`)."""

    kind: str
    text: str


class Action(NamedTuple):
    """A Go template action: the tokens between `{{` and `}}`."""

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
    """The evaluation context of an action: the dot, the variables and the functions."""

    dot: Any
    variables: ChainMap[str, Any]
    functions: Functions

    def inside(self, dot: Any) -> Scope:
        """Return a child scope for a block. Variables declared in it are local to the block."""
        return Scope(dot, self.variables.new_child(), self.functions)


class _ParseError(Exception):
    """A syntax error in a template, with the same error text as in Go."""


class _RenderError(Exception):
    """A template refers to a missing field or function; the error text resembles Go's.

    `path`: the expression, if known. `offset`: the position of the missing part in it.
    """

    def __init__(self, message: str, path: str = "", offset: int = 0) -> None:
        super().__init__(message)
        self.path = path
        self.offset = offset


def render(template: str, value: Any, name: str = "", functions: Functions = _NO_FUNCTIONS) -> str:
    """Render a template with a value. `name` is the template's name in errors.

    `functions` are added to Docker's; they report errors by raising `SimswarmError`.

    Raises:
        BadTemplate: The template is invalid, or uses a missing field.
        Unsupported: The template is valid in Go, but uses an unsupported part of the language.
    """
    parts = parse_template(template, name, functions)
    try:
        return _render_parts(
            parts, Scope(value, ChainMap({"$": value}), {**FUNCTIONS, **functions})
        )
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
        BadTemplate: The template is invalid.
        Unsupported: The template is valid in Go, but uses an unsupported part of the language.
    """
    try:
        return _parse_template_parts(template, functions)
    except _ParseError as error:
        raise BadTemplate(f"template: {name}:1: {error}") from None


def _parse_template_parts(template: str, functions: Functions) -> Part:
    pieces: deque[str | Action] = deque()
    position = 0
    trims = False
    for match in _ACTION.finditer(template):
        text = template[position : match.start()]
        text = text.lstrip() if trims else text
        pieces.append(text.rstrip() if match[1] else text)
        if not match[2].strip().startswith("/*"):
            pieces.append(Action(_tokenize_action(match[2], functions)))
        position = match.end()
        trims = bool(match[3])
    rest = template[position:]
    if "{{" in rest:
        raise _ParseError("unclosed action")
    pieces.append(rest.lstrip() if trims else rest)
    parts = _parse_parts(pieces, 0)
    if pieces:
        raise _ParseError("unexpected {{end}}")
    return parts


def _tokenize_action(action: str, functions: Functions) -> tuple[Token, ...]:
    tokens: list[Token] = []
    position = 0
    action = action.strip()
    while position < len(action):
        match = _TOKEN.match(action, position)
        if match is None:
            symbol = action[position:].strip()[:1]
            raise _ParseError(f'unexpected "{symbol}" in command')
        token = Token(str(match.lastgroup), match.group(str(match.lastgroup)))
        if token.kind == "number" and not _fits_64_bits(token.text):
            raise _ParseError(f'integer overflow: "{token.text}"')
        tokens.append(token)
        position = match.end()
        if token.kind == "word" and action[position : position + 1] == ".":
            raise _ParseError("unexpected <.> in operand")
    if not tokens:
        raise _ParseError("missing value for command")
    word = tokens[0].text
    if word in _UNSUPPORTED:
        feature = f"'{word}' in a template"
        raise Unsupported(f"{feature} is not supported yet", feature=feature)
    for token in tokens:
        known = (*_KEYWORDS, *_CONSTANTS, *FUNCTIONS, *functions)
        if token.kind == "word" and token.text not in known:
            raise _ParseError(f'function "{token.text}" not defined')
    return tuple(tokens)


def _fits_64_bits(number: str) -> bool:
    """Return True if a number fits into 64 bits, signed or unsigned."""
    return "." in number or (len(number) <= 20 and -(2**63) <= int(number) < 2**64)


def _parse_parts(remaining: deque[str | Action], depth: int) -> Part:
    """Consume text and actions up to the end of this block, and parse them into nested blocks."""
    if depth > DEPTH_LIMIT:
        raise _ParseError("nested too deeply")
    parts: list[str | Action | Block] = []
    while remaining:
        piece = remaining[0]
        word = None if isinstance(piece, str) else piece.tokens[0].text
        if word in ("end", "else"):
            break
        remaining.popleft()
        if isinstance(piece, Action) and word in _KEYWORDS:
            parts.append(_parse_block(piece.tokens, remaining, depth))
        elif piece:
            parts.append(piece)
    return tuple(parts)


def _parse_block(opening: tuple[Token, ...], remaining: deque[str | Action], depth: int) -> Block:
    word = opening[0].text
    condition = opening[1:]
    if not condition:
        raise _ParseError(f"missing value for {word}")
    body = _parse_parts(remaining, depth + 1)
    otherwise: Part = ()
    closing = _pop_terminator(remaining)
    if closing[0].text == "else":
        if len(closing) > 1:  # else if …: a block of its own, with the same end
            otherwise = (_parse_block(closing[1:], remaining, depth + 1),)
        else:
            otherwise = _parse_parts(remaining, depth + 1)
            _pop_terminator(remaining)
    return Block(word, condition, body, otherwise)


def _pop_terminator(remaining: deque[str | Action]) -> tuple[Token, ...]:
    """Consume and return the `end` or `else` keyword that closes a block."""
    piece = remaining.popleft() if remaining else ""
    if isinstance(piece, str):
        raise _ParseError("unexpected EOF")
    return piece.tokens


# ── rendering ────────────────────────────────────────────────────────────────────────────────


def _render_parts(parts: Part, scope: Scope) -> str:
    output: list[str] = []
    for part in parts:
        if isinstance(part, str):
            output.append(part)
        elif isinstance(part, Block):
            output.append(_render_block(part, scope))
        else:
            names, tokens = _split_declaration(part.tokens)
            value = _eval_pipeline(tokens, scope)
            if names:
                _assign_variables(part.tokens, names, (value,), scope)
            else:
                output.append(format_go_value(value))
    return "".join(output)


def _render_block(block: Block, scope: Scope) -> str:
    names, condition = _split_declaration(block.condition)
    value = _eval_pipeline(condition, scope)
    if not value:
        return _render_parts(block.otherwise, scope.inside(scope.dot))
    if block.word in ("if", "with"):
        inside = scope.inside(value if block.word == "with" else scope.dot)
        _assign_variables(block.condition, names, (value,), inside)
        return _render_parts(block.body, inside)
    value = _unwrap_typed_value(value)
    if isinstance(value, Mapping):
        items = [(key, value[key]) for key in sorted(value)]
    elif isinstance(value, Sequence) and not isinstance(value, str):
        items = list(enumerate(value))
    else:
        raise _RenderError(f"range can't iterate over {format_go_value(value)}")
    output = []
    for item in items:
        inside = scope.inside(item[1])
        _assign_variables(block.condition, names, item[-len(names) :] if names else (), inside)
        output.append(_render_parts(block.body, inside))
    return "".join(output)


def _split_declaration(tokens: tuple[Token, ...]) -> tuple[tuple[str, ...], tuple[Token, ...]]:
    """Split `$key, $value := .Labels` into the variable names and the remaining tokens."""
    for at, token in enumerate(tokens[:4]):
        if token.kind == "sign" and token.text in (":=", "="):
            return tuple(token.text for token in tokens[:at:2]), tokens[at + 1 :]
    return (), tokens


def _assign_variables(
    tokens: tuple[Token, ...], names: Sequence[str], values: Sequence[Any], scope: Scope
) -> None:
    """Declare variables (`:=`), or assign to existing ones (`=`)."""
    for name, value in zip(names, values, strict=False):
        place = scope.variables.maps[0]
        if Token("sign", "=") in tokens:
            place = next((map for map in scope.variables.maps if name in map), place)
        place[name] = value


def _eval_pipeline(tokens: tuple[Token, ...], scope: Scope) -> Any:
    stages: list[list[Token]] = [[]]
    depth = 0
    for token in tokens:
        depth += {"(": 1, ")": -1}.get(token.text, 0) if token.kind == "sign" else 0
        if token == Token("sign", "|") and not depth:
            stages.append([])
        else:
            stages[-1].append(token)
    value = _eval_command(stages[0], scope, ())
    for stage in stages[1:]:
        value = _eval_command(stage, scope, (value,))
    return value


def _eval_command(tokens: list[Token], scope: Scope, last: tuple[Any, ...]) -> Any:
    """Evaluate a function call, or a single value."""
    if not tokens:
        raise _RenderError("missing value for command")
    name = tokens[0]
    if name.kind == "word" and name.text not in _CONSTANTS:
        function = scope.functions[name.text]
        arguments = (*_eval_operands(tokens[1:], scope), *last)
        if name.text not in _FUNCTIONS_WITH_TYPED_ARGUMENTS:
            arguments = tuple(map(_unwrap_typed_value, arguments))
        try:
            return function(*arguments)
        except SimswarmError as error:
            call = " ".join(token.text for token in tokens)
            raise _RenderError(f"error calling {name.text}: {error.message}", call) from None
        except (TypeError, ValueError, LookupError, AttributeError):
            raise _RenderError(f"error calling {name.text}: wrong arguments") from None
    values = _eval_operands(tokens, scope)
    if callable(values[0]):
        try:
            return values[0](*values[1:], *last)
        except TypeError:
            raise _RenderError(f"wrong arguments for {name.text.removeprefix('.')}") from None
    if len(values) != 1 or last:
        raise _RenderError("can't give argument to non-function")
    return values[0]


def _eval_operands(tokens: list[Token], scope: Scope) -> list[Any]:
    values: list[Any] = []
    at = 0
    while at < len(tokens):
        token = tokens[at]
        at += 1
        if token == Token("sign", "("):
            depth = 1
            begin = at
            while at < len(tokens) and depth:
                depth += {"(": 1, ")": -1}.get(tokens[at].text, 0)
                at += 1
            if depth:
                raise _RenderError("unclosed left paren")
            value = _eval_pipeline(tuple(tokens[begin : at - 1]), scope)
            if at < len(tokens) and tokens[at].kind == "field" and tokens[at].text != ".":
                value = _eval_field(value, tokens[at].text)
                at += 1
            values.append(value)
        else:
            values.append(_eval_operand(token, scope))
    return values


def _eval_operand(token: Token, scope: Scope) -> Any:
    match token.kind:
        case "field":
            return scope.dot if token.text == "." else _eval_field(scope.dot, token.text)
        case "variable":
            name, dot, path = token.text.partition(".")
            if name not in scope.variables:
                raise _RenderError(f'undefined variable "{name}"')
            value = scope.variables[name]
            return _eval_field(value, dot + path) if dot else value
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
            return _CONSTANTS[token.text]
    raise _RenderError(f"unexpected {token.text}")


def _eval_field(value: Any, path: str) -> Any:
    names = path.split(".")[1:]
    at = len(names[0]) + 1 if len(names) > 1 else 0  # Go points at the second name of a chain
    for name in names:
        inside = _unwrap_typed_value(value)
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


def _unwrap_typed_value(value: Any) -> Any:
    return value.value if isinstance(value, Typed) else value


def format_go_value(value: Any) -> str:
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
            inside = " ".join(f"{key}:{format_go_value(value[key])}" for key in sorted(value))
            return f"map[{inside}]"
        case list() | tuple():
            return f"[{' '.join(format_go_value(item) for item in value)}]"
    return str(value)


def to_json(value: Any) -> str:
    """Encode a value as JSON like Go: without spaces, and with `<`, `>` and `&` escaped."""
    text = json.dumps(
        value, separators=(",", ":"), ensure_ascii=False, default=lambda typed: typed.json
    )
    for symbol in "<>&\u2028\u2029":
        text = text.replace(symbol, f"\\u{ord(symbol):04x}")
    return text


def _template_func_index(value: Any, *keys: Any) -> Any:
    for key in map(_unwrap_typed_value, keys):
        value = _unwrap_typed_value(value)
        value = value.get(key, "") if isinstance(value, Mapping) else value[key]
    return value


def _template_func_title(text: str) -> str:
    return re.sub(r"\b\w", lambda match: match[0].upper(), text)


def _template_func_pad(text: str, before: int, after: int) -> str:
    if max(before, after) > PADDING_LIMIT:
        raise Unsupported(
            f"pad adds at most {PADDING_LIMIT:,} spaces, found {max(before, after):,}"
        )
    return " " * before + text + " " * after if text else text


def _template_func_printf(format_string: str, *values: Any) -> str:
    remaining = list(values)

    def substitute(match: re.Match[str]) -> str:
        if match[0] == "%%":
            return "%"
        value = remaining.pop(0)
        (left_aligned, width, verb) = match.groups()
        inside = _unwrap_typed_value(value)
        if verb in "sq" and isinstance(inside, bytes):
            value = inside.decode(errors="replace")
        text = format_go_value(inside if verb == "d" else value)
        text = json.dumps(text, ensure_ascii=False) if verb == "q" else text
        return (text.ljust if left_aligned else text.rjust)(int(width or 0))

    return re.sub(
        r"%%|%(-?)([1-9]\d{0,2})?([svdqt])", substitute, _unwrap_typed_value(format_string)
    )


_FUNCTIONS_WITH_TYPED_ARGUMENTS = (
    "json",
    "print",
    "println",
    "printf",
    "index",
    "not",
    "and",
    "or",
)
"""The functions whose arguments are passed as `Typed` values instead of being unwrapped."""

FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    "json": to_json,
    "join": lambda parts, separator: separator.join(map(_unwrap_typed_value, parts)),
    "split": lambda text, separator: text.split(separator),
    "lower": lambda text: text.lower(),
    "upper": lambda text: text.upper(),
    "title": _template_func_title,
    "pad": _template_func_pad,
    "truncate": lambda text, length: text[:length],
    "println": lambda *values: " ".join(format_go_value(value) for value in values) + "\n",
    "print": lambda *values: "".join(format_go_value(value) for value in values),
    "printf": _template_func_printf,
    "len": len,
    "slice": lambda value, start=0, end=None: value[start:end],
    "index": _template_func_index,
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
