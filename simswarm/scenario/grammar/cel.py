"""Compiles a scenario's conditions, written in CEL, and evaluates them during the run.

CEL is the Common Expression Language. In a condition, a comparison with a value that doesn't exist
(yet) is false. CEL would instead fail the entire expression, so this module evaluates `&&`, `||`,
`!( )` and parentheses itself. Each comparison between these operators (a leaf) is a separate CEL
program, and an error in a leaf counts as false:

    services.web.running == 3 && !(nodes.m9.tasks == 0)
    ╰──────── leaf ─────────╯     ╰───── leaf ──────╯      m9 unknown: !(false) = true

Invariants:
    I1. Only this module depends on the CEL engine.
    I2. Evaluation is a pure function of the values at the condition's paths.
    I3. A refused expression raises `invalid(...)` with the offset of the error in its text.

Names are checked in `references.py`, and the variables are defined in `variables.py`.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Mapping, Sequence
from types import ModuleType
from typing import Annotated, Any, TypeAlias

from simswarm.scenario.grammar.celcost import MACROS, MAX_STEPS, Token, estimate_evaluation_steps
from simswarm.scenario.grammar.forms import CustomSyntax, describe_value, invalid, shorten
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import normalize_image_reference

# `cel` imports its own command line, which takes longer to load than the rest of simswarm.
sys.modules["cel.cli"] = ModuleType("cel.cli")
import cel  # noqa: E402

del sys.modules["cel.cli"]

MAX_LENGTH = 4_000
_TOKEN = re.compile(
    r"""(?P<space>\s+|//[^\n]*)
      | (?P<text>(?:[rR][bB]?|[bB][rR])(?:\"{3}.*?\"{3}|'{3}.*?'{3}|\"[^"\n]*\"|'[^'\n]*')
          |[bB]?(?:\"{3}(?:\\.|[^\\])*?\"{3}|'{3}(?:\\.|[^\\])*?'{3}
                  |\"(?:\\.|[^"\\\n])*\"|'(?:\\.|[^'\\\n])*'))
      | (?P<name>[A-Za-z_][A-Za-z0-9_]*)
      | (?P<number>(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][+-]?\d+)?[uU]?|0[xX][0-9a-fA-F]+[uU]?)
      | (?P<sign>&&|\|\||==|!=|<=|>=|.)
    """,
    re.VERBOSE | re.DOTALL,
)
_KEYWORDS = ("true", "false", "null", "in")
_IMAGE = r"""(?:'[\w./:@-]+'|"[\w./:@-]+")"""
_SERVICE = r"services(?:\.\w+|\[[^\]]*\])"
_IMAGE_LITERALS = re.compile(
    rf"""\.image \s* [=!]= \s* {_IMAGE} (?!\s*[+.])
       | \.image \s+ in \s* \[ (?:{_IMAGE}|[\s,])* \]
       | \.images \[ \s* {_IMAGE} \s* \]
       | (?:^|[(,&|]) \s* {_IMAGE} (?= \s* (?:[=!]=|in) \s* {_SERVICE}\.images?\b(?!\.) )
    """,
    re.VERBOSE,
)
_POSITION = re.compile(r"ERROR: <input>:(\d+):(\d+): (.*)")


class Path(Value, frozen=True):
    """A variable reference in an expression: `nodes.m1.tasks` is ("nodes", "m1", "tasks").

    `open` is True if the rest of the path is computed, so that any value below it may be read.
    `dashed` is the remainder (`-b-c`) of a name such as `a-b-c` that was written without brackets.
    """

    parts: tuple[str, ...]
    offsets: tuple[int, ...]
    open: bool
    dashed: str = ""


class _LeafExpression:
    """A single comparison or function call: a leaf in a condition's boolean expression tree."""

    def __init__(self, source: str, offset: int, paths: tuple[Path, ...]) -> None:
        self.source = source
        self.offset = offset
        self.paths = paths
        normalized = _normalize_images(source)
        self._program = cel.compile(normalized)
        self._read = _find_paths(_tokenize(normalized))
        self._last_variables: dict[str, Any] | None = None
        self._result = False

    def evaluate(self, snapshot: Mapping[str, Any]) -> bool:
        """Return True if the comparison holds; a reference to a missing value makes it False."""
        variables: dict[str, Any] = {}
        for path in self._read:
            _copy_value_at_path(snapshot, variables, path)
        if variables != self._last_variables:
            self._result = self._execute_program(variables) is True
            self._last_variables = variables
        return self._result

    def _execute_program(self, variables: dict[str, Any]) -> object:
        try:
            return self._program.execute(variables)
        except Exception:  # the engine's errors have no common base
            return None

    def check(self, variables: dict[str, Any]) -> None:
        """Raise an error if the expression is too expensive, or isn't boolean for sample values."""
        if estimate_evaluation_steps(_tokenize(self.source), variables) > MAX_STEPS:
            raise invalid(
                "E143",
                "the condition is too expensive to evaluate: nested macros multiply the cost",
                "nest 'all', 'exists', 'map' and 'filter' less deeply, or use shorter lists",
                offset=self.offset,
                length=len(self.source),
            )
        try:
            result = self._program.execute(variables)
        except (KeyError, ZeroDivisionError, IndexError):
            return
        except Exception as error:
            raise self._translate_error(str(error)) from None
        if not isinstance(result, bool):
            raise invalid(
                "E142",
                f"{describe_value(self.source)} is not a boolean expression",
                "add a comparison, such as … >= 1",
                offset=self.offset,
                length=len(self.source),
            )

    def _translate_error(self, text: str) -> Exception:
        if "Undefined variable or function" in text:
            name = text.split("'")[1] if "'" in text else "?"
            message = f"there is no function '{name}' in CEL"
            hint = ""
            place = max(self.source.find(name), 0)
            return invalid("E141", message, hint, offset=self.offset + place, length=len(name))
        message = "type mismatch: " + text.split(". ")[0].split(": ", 1)[-1]
        hint = "time is in seconds (a number), names and states are quoted strings"
        return invalid("E142", message, hint, offset=self.offset, length=len(self.source))


_Predicate: TypeAlias = Callable[[Mapping[str, Any]], bool]
"""A function that evaluates part of a condition against a snapshot."""


class Condition:
    """A boolean CEL expression that is evaluated against a snapshot of the swarm."""

    def __init__(self, source: str) -> None:
        self.source = source
        if len(source) > MAX_LENGTH:
            raise invalid("E140", f"a condition may have at most {MAX_LENGTH} characters")
        _check_syntax(source)
        self.tokens = tuple(_tokenize(source))
        self._leaves: list[_LeafExpression] = []
        self._holds = self._compile_predicate(self.tokens)
        self.paths = tuple(path for leaf in self._leaves for path in leaf.paths)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Condition) and other.source == self.source

    def __hash__(self) -> int:
        return hash(self.source)

    def __repr__(self) -> str:
        return f"Condition({self.source!r})"

    def __reduce__(self) -> tuple[type[Condition], tuple[str]]:
        return (Condition, (self.source,))

    def evaluate(self, snapshot: Mapping[str, Any]) -> bool:
        """Return True if the condition holds.

        Args:
            snapshot: Nested mappings with the variables of `variables.py`. Only the paths that the
                condition references are read, so the mappings may compute their values lazily.
        """
        return self._holds(snapshot)

    def read_values(self, snapshot: Mapping[str, Any]) -> dict[str, object]:
        """Return the variables that the condition names, by path; None for a missing one."""
        values: dict[str, object] = {}
        for path in self.paths:
            value: Any = snapshot
            for part in path.parts:
                value = value[part] if isinstance(value, Mapping) and part in value else None
            values[".".join(path.parts)] = value
        return values

    def check(self, sample: Mapping[str, Any]) -> None:
        """Type-check the condition, and raise an error for type mismatches and unknown functions.

        Args:
            sample: A snapshot with a value of the right type at every path that can exist.
        """
        for leaf in self._leaves:
            variables: dict[str, Any] = {}
            for path in leaf.paths:
                _copy_value_at_path(sample, variables, path)
            leaf.check(variables)

    def _compile_predicate(self, tokens: Sequence[Token]) -> _Predicate:
        for sign, join in (("||", any), ("&&", all)):
            parts = _split_at_operator(tokens, sign)
            if len(parts) > 1:
                joined = [self._compile_predicate(part) for part in parts]
                return lambda snapshot: join(holds(snapshot) for holds in joined)
        if _is_parenthesized(tokens):
            return self._compile_predicate(tokens[1:-1])
        if tokens[0].text == "!" and _is_parenthesized(tokens[1:]):
            negated = self._compile_predicate(tokens[2:-1])
            return lambda snapshot: not negated(snapshot)
        start, end = tokens[0].offset, tokens[-1].offset + len(tokens[-1].text)
        leaf = _LeafExpression(self.source[start:end], start, tuple(_find_paths(tokens)))
        self._leaves.append(leaf)
        return leaf.evaluate


def _normalize_images(source: str) -> str:
    """Normalize the image name literals that a CEL expression compares with `image` or `images`."""

    def normalize_literal(literal: re.Match[str]) -> str:
        return repr(normalize_image_reference(literal[0][1:-1]))

    return _IMAGE_LITERALS.sub(lambda found: re.sub(_IMAGE, normalize_literal, found[0]), source)


def _check_syntax(source: str) -> None:
    try:
        cel.compile(source)
    except Exception as error:
        position = _POSITION.search(str(error))
        if position is None:
            raise invalid("E140", "not a valid CEL expression") from None
        lines = source.split("\n")
        line = min(int(position[1]), len(lines)) - 1
        offset = sum(len(text) + 1 for text in lines[:line]) + int(position[2]) - 1
        message = _rephrase_syntax_error(position[3])
        hint = ""
        if re.search(r"(?<![=!<>])=(?!=)", source):
            hint = "equality is written =="
        elif re.search(r"\b(and|or|not)\b", source):
            hint = "use &&, || and ! instead of 'and', 'or' and 'not'"
        raise invalid("E140", message, hint, offset=min(offset, len(source))) from None


def _rephrase_syntax_error(text: str) -> str:
    """Rephrase a syntax error of the CEL parser."""
    if "<EOF>" in text.partition(" expecting ")[0]:
        return "the expression ends too early"
    unexpected = re.search(r"(?:input|error at:) '(.*?)'(?: expecting|$)", text)
    return f"unexpected '{shorten(unexpected[1])}'" if unexpected else "not a valid CEL expression"


def _tokenize(source: str) -> list[Token]:
    """Return the tokens of an expression, without white space and comments."""
    matches = (match for match in _TOKEN.finditer(source) if match.lastgroup != "space")
    return [Token(str(match.lastgroup), match[0], match.start()) for match in matches]


def _split_at_operator(tokens: Sequence[Token], sign: str) -> list[Sequence[Token]]:
    """Split at an operator outside all brackets. An expression with `? :` is not split."""
    parts: list[Sequence[Token]] = []
    depth = start = 0
    for index, token in enumerate(tokens):
        if token.kind != "sign":
            continue
        if token.text in "([{":
            depth += 1
        elif token.text in ")]}":
            depth -= 1
        elif depth == 0 and token.text == "?":
            return [tokens]
        elif depth == 0 and token.text == sign:
            parts.append(tokens[start:index])
            start = index + 1
    return [*parts, tokens[start:]]


def _is_parenthesized(tokens: Sequence[Token]) -> bool:
    """Return True if the first token opens a parenthesis that only the last one closes."""
    if len(tokens) < 3 or tokens[0].text != "(":
        return False
    depth = 0
    for index, token in enumerate(tokens):
        if token.kind == "sign":
            depth += (token.text in "([{") - (token.text in ")]}")
        if depth == 0:
            return index == len(tokens) - 1
    return False


def _find_paths(tokens: Sequence[Token]) -> list[Path]:
    """Return the variables that an expression references, except those bound by its macros."""
    texts = [token.text for token in tokens] + ["", "", ""]
    bound = [
        texts[index + 2]
        for index, text in enumerate(texts[: len(tokens)])
        if text in MACROS and texts[index - 1] == "." and texts[index + 1] == "("
    ]
    paths: list[Path] = []
    dashed_to = 0
    for index, token in enumerate(tokens):
        is_start = token.kind == "name" and texts[index - 1 if index else -1] != "."
        is_name = token.text not in _KEYWORDS and texts[index + 1] != "("
        if is_start and is_name and token.text not in bound and token.offset >= dashed_to:
            path = _parse_path(tokens, texts, index)
            paths.append(path)
            dashed_to = path.offsets[-1] + len(path.parts[-1]) + len(path.dashed)
    return paths


def _parse_path(tokens: Sequence[Token], texts: list[str], index: int) -> Path:
    parts = [tokens[index].text]
    offsets = [tokens[index].offset]
    is_open = False
    index += 1
    while index < len(tokens):
        if texts[index] == "." and texts[index + 2] != "(" and index + 1 < len(tokens):
            step = index + 1
            index += 2
        elif texts[index] == "[" and tokens[index + 1].kind == "text" and texts[index + 2] == "]":
            step = index + 1
            index += 3
        else:
            is_open = texts[index] in ("[", ".")
            break
        parts.append(_unquote(tokens[step]))
        offsets.append(tokens[step].offset)
    return Path(tuple(parts), tuple(offsets), is_open, _read_dashed_suffix(tokens, index))


def _unquote(token: Token) -> str:
    return token.text[1:-1] if token.kind == "text" else token.text


def _read_dashed_suffix(tokens: Sequence[Token], index: int) -> str:
    """Return the dashed suffix of an identifier, such as `-web` in `services.my-web.running`."""
    rest = ""
    while index + 1 < len(tokens) and tokens[index].text == "-":
        follows = tokens[index + 1]
        if tokens[index].offset + 1 != follows.offset or follows.kind not in ("name", "number"):
            break
        rest += "-" + follows.text
        index += 2
    return rest


def _copy_value_at_path(source: Mapping[str, Any], into: dict[str, Any], path: Path) -> None:
    """Copy only the value at a path from a snapshot."""
    value: Any = source
    last = len(path.parts) - 1
    for index, part in enumerate(path.parts):
        if not isinstance(value, Mapping) or part not in value:
            return
        value = value[part]
        if index == last:
            into[part] = _to_plain_data(value)
            return
        child = into.setdefault(part, {})
        if not isinstance(child, dict):
            return
        into = child


def _to_plain_data(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _to_plain_data(below) for key, below in value.items()}
    return value


def parse_condition(value: object) -> Condition:
    """Parse a condition from a string or a boolean."""
    if isinstance(value, Condition):
        return value
    if isinstance(value, bool):
        return Condition(str(value).lower())
    if not isinstance(value, str) or not value.strip():
        hint = "such as: services.web.running >= 3"
        raise invalid(
            "E140", f"a condition is an expression in CEL, not {describe_value(value)}", hint
        )
    return Condition(value)


def _serialize_condition(value: Condition) -> str:
    return value.source


ConditionField = Annotated[
    Condition,
    CustomSyntax(
        parse_condition,
        _serialize_condition,
        {"type": "string", "examples": ["services.web.running >= 3"]},
    ),
]
"""A field that holds a condition."""
