"""Models the variables, such as `${TAG}`, that a scenario or command line passes to stack files.

    env: {TAG: 1.27}     env_file: ./production.env     simswarm run … --env TAG=1.28

A secret's value must not leak into a bundle, so a simulation replaces it with its fingerprint:
`DB_PASSWORD` is `5f2a91` in the run, and `{sha256: 5f2a91}` in the locked scenario, which
reproduces the run. Only live runs use the real value.

Interpolation is implemented in `compose/variables.py`. Values that only look like secrets, and that
a stack needs, are handled in `loading/variables.py`.
"""

import re
from functools import partial
from typing import Annotated

from simswarm.scenario.grammar.forms import CustomSyntax, describe_value, get_source_text, invalid
from simswarm.scenario.redaction import redact
from simswarm.swarm.base.values import Value

MIN_SECRET_LENGTH = 6
"""The minimum length of a secret to search for in other text, to avoid false matches."""
_SECRET = re.compile(
    r"PASSW(OR)?D|PASSPHRASE|SECRET|TOKEN|CREDENTIAL|(PASS|PWD|KEYS?|SALT)[0-9]*($|[^A-Z])"
    r"|(^|[^A-Z])(PW|PSK|PEPPER|AUTH|COOKIE|DSN|WEBHOOK(_URL)?)[0-9]*$"
)
_HARMLESS = re.compile(
    r"[^A-Z](FILE|PATH|DIR|NAME|USER|VERSION|HOST|PORT|TTL|EXPIRY|LENGTH|SIZE|COUNT|TYPE|ALGORITHM"
    r"|IMAGE|TAG|REPLICAS|MEMORY|CPUS|LIMIT|TIMEOUT|INTERVAL)$"
)
"""Name suffixes of variables that are not secrets themselves: `TOKEN_TTL`, `DB_PASSWORD_FILE`."""
_PASSWORD = re.compile(r"(PASS(W(OR)?D|PHRASE)?|[^A-Z]PWD?)[0-9]*$")
_SHELL_DIRECTORIES = ("PWD", "OLDPWD")
"""Standard shell variables that hold a directory path, and must not be mistaken for passwords."""
_SWITCHES = ("true", "false", "yes", "no", "on", "off", "0", "1")
_PRIVATE = re.compile(
    r"://[^/\s:@]*:[^/\s@]+@|^[\w.-]+:\S+@(?!sha\d+:)|(?i:password|pwd)=\S|PRIVATE KEY-----"
)
"""Matches values that contain credentials: a key, or a URL or connection string with a password."""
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
"""Matches the name suffixes of variables that hold public, but random-looking, identifiers."""


class Variable(Value, frozen=True):
    """The value of a variable, or the fingerprint that replaces it."""

    value: str
    sha256: str = ""
    """The hashes that replace a secret value, and the host names in it, in a locked scenario."""

    @property
    def is_hidden(self) -> bool:
        """True if the variable is a secret whose value has been replaced by its fingerprint."""
        return self.sha256 != "" and self.value == self.sha256


def is_secret(name: str, value: str) -> bool:
    """Return True if a variable seems to hold a secret, by its name or its value."""
    if _PRIVATE.search(value) or _TOKEN.search(value):
        return True
    if value.lower() in ("", *_SWITCHES) or (name in _SHELL_DIRECTORIES and value.startswith("/")):
        return False
    return _SECRET.search(name.upper()) is not None and _HARMLESS.search(name.upper()) is None


def looks_like_generated_secret(name: str, value: str) -> bool:
    """Return True if a variable's value looks like a randomly generated password or key.

    Variables whose names indicate a harmless value or a public identifier are excluded.
    """
    is_explained = any(endings.search(f"_{name.upper()}") for endings in (_HARMLESS, _IDENTIFIER))
    return not is_explained and _GENERATED.fullmatch(value) is not None


def is_password(name: str, value: str, *, is_passed_on: bool) -> bool:
    """Return True if a variable that looks like a secret is almost certainly a password.

    `is_passed_on` is True if a stack also passes the value to a container or a driver.
    """
    is_named = _PASSWORD.search(name.upper()) is not None
    return (is_named and is_passed_on) or _PRIVATE.search(value) is not None


def read_variable(name: str, value: object, *, keep_secrets: bool = False) -> Variable:
    """Parse the value of a variable from a scenario or an env file, redacting secrets.

    Args:
        name: The variable's name, used to detect secrets.
        value: A string, number or boolean, or `{sha256: …}` in locked scenarios.
        keep_secrets: If True, keep the values of secrets, for a live run.
    """
    match value:
        case Variable():
            return value
        case {"sha256": digest, **others} if not others:
            return Variable(get_source_text(digest), get_source_text(digest))
        case bool():
            text = str(value).lower()
        case str() | int() | float():
            text = get_source_text(value)
        case _:
            hint = '"" is an empty value' if value is None else ""
            message = f"the value of a variable must be a string, not {describe_value(value)}"
            raise invalid("E103", message, hint)
    if not is_secret(name, text):
        return Variable(text)
    digest = redact(name, text.encode())
    return Variable(text if keep_secrets else digest, digest)


def _serialize_variable(value: Variable) -> object:
    return {"sha256": value.sha256} if value.sha256 else value.value


VariableField = Annotated[
    Variable,
    CustomSyntax(
        partial(read_variable, ""),
        _serialize_variable,
        {"type": ["string", "number", "boolean", "object"]},
    ),
]
"""The field type for the value of a variable."""
