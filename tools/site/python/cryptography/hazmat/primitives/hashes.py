"""The name of the only hash that is signed."""


class SHA256:
    """The hash that noble's P-256 applies to a message."""
