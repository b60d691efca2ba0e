"""Interprets simple commands of containers: `sleep 5`, `sh -c 'echo hi; exit 3'`.

Nothing is executed. A process is a generator that yields its output and its pauses, and returns its
exit code. It raises `UnknownCommand` where it meets a program or syntax that isn't simulated.

Programs: `true false exit sleep echo cat ls hostname tty env test [ sh -c`, `tail -f /dev/null`.
Syntax: `; && ||`, `while`, quotes, variables, `$((i+1))`, `>&2`, `trap`, `sleep N & wait`.
"""

from __future__ import annotations

import math
import operator
import posixpath
import re
import stat
from collections import deque
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.engine import ContainerConfig, ContainerFile
from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration

COMMAND_LIMIT = 10_000
"""The maximum number of shell commands interpreted per process, as a guard against infinite loops.
"""
TEXT_LIMIT = 8192
DEPTH_LIMIT = 16
FOREVER: Duration = 100_000 * HOUR

_PART = re.compile(r"""'[^']*'|"[^"\\`]*"|(?:\$\(\([^()]*\)\)|[^\s'"\\`;&|<>()*?#])++""")
_TOKEN = re.compile(rf"[ \t]*(&&|\|\||1?>&2|[;&\n]|(?:{_PART.pattern})++)")
_VARIABLE = re.compile(r"\$(?:\(\( *\$?(\w+) *([-+]) *([0-9]{1,9}) *\)\)|\{(\w+)\}|(\w+)|)")
_SET_BY_SHELL = re.compile(r"[0-9]\w+|0|_|PATH|HOME|PWD|S?RANDOM|SECONDS|E?UID|PPID|SHLVL|BASH\w*")
_SYSTEM_BIN_DIRECTORY = re.compile(r"^(/usr)?/bin/")
"""The directories of standard programs. Elsewhere, `test` or `sleep` is specific to the image."""
_SEPARATORS = (";", "\n", "&", "&&", "||")
_TO_STDERR = (">&2", "1>&2")
_UNITS = {"": SECOND, "s": SECOND, "m": MINUTE, "h": HOUR, "d": 24 * HOUR}


class UnknownCommand(Exception):
    """Raised for a program or shell syntax that isn't simulated; the message names it."""


class Output(NamedTuple):
    """Bytes written to stdout or stderr."""

    data: bytes
    is_error: bool = False


Process: TypeAlias = Generator[Output | Duration, None, int]


class _ScriptExit(Exception):
    """Raised to terminate a shell script. `args[0]` is the exit code."""


class _ShellLoop(NamedTuple):
    condition: _Script
    body: _Script


_Script: TypeAlias = list[tuple[list[str] | _ShellLoop, str]]
"""Commands, each with the separator that follows it."""


@dataclass(eq=False)
class Shell:
    """A minimal shell interpreter, with the environment of one container process."""

    variables: dict[str, str] = field(default_factory=dict)
    files: Mapping[str, ContainerFile] = field(default_factory=dict)
    """The container's secrets and configs, by path."""
    stdin: bytes | None = b""
    """The data on standard input, or None if it stays open without any input."""
    has_terminal: bool = False
    """Set for `docker exec -t`."""
    directory: str = "/"
    """The directory against which relative paths are resolved."""
    trapped: set[str] = field(default_factory=set)
    """The signals for which the script has set a handler so far, spelled as in the script."""
    _commands: int = 0
    _depth: int = 0
    _background: Duration = 0
    """The time until the last background job ends."""

    @classmethod
    def of(cls, id: str, config: ContainerConfig) -> Shell:
        """Return the environment of a container's processes."""
        variables = {"HOSTNAME": config.hostname or id[:12]}
        variables.update(entry.partition("=")[::2] for entry in config.env)
        files = {file.path: file for file in config.files}
        has_input = config.options.tty or config.options.open_stdin
        return cls(variables, files, stdin=None if has_input else b"")

    def run(self, words: Sequence[str]) -> Process:
        """Run a program with its arguments."""
        try:
            return (yield from self.run_program(words))
        except _ScriptExit as end:
            return int(end.args[0])

    def run_program(self, words: Sequence[str]) -> Process:
        """Run one program of a command or script. A subclass may add programs."""
        match strip_system_directory(words):
            case ["trap", _, *signals] if {"0", "EXIT", "ERR"} & {*signals} and "exit" in words[1]:
                raise UnknownCommand(" ".join(words))  # it changes the exit code
            case ["trap", handler, *signals] if handler not in ("", "-"):
                self.trapped.update(signals)
            case ["true" | ":" | "trap", *_]:
                pass
            case ["false", *_]:
                return 1
            case ["exit", code]:
                raise _ScriptExit(_parse_number(code) % 256)
            case ["exec", program, *arguments] if posixpath.basename(program) != "exec":
                raise _ScriptExit((yield from self.run_program([program, *arguments])))
            case ["sleep", text]:
                self._background = max(0, self._background - _parse_duration(text))
                yield _parse_duration(text)
            case ["tail", "-f", "/dev/null"]:
                yield FOREVER
            case ["wait"]:
                yield self._background
                self._background = 0
            case ["echo", flags, *texts] if re.fullmatch("-[neE]+", flags):
                if "e" in flags and any("\\" in text for text in texts):
                    raise UnknownCommand(" ".join(words))
                newline = b"" if "n" in flags else b"\n"
                yield Output(" ".join(texts).encode() + newline)
            case ["echo", *texts]:
                yield lines_to_output([" ".join(texts)])
            case ["hostname"]:
                yield lines_to_output([self.variables.get("HOSTNAME", "")])
            case ["tty"] if self.has_terminal:
                yield lines_to_output(["/dev/pts/0"])
            case ["env"]:
                yield lines_to_output([f"{name}={value}" for name, value in self.variables.items()])
            case ["cat"] if self.stdin is not None:
                yield Output(self.stdin)
            case ["cat" | "ls" as program, *paths] if paths:
                return (yield from self._run_cat_or_ls(program, paths))
            case ["[", left, test, right, "]"] | ["test", left, test, right]:
                return int(not _evaluate_comparison(left, test, right))
            case ["sh" | "ash" | "bash", "-c", text] if self._depth < DEPTH_LIMIT:
                return (yield from self._run_shell(text))
            case _:
                raise UnknownCommand(" ".join(words))
        return 0

    def _run_cat_or_ls(self, program: str, words: Sequence[str]) -> Process:
        """Simulate `cat` or `ls`. Only secrets and configs exist, not the image's files."""
        options = [word for word in words if program == "ls" and re.fullmatch("-[1aAl]+", word)]
        paths = [word for word in words if word not in options]
        flags = "".join(options)
        if not paths:
            raise UnknownCommand(" ".join([program, *words]))
        code = 0
        output_lines = list[str]()
        listings = list[list[str]]()
        for argument in paths:
            path = posixpath.normpath(posixpath.join(self.directory, argument))
            directory = path.rstrip("/") + "/"
            inside = [
                name.removeprefix(directory) for name in self.files if name.startswith(directory)
            ]
            if path in self.files and program == "cat":
                yield Output(self.files[path].data)
            elif path in self.files:
                output_lines.append(self._format_ls_entry(path, argument, flags))
            elif inside and program == "ls":
                title = [f"{argument}:"] if len(paths) > 1 else []
                listings.append(title + self._list_directory(directory, inside, flags))
            elif not inside and directory.startswith("/run/secrets/"):
                yield Output(f"{program}: {argument}: No such file or directory\n".encode(), True)
                code = 1
            else:
                raise UnknownCommand(f"{program} {argument}")
        for lines in listings:
            if output_lines:
                output_lines.append("")
            output_lines += lines
        if output_lines:
            yield lines_to_output(output_lines)
        return code

    def _list_directory(self, directory: str, inside: Sequence[str], flags: str) -> list[str]:
        names = sorted({path.partition("/")[0] for path in inside} | {".", ".."})
        if "a" not in flags:
            hidden = r"\.\.?$" if "A" in flags else r"\."
            names = [name for name in names if not re.match(hidden, name)]
        else:
            names = [name for name in names if name]
        sizes = (
            len(self.files[directory + name].data)
            for name in names
            if directory + name in self.files
        )
        kilobytes = sum(4 * math.ceil(size / 4096) for size in sizes)
        total = [f"total {kilobytes}"] if "l" in flags else []
        return total + [self._format_ls_entry(directory + name, name, flags) for name in names]

    def _format_ls_entry(self, path: str, name: str, flags: str) -> str:
        """Format one line of `ls` output in BusyBox's format. File times aren't simulated."""
        if "l" not in flags:
            return name
        file = self.files.get(path) or ContainerFile(path, b"", mode=0o755)
        mode = stat.filemode(
            file.mode & 0o7777 | (stat.S_IFREG if path in self.files else stat.S_IFDIR)
        )
        user, group = ("root" if id == "0" else id for id in (file.uid, file.gid))
        return f"{mode}    1 {user:8} {group:8} {len(file.data):9} Jan  1  1970 {name}"

    def _run_shell(self, text: str) -> Process:
        self._depth += 1
        try:
            return (yield from self._run_script(_parse_script(_tokenize(text), "", self._depth)))
        except _ScriptExit as end:
            return int(end.args[0])
        finally:
            self._depth -= 1

    def _run_script(self, script: _Script) -> Process:
        code = 0
        before = ";"
        for command, separator in script:
            skip = before == ("&&" if code else "||")
            before = separator
            self._commands += 1
            if self._commands > COMMAND_LIMIT:
                raise UnknownCommand(f"more than {COMMAND_LIMIT} commands")
            if skip:
                continue
            match command, separator:
                case list(words), "&" if words[:-1] == ["sleep"]:
                    self._background = max(
                        self._background, _parse_duration(self._expand_token(words[1]))
                    )
                case _, "&":
                    raise UnknownCommand("a background job")
                case _ShellLoop(condition, body), _:
                    code = 0
                    while (yield from self._run_script(condition)) == 0:
                        code = yield from self._run_script(body)
                case ["exit"], _:
                    raise _ScriptExit(code)
                case list(words), _:
                    code = yield from self._run_command(words)
        return code

    def _run_command(self, tokens: list[str]) -> Process:
        if len(tokens) == 1 and re.match(r"[A-Za-z_]\w*=", tokens[0]):
            name, _, value = self._expand_token(tokens[0]).partition("=")
            self.variables[name] = value
            return 0
        words = [
            word
            for token in tokens
            if token not in _TO_STDERR
            for word in self._split_into_words(token)
        ]
        process = self.run_program(words)
        redirects = any(token in _TO_STDERR for token in tokens)
        while True:
            try:
                step = next(process)
            except StopIteration as end:
                return int(end.value)
            yield Output(step.data, True) if redirects and isinstance(step, Output) else step

    def _split_into_words(self, token: str) -> list[str]:
        """Expand a token to words: a shell splits the values of variables outside quotes."""
        parts = _PART.findall(token)
        text = self._expand_token(token)
        values = "".join(
            self._expand_token(part) for part in parts if "$" in part and part[0] not in "'\""
        )
        has_quotes = any(part[0] in "'\"" for part in parts)
        if (
            re.search(r"[*?\[]", values)
            or (has_quotes and re.search(r"\s", values))
            or (values and "IFS" in self.variables)
        ):
            raise UnknownCommand(token)
        return [text] if has_quotes else text.split()

    def _expand_token(self, token: str) -> str:
        text = "".join(
            part[1:-1]
            if part[0] == "'"
            else _VARIABLE.sub(self._evaluate_substitution, part.strip('"'))
            for part in _PART.findall(token)
        )
        if len(text) > TEXT_LIMIT:
            raise UnknownCommand(f"a word of more than {TEXT_LIMIT} characters")
        return text

    def _evaluate_substitution(self, match: re.Match[str]) -> str:
        if match[1]:
            if (
                match[1] not in self.variables
                and match[1].isalpha()
                and _SET_BY_SHELL.fullmatch(match[1])
            ):
                raise UnknownCommand(match.string)
            left = match[1] if match[1].isdigit() else self.variables.get(match[1]) or "0"
            return str(_parse_number(left) + int(match[2] + match[3]))
        name = match[4] or match[5]
        if not name or (name not in self.variables and _SET_BY_SHELL.fullmatch(name)):
            raise UnknownCommand(match.string)
        return self.variables.get(name, "")


def health_check_passes(shell: Shell, test: Sequence[str]) -> bool | None:
    """Return True if the command of a health check succeeds; None if it isn't understood."""
    words = ("sh", "-c", *test[1:]) if test and test[0] == "CMD-SHELL" else test[1:]
    outcome = run_to_completion(shell, words)
    return None if outcome is None else outcome[0] == 0


def run_to_completion(shell: Shell, words: Sequence[str]) -> tuple[int, str] | None:
    """Run a command, skipping sleeps. Return its exit code and output, or None if unsupported."""
    process = shell.run(words)
    output = b""
    try:
        while True:
            if isinstance(step := next(process), Output):
                output = (output + step.data)[:TEXT_LIMIT]
    except StopIteration as end:
        return end.value, output.decode(errors="replace")
    except UnknownCommand:
        return None


def _tokenize(text: str) -> deque[str]:
    tokens = deque[str]()
    position = 0
    text = text.strip()
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None or _has_shell_expansion(match[1]):
            raise UnknownCommand(text)
        tokens.append(match[1])
        position = match.end()
    return tokens


def _has_shell_expansion(token: str) -> bool:
    """Return True if a shell may expand a word: `{a,b}`, `{1..3}`, `[ab]` or `~`."""
    bare = "".join("_" if part[0] in "'\"" else part for part in _PART.findall(token))
    return ("[" in bare and "]" in bare) or re.search(
        r"\{[^{]*(,|\.\.)|(^|[=:])~", bare
    ) is not None


def _parse_script(tokens: deque[str], end: str, depth: int) -> _Script:
    """Parse shell commands up to the keyword `end`, or to the last token if `end` is empty."""
    script: _Script = []
    while tokens:
        first = tokens.popleft()
        if first == end and script:
            return script
        if first == "\n":
            continue
        command: list[str] | _ShellLoop
        if first == "while" and depth < DEPTH_LIMIT:
            command = _ShellLoop(
                _parse_script(tokens, "do", depth + 1), _parse_script(tokens, "done", depth + 1)
            )
        else:
            command = [first]
            while tokens and tokens[0] not in _SEPARATORS:
                command.append(tokens.popleft())
        script.append((command, tokens.popleft() if tokens else ";"))
    if end:
        raise UnknownCommand(f"a loop without '{end}'")
    return script


def strip_system_directory(words: Sequence[str]) -> list[str]:
    """Remove `/bin/` or `/usr/bin/` from the name of a command's program."""
    return [_SYSTEM_BIN_DIRECTORY.sub("", word) for word in words[:1]] + list(words[1:])


def is_bare_shell(words: Sequence[str]) -> bool:
    """Return True if a command starts a shell that reads its script from standard input."""
    return strip_system_directory(words) in (["sh"], ["ash"], ["bash"])


def lines_to_output(lines: Sequence[str]) -> Output:
    """Return the output that prints lines on stdout."""
    return Output("".join(f"{line}\n" for line in lines).encode())


def _parse_number(text: str) -> int:
    if not re.fullmatch(r"-?[0-9]{1,18}", text):
        raise UnknownCommand(f"'{text}' as a number")
    return int(text)


def _parse_duration(text: str) -> Duration:
    if text in ("inf", "infinity"):
        return FOREVER
    match = re.fullmatch(r"([0-9]{1,18}|[0-9]{0,18}\.[0-9]+)([smhd]?)", text)
    if match is None:
        raise UnknownCommand(f"sleep {text}")
    return min(round(float(match[1]) * _UNITS[match[2]]), FOREVER)


def _evaluate_comparison(left: str, test: str, right: str) -> bool:
    if test in ("=", "!="):
        return (left == right) == (test == "=")
    if test not in ("-lt", "-le", "-eq", "-ne", "-ge", "-gt"):
        raise UnknownCommand(f"test {test}")
    return bool(getattr(operator, test[1:])(_parse_number(left), _parse_number(right)))
