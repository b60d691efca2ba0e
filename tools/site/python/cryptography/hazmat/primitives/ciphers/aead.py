"""ChaCha20-Poly1305, from @noble/ciphers."""

import libraries
from cryptography.exceptions import InvalidTag
from pyodide.ffi import JsException, to_js


class ChaCha20Poly1305:
    """A cipher with one key."""

    def __init__(self, key: bytes) -> None:
        self._key = to_js(key)

    def encrypt(self, nonce: bytes, data: bytes, associated_data: bytes) -> bytes:
        cipher = libraries.chacha20poly1305(self._key, to_js(nonce), to_js(associated_data))
        return cipher.encrypt(to_js(data)).to_bytes()

    def decrypt(self, nonce: bytes, data: bytes, associated_data: bytes) -> bytes:
        try:
            cipher = libraries.chacha20poly1305(self._key, to_js(nonce), to_js(associated_data))
            return cipher.decrypt(to_js(data)).to_bytes()
        except JsException:
            raise InvalidTag from None
