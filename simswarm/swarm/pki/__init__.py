"""Keys, certificates and encryption. Only this package uses a cryptography library.

`encryption` encrypts records; `datakeys` manages a manager's keys and their rotation;
`certificates` creates certificates, and `verify` derives identities from them; `cfssl` is the
protocol of external CAs.
"""
