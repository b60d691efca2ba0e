"""Split docker's command lines into flags, their values, and other words.

    --name web   --name=web   -e A=1   -eA=1   -dq   --detach=false   --

Refusals have the words of docker's own parser. A flag that may be repeated collects its values;
of any other the last one counts.

Source: spf13/pflag flag.go, as docker uses it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple, TypeAlias, TypeVar

from simswarm.swarm.base.errors import SimswarmError, Unsupported

T = TypeVar("T")
Kind: TypeAlias = Literal["text", "switch", "filter"]
TRUE = ("1", "t", "T", "true", "TRUE", "True")
FALSE = ("0", "f", "F", "false", "FALSE", "False")


class UsageError(SimswarmError):
    """docker's client refuses a command by itself. `word` is the part of the line to blame."""

    code = "invalid argument"

    def __init__(self, message: str, word: str = "") -> None:
        super().__init__(message)
        self.word = word


class BadValue(ValueError):
    """A text can't be parsed; the message is docker's."""


class BadRequest(BadValue):
    """A bad value that docker notices only when it builds the request, so it names no flag."""


_ESCAPES = {
    **{chr(code): f"\\x{code:02x}" for code in (*range(32), 127)},
    "\a": "\\a",
    "\b": "\\b",
    "\f": "\\f",
    "\n": "\\n",
    "\r": "\\r",
    "\t": "\\t",
    "\v": "\\v",
    '"': '\\"',
    "\\": "\\\\",
}


def quoted(text: str) -> str:
    """Put a text in quotes, as Go prints it with `%q`."""
    return '"' + "".join(_ESCAPES.get(letter, letter) for letter in text) + '"'


class Flag(NamedTuple):
    """A flag of docker's."""

    name: str
    kind: Kind = "text"
    shorthand: str = ""
    supported: bool = True
    """False: simswarm refuses a command that has it."""
    check: Callable[[str], object] | None = None
    """Parses a value to find errors that docker reports before any other."""

    def refuse(self, value: str, reason: object) -> UsageError:
        """Write docker's message about a wrong value of the flag."""
        name = f"-{self.shorthand}, --{self.name}" if self.shorthand else f"--{self.name}"
        return UsageError(f'invalid argument {quoted(value)} for "{name}" flag: {reason}', value)


class ListFormat(NamedTuple):
    """The `--format` and `--quiet` options of a list command."""

    format: str = ""
    """A template, `table TEMPLATE`, `json`, or nothing."""
    quiet: bool = False


class Parsed(NamedTuple):
    """The values of the flags that were given, and the other words.

    Raises (the methods that read values):
        UsageError: the value isn't what the flag takes, in docker's words.
    """

    flags: Mapping[str, Flag]
    given: Mapping[str, list[str]]
    args: tuple[str, ...]

    @property
    def filters(self) -> tuple[tuple[str, str], ...]:
        """The keys and values of `--filter`."""
        pairs = (text.partition("=") for text in self.all("filter"))
        return tuple((key.strip().lower(), value.strip()) for key, _, value in pairs)

    @property
    def list_format(self) -> ListFormat:
        """The format of a list."""
        return ListFormat(self.last("format") or "", self.is_set("quiet"))

    def last(self, name: str) -> str | None:
        """The value of a flag, None if it wasn't given."""
        values = self.given.get(name)
        return values[-1] if values else None

    def all(self, name: str) -> tuple[str, ...]:
        """Every value of a flag."""
        return tuple(self.given.get(name, ()))

    def is_set(self, name: str) -> bool:
        """Tell whether a switch is on."""
        return self.last(name) in TRUE

    def switch(self, name: str) -> bool | None:
        """Tell whether a switch is on; None if it isn't given."""
        return self.is_set(name) if name in self.given else None

    def one(self, name: str, read: Callable[[str], T]) -> T | None:
        """Read the value of a flag; None if it wasn't given."""
        text = self.last(name)
        return None if text is None else self._read(name, text, read)

    def each(self, name: str, read: Callable[[str], T]) -> tuple[T, ...]:
        """Read every value of a flag that may be repeated."""
        return tuple(self._read(name, text, read) for text in self.all(name))

    def _read(self, name: str, text: str, read: Callable[[str], T]) -> T:
        try:
            return read(text)
        except BadRequest as error:
            raise UsageError(str(error), text) from None
        except BadValue as error:
            raise self.flags[name].refuse(text, error) from None


def one_of(
    known: Mapping[str, T], refusal: str, *, any_case: bool = False
) -> Callable[[str], T | None]:
    """Make a function that reads one of a few words; `refusal` is the engine's error for others.

    An empty text means the default, except for the words of nodes, which may be in `any_case`.
    """

    def read(text: str) -> T | None:
        found = known.get(text.lower() if any_case else text)
        if found is None and (text or any_case):
            raise BadRequest(f"Error response from daemon: {refusal.format(text)}")
        return found

    return read


DETACH = Flag("detach", "switch", "d")
FILTER = Flag("filter", "filter", "f")
FORCE = Flag("force", "switch", "f")
FORMAT = Flag("format")
PRETTY = Flag("pretty", "switch")
QUIET = Flag("quiet", "switch", "q")


class FlagSet:
    """The flags that a command knows.

    Args:
        flags: The flags.
        interspersed: Whether flags may follow other words.
    """

    __slots__ = ("_by_shorthand", "_interspersed", "by_name")

    def __init__(self, *flags: Flag, interspersed: bool = True) -> None:
        self.by_name = {flag.name: flag for flag in flags}
        self._by_shorthand = {flag.shorthand: flag for flag in flags if flag.shorthand}
        self._interspersed = interspersed

    def with_flags(self, *flags: Flag) -> FlagSet:
        """Return a set that has these flags, too."""
        return FlagSet(*self.by_name.values(), *flags, interspersed=self._interspersed)

    def parse(self, words: Sequence[str]) -> Parsed:
        """Tell flags, values and other words apart.

        Raises:
            UsageError: in docker's words.
        """
        given: dict[str, list[str]] = {}
        rest: list[str] = []
        remaining = list(words)
        while remaining:
            word = remaining.pop(0)
            if word == "--":
                rest.extend(remaining)
                break
            if word.startswith("--"):
                self._long(word, remaining, given)
            elif word.startswith("-") and len(word) > 1:
                self._shorthands(word, remaining, given)
            else:
                rest.append(word)
                if not self._interspersed:
                    rest.extend(remaining)
                    break
        return Parsed(self.by_name, given, tuple(rest))

    def _long(self, word: str, remaining: list[str], given: dict[str, list[str]]) -> None:
        name, equals, value = word[2:].partition("=")
        if not name or name.startswith("-"):
            raise UsageError(f"bad flag syntax: {word}", word)
        flag = self.by_name.get(name)
        if name == "help":
            raise Unsupported(
                "--help is not supported: docs/reference/docker-cli.md lists all flags"
            )
        if flag is None:
            raise UsageError(f"unknown flag: --{name}", word)
        if not equals:
            if flag.kind == "switch":
                value = "true"
            elif remaining:
                value = remaining.pop(0)
            else:
                raise UsageError(f"flag needs an argument: --{name}", word)
        _add_value(flag, value, given)

    def _shorthands(self, word: str, remaining: list[str], given: dict[str, list[str]]) -> None:
        letters = word[1:]
        while letters:
            letter, letters = letters[0], letters[1:]
            flag = self._by_shorthand.get(letter)
            if flag is None:
                raise UsageError(f"unknown shorthand flag: '{letter}' in {word}", word)
            if letters.startswith("="):
                value, letters = letters[1:], ""
            elif flag.kind == "switch":
                value = "true"
            elif letters:
                value, letters = letters, ""
            elif remaining:
                value = remaining.pop(0)
            else:
                raise UsageError(f"flag needs an argument: '{letter}' in {word}", word)
            _add_value(flag, value, given)


def _add_value(flag: Flag, value: str, given: dict[str, list[str]]) -> None:
    """Add a value; refuse a wrong one even if a later one takes its place."""
    if flag.kind == "switch" and value not in TRUE + FALSE:
        raise flag.refuse(value, f"strconv.ParseBool: parsing {quoted(value)}: invalid syntax")
    if flag.check is not None:
        try:
            flag.check(value)
        except BadRequest:
            pass  # docker notices it later
        except BadValue as error:
            raise flag.refuse(value, error) from None
    if flag.kind == "filter" and not value:
        return
    if flag.kind == "filter" and "=" not in value:
        raise flag.refuse(value, "bad format of filter (expected name=value)")
    given.setdefault(flag.name, []).append(value)
