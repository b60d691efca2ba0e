"""Models the variables, such as `${TAG}`, that a scenario or command line passes to stack files.

    env: {TAG: 1.27}     env_file: ./production.env     simswarm run … --env TAG=1.28

A secret's value must not leak into a bundle, so a simulation replaces it with its fingerprint:
`DB_PASSWORD` is `5f2a91` in the run, and `{sha256: 5f2a91}` in the locked scenario, which
reproduces the run. Only live runs use the real value.

Interpolation is implemented in `compose/variables.py`. Values that only look like secrets, and that
a stack needs, are handled in `loading/variables.py`.
"""

from typing import Annotated

from simswarm.files.secret_values import is_secret
from simswarm.scenario.grammar.forms import CustomSyntax, describe_value, get_source_text, invalid
from simswarm.scenario.redaction import redact
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.values import Value, replace


class Variable(Value, frozen=True):
    """The value of a variable, or the fingerprint that replaces it."""

    value: str
    sha256: str = ""
    """The hashes that replace a secret value, and the host names in it, in a locked scenario."""
    unset: str = ""
    """The variable without a value for lack of which an env file left this one without a host."""

    @property
    def is_hidden(self) -> bool:
        """True if the variable is a secret whose value has been replaced by its fingerprint."""
        return self.sha256 != "" and self.value == self.sha256


def read_variable(
    name: str, value: object, key: SecretKey, *, keep_secrets: bool = False
) -> Variable:
    """Parse the value of a variable from a scenario or an env file, redacting secrets.

    Args:
        name: The variable's name, used to detect secrets.
        value: A string, number or boolean. Locked scenarios also have `{sha256: …}`, and
            `{value: …, unset: …}`.
        key: The key for the fingerprint of a secret.
        keep_secrets: If True, keep the values of secrets, for a live run.
    """
    match value:
        case Variable():
            return value
        case {"value": inner, "unset": str(unset), **others} if not others:
            return replace(read_variable(name, inner, key, keep_secrets=keep_secrets), unset=unset)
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
    digest = redact(name, text.encode(), key)
    return Variable(text if keep_secrets else digest, digest)


def _parse_variable(value: object) -> Variable:
    # The loader has read the valid variables, so no stored key is needed for what remains.
    return read_variable("", value, SecretKey.generate())


def _serialize_variable(value: Variable) -> object:
    written = {"sha256": value.sha256} if value.sha256 else value.value
    return {"value": written, "unset": value.unset} if value.unset else written


VariableField = Annotated[
    Variable,
    CustomSyntax(
        _parse_variable,
        _serialize_variable,
        {"type": ["string", "number", "boolean", "object"]},
    ),
]
"""The field type for the value of a variable."""
