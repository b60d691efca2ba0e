"""Parses docker command lines into flags, flag values and positional arguments.

    --name web   --name=web   -e A=1   -eA=1   -dq   --detach=false   --

Errors use the messages of Docker's own parser. A repeatable flag collects all its values; for any
other flag, the last value wins.

Source: spf13/pflag flag.go, as docker uses it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple, TypeAlias, TypeVar

from simswarm.swarm.base.errors import SimswarmError

T = TypeVar("T")
Kind: TypeAlias = Literal["text", "switch", "filter"]
TRUE = ("1", "t", "T", "true", "TRUE", "True")
FALSE = ("0", "f", "F", "false", "FALSE", "False")


class UsageError(SimswarmError):
    """The error for a command line that the Docker CLI refuses without contacting the daemon."""

    code = "invalid argument"

    def __init__(self, message: str, word: str = "") -> None:
        """Create the error.

        Args:
            message: The description of the error.
            word: The command-line argument that caused the error, if it is known.
        """
        super().__init__(message)
        self.word = word


class FlagError(UsageError):
    """The usage error for a flag that can't be parsed, for which Docker's CLI exits with 125."""


class HelpRequested(Exception):
    """Raised for `--help` or `-h`, which ends the parsing of a command line."""


class BadValue(ValueError):
    """The error for a value that cannot be parsed, with Docker's message."""


class BadRequest(BadValue):
    """An invalid flag value that the Docker CLI detects only when it builds the API request.

    Unlike other usage errors, the message does not name the flag.
    """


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


def go_quote(text: str) -> str:
    """Quote and escape a string, like Go's `%q`."""
    return '"' + "".join(_ESCAPES.get(letter, letter) for letter in text) + '"'


class Flag(NamedTuple):
    """The definition of a Docker CLI flag."""

    name: str
    kind: Kind = "text"
    shorthand: str = ""
    supported: bool = True
    """False if the flag exists in Docker, but simswarm refuses commands that use it."""
    check: Callable[[str], object] | None = None
    """A validator that runs during flag parsing, so its errors are reported before all others."""
    help: str = ""
    """The description that `--help` prints."""

    def refuse(self, value: str, reason: object) -> FlagError:
        """Return Docker's usage error for an invalid value of this flag."""
        name = f"-{self.shorthand}, --{self.name}" if self.shorthand else f"--{self.name}"
        return FlagError(f'invalid argument {go_quote(value)} for "{name}" flag: {reason}', value)


class ListFormat(NamedTuple):
    """The `--format` and `--quiet` options of a list command."""

    format: str = ""
    """A Go template, `table TEMPLATE`, `json`, or an empty string for the default table."""
    quiet: bool = False


class ParsedArguments(NamedTuple):
    """The flags and positional arguments of a parsed command line.

    The methods that convert values raise `UsageError`, with Docker's message, for an invalid value.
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
        """The output format selected by `--format` and `--quiet`."""
        return ListFormat(self.last("format") or "", self.is_set("quiet"))

    def last(self, name: str) -> str | None:
        """Return the last value of a flag, or None if the flag was not given."""
        values = self.given.get(name)
        return values[-1] if values else None

    def all(self, name: str) -> tuple[str, ...]:
        """Return all values of a flag, in order."""
        return tuple(self.given.get(name, ()))

    def is_set(self, name: str) -> bool:
        """Return True if a boolean flag was given and is true."""
        return self.last(name) in TRUE

    def get_optional_bool(self, name: str) -> bool | None:
        """Return the value of a boolean flag, or None if the flag was not given."""
        return self.is_set(name) if name in self.given else None

    def convert_last(self, name: str, read: Callable[[str], T]) -> T | None:
        """Convert the last value of a flag with `read`. Return None if the flag was not given."""
        text = self.last(name)
        return None if text is None else self._convert_value(name, text, read)

    def convert_all(self, name: str, read: Callable[[str], T]) -> tuple[T, ...]:
        """Convert every value of a repeatable flag with `read`."""
        return tuple(self._convert_value(name, text, read) for text in self.all(name))

    def _convert_value(self, name: str, text: str, read: Callable[[str], T]) -> T:
        try:
            return read(text)
        except BadRequest as error:
            raise UsageError(str(error), text) from None
        except BadValue as error:
            raise self.flags[name].refuse(text, error) from None


def make_choice_parser(
    known: Mapping[str, T], refusal: str, *, any_case: bool = False
) -> Callable[[str], T]:
    """Return a parser for a flag that accepts only the values in `known`.

    `refusal` is the format string of the Docker Engine error for any other value.
    """

    def read(text: str) -> T:
        value = known.get(text.lower() if any_case else text)
        if value is None:
            raise BadRequest(f"Error response from daemon: {refusal.format(text)}")
        return value

    return read


DETACH = Flag("detach", "switch", "d", help="Return without waiting for the result")
FILTER = Flag("filter", "filter", "f", help="Select only the matches of KEY=VALUE")
FORCE = Flag("force", "switch", "f", help="Skip the safety checks")
FORMAT = Flag("format", help="Print with a Go template")
PRETTY = Flag("pretty", "switch", help="Print text instead of JSON")
QUIET = Flag("quiet", "switch", "q", help="Print only the essential output, such as IDs")


class FlagSet:
    """The flags that a command accepts.

    Args:
        flags: The flag definitions.
        interspersed: If True, flags may follow positional arguments.
    """

    __slots__ = ("_by_shorthand", "_interspersed", "by_name")

    def __init__(self, *flags: Flag, interspersed: bool = True) -> None:
        self.by_name = {flag.name: flag for flag in flags}
        self._by_shorthand = {flag.shorthand: flag for flag in flags if flag.shorthand}
        self._interspersed = interspersed

    def with_flags(self, *flags: Flag) -> FlagSet:
        """Return a copy of this set with additional flags."""
        return FlagSet(*self.by_name.values(), *flags, interspersed=self._interspersed)

    def parse(self, words: Sequence[str]) -> ParsedArguments:
        """Split a command's words into flags with their values, and positional arguments.

        Raises:
            UsageError: A flag is unknown or malformed, or has an invalid value.
            HelpRequested: The words contain `--help`.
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
                self._parse_long_flag(word, remaining, given)
            elif word.startswith("-") and len(word) > 1:
                self._parse_shorthands(word, remaining, given)
            else:
                rest.append(word)
                if not self._interspersed:
                    rest.extend(remaining)
                    break
        return ParsedArguments(self.by_name, given, tuple(rest))

    def _parse_long_flag(
        self, word: str, remaining: list[str], flag_values: dict[str, list[str]]
    ) -> None:
        name, equals, value = word[2:].partition("=")
        if not name or name.startswith("-"):
            raise FlagError(f"bad flag syntax: {word}", word)
        flag = self.by_name.get(name)
        if name == "help":
            raise HelpRequested
        if flag is None:
            raise FlagError(f"unknown flag: --{name}", word)
        if not equals:
            if flag.kind == "switch":
                value = "true"
            elif remaining:
                value = remaining.pop(0)
            else:
                raise FlagError(f"flag needs an argument: --{name}", word)
        _add_flag_value(flag, value, flag_values)

    def _parse_shorthands(
        self, word: str, remaining: list[str], flag_values: dict[str, list[str]]
    ) -> None:
        letters = word[1:]
        while letters:
            letter = letters[0]
            letters = letters[1:]
            flag = self._by_shorthand.get(letter)
            if flag is None and letter == "h":
                raise HelpRequested
            if flag is None:
                raise FlagError(f"unknown shorthand flag: '{letter}' in {word}", word)
            if letters.startswith("="):
                value = letters[1:]
                letters = ""
            elif flag.kind == "switch":
                value = "true"
            elif letters:
                value = letters
                letters = ""
            elif remaining:
                value = remaining.pop(0)
            else:
                raise FlagError(f"flag needs an argument: '{letter}' in {word}", word)
            _add_flag_value(flag, value, flag_values)


def _add_flag_value(flag: Flag, value: str, flag_values: dict[str, list[str]]) -> None:
    """Validate and record a flag value. An invalid value fails even if a later one overrides it."""
    if flag.kind == "switch" and value not in TRUE + FALSE:
        raise flag.refuse(value, f"strconv.ParseBool: parsing {go_quote(value)}: invalid syntax")
    if flag.check is not None:
        try:
            flag.check(value)
        except BadRequest:
            pass  # docker reports this later, when it builds the request
        except BadValue as error:
            raise flag.refuse(value, error) from None
    if flag.kind == "filter" and not value:
        return
    if flag.kind == "filter" and "=" not in value:
        raise flag.refuse(value, "bad format of filter (expected name=value)")
    flag_values.setdefault(flag.name, []).append(value)
