"""The exceptions that simswarm catches."""


class InvalidSignature(Exception):
    """Raised if a signature doesn't match."""


class InvalidTag(Exception):
    """Raised if encrypted data was changed, or has another key."""


class UnsupportedAlgorithm(Exception):
    """Raised for a key that isn't on the curve P-256."""
