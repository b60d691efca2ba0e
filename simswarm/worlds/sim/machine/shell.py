"""Interprets simple commands of containers: `sleep 5`, `sh -c 'echo hi; exit 3'`.

Nothing is executed. A process is a generator that yields its output and its pauses, and returns its
exit code. It raises `UnknownCommand` where it meets a program or syntax that isn't simulated.

Programs: `true false exit sleep echo cat ls hostname tty env test [ nslookup sh -c`.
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
"""At most this many commands of a process are interpreted, so that an endless loop ends."""
TEXT_LIMIT = 8192
DEPTH_LIMIT = 16
FOREVER: Duration = 100_000 * HOUR

_PART = re.compile(r"""'[^']*'|"[^"\\`]*"|(?:\$\(\([^()]*\)\)|[^\s'"\\`;&|<>()*?#])++""")
_TOKEN = re.compile(rf"[ \t]*(&&|\|\||1?>&2|[;&\n]|(?:{_PART.pattern})++)")
_VARIABLE = re.compile(r"\$(?:\(\( *\$?(\w+) *([-+]) *([0-9]{1,9}) *\)\)|\{(\w+)\}|(\w+)|)")
_SET_BY_SHELL = re.compile(r"[0-9]\w+|0|_|PATH|HOME|PWD|S?RANDOM|SECONDS|E?UID|PPID|SHLVL|BASH\w*")
_SYSTEM_FOLDER = re.compile(r"^(/usr)?/bin/")
"""Elsewhere, a program called `test` or `sleep` is the image's own."""
_SEPARATORS = (";", "\n", "&", "&&", "||")
_TO_STDERR = (">&2", "1>&2")
_UNITS = {"": SECOND, "s": SECOND, "m": MINUTE, "h": HOUR, "d": 24 * HOUR}


class UnknownCommand(Exception):
    """The process does something that isn't simulated; the text names it."""


class Output(NamedTuple):
    """Bytes written to stdout or stderr."""

    data: bytes
    is_error: bool = False


Process: TypeAlias = Generator[Output | Duration, None, int]


class _Exit(Exception):
    """The script ends with the code in `args[0]`."""


class _Loop(NamedTuple):
    condition: _Script
    body: _Script


_Script: TypeAlias = list[tuple[list[str] | _Loop, str]]
"""Commands, each with the separator that follows it."""


@dataclass(eq=False)
class Shell:
    """The environment of one process."""

    variables: dict[str, str] = field(default_factory=dict)
    files: Mapping[str, ContainerFile] = field(default_factory=dict)
    """By path."""
    hosts: Mapping[str, str] = field(default_factory=dict)
    """Addresses by name."""
    stdin: bytes | None = b""
    """None: it stays open without input."""
    has_terminal: bool = False
    """Set for `docker exec -t`."""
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
            return (yield from self._program(words))
        except _Exit as end:
            return int(end.args[0])

    def _program(self, words: Sequence[str]) -> Process:
        match [_SYSTEM_FOLDER.sub("", word) for word in words[:1]] + list(words[1:]):
            case ["trap", _, *signals] if {"0", "EXIT", "ERR"} & {*signals} and "exit" in words[1]:
                raise UnknownCommand(" ".join(words))  # it changes the exit code
            case ["true" | ":" | "trap", *_]:
                pass
            case ["false", *_]:
                return 1
            case ["exit", code]:
                raise _Exit(_number(code) % 256)
            case ["exec", program, *arguments] if posixpath.basename(program) != "exec":
                raise _Exit((yield from self._program([program, *arguments])))
            case ["sleep", text]:
                self._background = max(0, self._background - _duration(text))
                yield _duration(text)
            case ["wait"]:
                yield self._background
                self._background = 0
            case ["echo", flags, *texts] if re.fullmatch("-[neE]+", flags):
                if "e" in flags and any("\\" in text for text in texts):
                    raise UnknownCommand(" ".join(words))
                yield Output(" ".join(texts).encode() + b"\n" * ("n" not in flags))
            case ["echo", *texts]:
                yield _lines([" ".join(texts)])
            case ["hostname"]:
                yield _lines([self.variables.get("HOSTNAME", "")])
            case ["tty"] if self.has_terminal:
                yield _lines(["/dev/pts/0"])
            case ["env"]:
                yield _lines([f"{name}={value}" for name, value in self.variables.items()])
            case ["nslookup", name] if name in self.hosts:
                yield _lines([f"Name:\t{name}", f"Address: {self.hosts[name]}"])
            case ["cat"] if self.stdin is not None:
                yield Output(self.stdin)
            case ["cat" | "ls" as program, *paths] if paths:
                return (yield from self._read(program, paths))
            case ["[", left, test, right, "]"] | ["test", left, test, right]:
                return int(not _compare(left, test, right))
            case ["sh" | "ash" | "bash", "-c", text] if self._depth < DEPTH_LIMIT:
                return (yield from self._shell(text))
            case _:
                raise UnknownCommand(" ".join(words))
        return 0

    def _read(self, program: str, words: Sequence[str]) -> Process:
        """Print files or folders. Only secrets and configs are known, not the image's files."""
        options = [word for word in words if program == "ls" and re.fullmatch("-[1aAl]+", word)]
        paths, flags = [word for word in words if word not in options], "".join(options)
        if not paths:
            raise UnknownCommand(" ".join([program, *words]))
        code, shown, folders = 0, list[str](), list[list[str]]()
        for given in paths:
            path = posixpath.normpath(posixpath.join("/", given))
            folder = path.rstrip("/") + "/"
            inside = [name.removeprefix(folder) for name in self.files if name.startswith(folder)]
            if path in self.files and program == "cat":
                yield Output(self.files[path].data)
            elif path in self.files:
                shown.append(self._entry(path, given, flags))
            elif inside and program == "ls":
                title = [f"{given}:"] * (len(paths) > 1)
                folders.append(title + self._listing(folder, inside, flags))
            elif not inside and folder.startswith("/run/secrets/"):
                yield Output(f"{program}: {given}: No such file or directory\n".encode(), True)
                code = 1
            else:
                raise UnknownCommand(f"{program} {given}")
        for lines in folders:
            shown += [""] * bool(shown) + lines
        if shown:
            yield _lines(shown)
        return code

    def _listing(self, folder: str, inside: Sequence[str], flags: str) -> list[str]:
        names = sorted({path.partition("/")[0] for path in inside} | {".", ".."})
        hidden = r"$" if "a" in flags else r"\.\.?$" if "A" in flags else r"\."
        names = [name for name in names if not re.match(hidden, name)]
        sizes = (
            len(self.files[folder + name].data) for name in names if folder + name in self.files
        )
        total = [f"total {sum(4 * math.ceil(size / 4096) for size in sizes)}"] * ("l" in flags)
        return total + [self._entry(folder + name, name, flags) for name in names]

    def _entry(self, path: str, name: str, flags: str) -> str:
        """Return a line of `ls`, as BusyBox writes it. Files have no time."""
        if "l" not in flags:
            return name
        file = self.files.get(path) or ContainerFile(path, b"", mode=0o755)
        mode = stat.filemode(
            file.mode & 0o7777 | (stat.S_IFREG if path in self.files else stat.S_IFDIR)
        )
        user, group = ("root" if id == "0" else id for id in (file.uid, file.gid))
        return f"{mode}    1 {user:8} {group:8} {len(file.data):9} Jan  1  1970 {name}"

    def _shell(self, text: str) -> Process:
        self._depth += 1
        try:
            return (yield from self._script(_parse(_tokens(text), "", self._depth)))
        except _Exit as end:
            return int(end.args[0])
        finally:
            self._depth -= 1

    def _script(self, script: _Script) -> Process:
        code, before = 0, ";"
        for command, separator in script:
            skip, before = before == ("&&" if code else "||"), separator
            self._commands += 1
            if self._commands > COMMAND_LIMIT:
                raise UnknownCommand(f"more than {COMMAND_LIMIT} commands")
            if skip:
                continue
            match command, separator:
                case list(words), "&" if words[:-1] == ["sleep"]:
                    self._background = max(self._background, _duration(self._expand(words[1])))
                case _, "&":
                    raise UnknownCommand("a background job")
                case _Loop(condition, body), _:
                    code = 0
                    while (yield from self._script(condition)) == 0:
                        code = yield from self._script(body)
                case ["exit"], _:
                    raise _Exit(code)
                case list(words), _:
                    code = yield from self._command(words)
        return code

    def _command(self, tokens: list[str]) -> Process:
        if len(tokens) == 1 and re.match(r"[A-Za-z_]\w*=", tokens[0]):
            name, _, value = self._expand(tokens[0]).partition("=")
            self.variables[name] = value
            return 0
        words = [word for token in tokens if token not in _TO_STDERR for word in self._split(token)]
        process, redirects = self._program(words), any(token in _TO_STDERR for token in tokens)
        while True:
            try:
                step = next(process)
            except StopIteration as end:
                return int(end.value)
            yield Output(step.data, True) if redirects and isinstance(step, Output) else step

    def _split(self, token: str) -> list[str]:
        """Expand a token to words: a shell splits the values of variables outside quotes."""
        parts, text = _PART.findall(token), self._expand(token)
        values = "".join(
            self._expand(part) for part in parts if "$" in part and part[0] not in "'\""
        )
        has_quotes = any(part[0] in "'\"" for part in parts)
        if (
            re.search(r"[*?\[]", values)
            or (has_quotes and re.search(r"\s", values))
            or (values and "IFS" in self.variables)
        ):
            raise UnknownCommand(token)
        return [text] if has_quotes else text.split()

    def _expand(self, token: str) -> str:
        text = "".join(
            part[1:-1] if part[0] == "'" else _VARIABLE.sub(self._value, part.strip('"'))
            for part in _PART.findall(token)
        )
        if len(text) > TEXT_LIMIT:
            raise UnknownCommand(f"a word of more than {TEXT_LIMIT} characters")
        return text

    def _value(self, found: re.Match[str]) -> str:
        if found[1]:
            if (
                found[1] not in self.variables
                and found[1].isalpha()
                and _SET_BY_SHELL.fullmatch(found[1])
            ):
                raise UnknownCommand(found.string)
            left = found[1] if found[1].isdigit() else self.variables.get(found[1]) or "0"
            return str(_number(left) + int(found[2] + found[3]))
        name = found[4] or found[5]
        if not name or (name not in self.variables and _SET_BY_SHELL.fullmatch(name)):
            raise UnknownCommand(found.string)
        return self.variables.get(name, "")


def health_check_passes(shell: Shell, test: Sequence[str]) -> bool | None:
    """Return True if the command of a health check succeeds; None if it isn't understood."""
    words = ("sh", "-c", *test[1:]) if test and test[0] == "CMD-SHELL" else test[1:]
    outcome = outcome_of(shell, words)
    return None if outcome is None else outcome[0] == 0


def outcome_of(shell: Shell, words: Sequence[str]) -> tuple[int, str] | None:
    """Run a command without its pauses; return its exit code and output, or None if unknown."""
    process, output = shell.run(words), b""
    try:
        while True:
            if isinstance(step := next(process), Output):
                output = (output + step.data)[:TEXT_LIMIT]
    except StopIteration as end:
        return end.value, output.decode(errors="replace")
    except UnknownCommand:
        return None


def _tokens(text: str) -> deque[str]:
    tokens, position, text = deque[str](), 0, text.strip()
    while position < len(text):
        found = _TOKEN.match(text, position)
        if found is None or _is_pattern(found[1]):
            raise UnknownCommand(text)
        tokens.append(found[1])
        position = found.end()
    return tokens


def _is_pattern(token: str) -> bool:
    """Return True if a shell may expand a word: `{a,b}`, `{1..3}`, `[ab]` or `~`."""
    bare = "".join("_" if part[0] in "'\"" else part for part in _PART.findall(token))
    return ("[" in bare and "]" in bare) or re.search(
        r"\{[^{]*(,|\.\.)|(^|[=:])~", bare
    ) is not None


def _parse(tokens: deque[str], end: str, depth: int) -> _Script:
    """Read commands up to the keyword `end`, or all if it is empty."""
    script: _Script = []
    while tokens:
        first = tokens.popleft()
        if first == end and script:
            return script
        if first == "\n":
            continue
        command: list[str] | _Loop
        if first == "while" and depth < DEPTH_LIMIT:
            command = _Loop(_parse(tokens, "do", depth + 1), _parse(tokens, "done", depth + 1))
        else:
            command = [first]
            while tokens and tokens[0] not in _SEPARATORS:
                command.append(tokens.popleft())
        script.append((command, tokens.popleft() if tokens else ";"))
    if end:
        raise UnknownCommand(f"a loop without '{end}'")
    return script


def _lines(lines: Sequence[str]) -> Output:
    return Output("".join(f"{line}\n" for line in lines).encode())


def _number(text: str) -> int:
    if not re.fullmatch(r"-?[0-9]{1,18}", text):
        raise UnknownCommand(f"'{text}' as a number")
    return int(text)


def _duration(text: str) -> Duration:
    if text in ("inf", "infinity"):
        return FOREVER
    found = re.fullmatch(r"([0-9]{1,18}|[0-9]{0,18}\.[0-9]+)([smhd]?)", text)
    if found is None:
        raise UnknownCommand(f"sleep {text}")
    return min(round(float(found[1]) * _UNITS[found[2]]), FOREVER)


def _compare(left: str, test: str, right: str) -> bool:
    if test in ("=", "!="):
        return (left == right) == (test == "=")
    if test not in ("-lt", "-le", "-eq", "-ne", "-ge", "-gt"):
        raise UnknownCommand(f"test {test}")
    return bool(getattr(operator, test[1:])(_number(left), _number(right)))
