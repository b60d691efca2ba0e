"""Object identifiers, by their names in asn1crypto."""


class NameOID:
    """The parts of a name."""

    COMMON_NAME = "common_name"
    ORGANIZATION_NAME = "organization_name"
    ORGANIZATIONAL_UNIT_NAME = "organizational_unit_name"


class ExtendedKeyUsageOID:
    """The purposes of a key."""

    SERVER_AUTH = "server_auth"
    CLIENT_AUTH = "client_auth"
