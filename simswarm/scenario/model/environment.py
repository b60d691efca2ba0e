"""The variables of stack files: `${TAG}` has its value from the scenario or the command line.

    env: {TAG: 1.27}     env_file: ./production.env     simswarm run … --env TAG=1.28

A secret's value must not get into a bundle. So a simulation replaces it by its fingerprint, and
runs on that: `DB_PASSWORD` is `5f2a91` in the run, and `{sha256: 5f2a91}` in the locked scenario,
which gives the same run again. Only live runs use the real value.

Not here: replacing variables in a stack file (`compose/variables.py`), values that only look like
secrets and that a stack needs (`loading/variables.py`).
"""

import re
from functools import partial
from typing import Annotated

from simswarm.scenario.grammar.forms import CustomSyntax, describe, invalid, text_of
from simswarm.scenario.redaction import redact
from simswarm.swarm.base.values import Value

_SECRET = re.compile(
    r"PASSW(OR)?D|PASSPHRASE|SECRET|TOKEN|CREDENTIAL|(PASS|PWD|KEYS?|SALT)[0-9]*($|[^A-Z])"
    r"|(^|[^A-Z])(PW|PSK|PEPPER|AUTH|COOKIE|DSN|WEBHOOK(_URL)?)[0-9]*$"
)
_HARMLESS = re.compile(
    r"[^A-Z](FILE|PATH|DIR|NAME|USER|VERSION|HOST|PORT|TTL|EXPIRY|LENGTH|SIZE|COUNT|TYPE|ALGORITHM"
    r"|IMAGE|TAG|REPLICAS|MEMORY|CPUS|LIMIT|TIMEOUT|INTERVAL)$"
)
"""Endings that say what else a variable holds: `TOKEN_TTL`, `DB_PASSWORD_FILE`."""
_PASSWORD = re.compile(r"(PASS(W(OR)?D|PHRASE)?|[^A-Z]PWD?)[0-9]*$")
_SHELL_FOLDERS = ("PWD", "OLDPWD")
"""Every shell sets these to a folder, so they can't carry a password to docker."""
_SWITCHES = ("true", "false", "yes", "no", "on", "off", "0", "1")
_PRIVATE = re.compile(
    r"://[^/\s:@]*:[^/\s@]+@|^[\w.-]+:\S+@(?!sha\d+:)|(?i:password|pwd)=\S|PRIVATE KEY-----"
)
"""A URL or connection string with a password, or a key."""
_TOKEN = re.compile(
    r"\b(gh[opsur]_|github_pat_|glpat-|dckr_pat_|[rs]k_(live|test)_|xox[abps]-|AKIA|eyJ)[\w-]{8}"
    r"|://[\w-]{16,}@|[?&;]\w{0,20}(?i:token|secret|key|sig)=\S"
)
"""An access token of a well-known provider, or a token in a URL."""
_GENERATED = re.compile(r"(?=.*[a-z])(?=.*[A-Z])(?=.*[0-9])(?!~?/)[^\s.:]{10,}|[0-9a-fA-F-]{32,}")
"""A generated password or key. Dots and colons suggest a host, an image or a version instead."""
_IDENTIFIER = re.compile(
    r"[^A-Z](ID|SHA[0-9]*|DIGEST|COMMIT|REVISION|NODE|HOSTNAME|LABEL|ZONE|NETWORK|VOLUME)$"
)
"""Endings of variables whose values may look generated, but are public."""
_LINE = re.compile(
    r"""[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)[ \t]*=[ \t]*
    (?:'(?P<literal>[^']*)'|"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<plain>(?:[^\s#]|[^\S\n]+(?!\#)[^\s]|\#)*))
    [^\S\n]*(?:\#[^\n]*)?(?:\n|$)""",
    re.VERBOSE,
)
_BLANK = re.compile(r"[^\S\n]*(?:#[^\n]*)?(?:\n|$)")
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t"}


class Variable(Value, frozen=True):
    """The value of a variable, or what stands for it."""

    value: str
    sha256: str = ""
    """The fingerprints of a secret and of its hosts, which replace it in a locked scenario."""

    @property
    def is_hidden(self) -> bool:
        """True if the fingerprint has replaced the value."""
        return self.sha256 != "" and self.value == self.sha256


def is_secret(name: str, value: str) -> bool:
    """Return True if a variable seems to hold a secret, by its name or its value."""
    if _PRIVATE.search(value) or _TOKEN.search(value):
        return True
    if value.lower() in ("", *_SWITCHES) or (name in _SHELL_FOLDERS and value.startswith("/")):
        return False
    return _SECRET.search(name.upper()) is not None and _HARMLESS.search(name.upper()) is None


def looks_generated(name: str, value: str) -> bool:
    """Return True if a value looks like a generated key, and its name doesn't explain that."""
    is_explained = any(endings.search(f"_{name.upper()}") for endings in (_HARMLESS, _IDENTIFIER))
    return not is_explained and _GENERATED.fullmatch(value) is not None


def is_password(name: str, value: str, *, is_passed_on: bool) -> bool:
    """Return True if a variable that seems to hold a secret can hardly hold anything else.

    `is_passed_on`: a stack also hands the value to a container or a driver, as it does a password.
    """
    is_named = _PASSWORD.search(name.upper()) is not None
    return (is_named and is_passed_on) or _PRIVATE.search(value) is not None


def read_variable(name: str, value: object, *, keep_secrets: bool = False) -> Variable:
    """Read the value of a variable in a scenario or in a file of variables.

    Args:
        name: The variable's name, which tells if it is a secret.
        value: A text, number or boolean; `{sha256: …}` in locked scenarios.
        keep_secrets: Keep the values of secrets, for a live run.
    """
    match value:
        case Variable():
            return value
        case {"sha256": shown, **others} if not others:
            return Variable(text_of(shown), text_of(shown))
        case bool():
            text = str(value).lower()
        case str() | int() | float():
            text = text_of(value)
        case _:
            hint = '"" is an empty value' if value is None else ""
            message = f"the value of a variable is a text, not {describe(value)}"
            raise invalid("E103", message, hint)
    if not is_secret(name, text):
        return Variable(text)
    shown = redact(name, text.encode())
    return Variable(text if keep_secrets else shown, shown)


class BadLine(ValueError):
    """A line of a file of variables that can't be read."""


def parse_env_file(text: str) -> dict[str, str]:
    """Read variables as a shell reads `NAME=value`: with `export`, quotes and comments.

    Raises:
        BadLine: a line is something else.
    """
    found: dict[str, str] = {}
    position = 0
    while position < len(text):
        blank = _BLANK.match(text, position)
        line = blank or _LINE.match(text, position)
        if line is None:
            number = text.count("\n", 0, position) + 1
            raise BadLine(f"line {number} is not NAME=value")
        if blank is None:
            quoted = line["quoted"]
            if quoted is not None:
                quoted = re.sub(r"\\(.)", lambda at: _ESCAPES.get(at[1], at[1]), quoted)
            parts = (line["literal"], quoted, line["plain"])
            found[line["name"]] = next(part for part in parts if part is not None)
        position = line.end()
    return found


def _write(value: Variable) -> object:
    return {"sha256": value.sha256} if value.sha256 else value.value


VariableField = Annotated[
    Variable,
    CustomSyntax(
        partial(read_variable, ""), _write, {"type": ["string", "number", "boolean", "object"]}
    ),
]
"""A field that holds the value of a variable."""
