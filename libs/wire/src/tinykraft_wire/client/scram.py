"""What both sides of SCRAM compute (RFC 5802, RFC 7677): keys from a password, proofs and signatures from keys.

As in Kafka, a password is its UTF-8 bytes, without SASLprep. Leaves out: the messages (`login`, and the broker).
"""

import hashlib
import hmac
from typing import NamedTuple

ITERATIONS_MIN, ITERATIONS_MAX = 4096, 16384


class Scram(NamedTuple):
    """One mechanism. `code` is its number in requests and metadata records."""

    name: str
    code: int
    digest: str

    @property
    def key_bytes(self) -> int:
        return hashlib.new(self.digest).digest_size

    def salted_password(self, password: str, salt: bytes, iterations: int) -> bytes:
        """Slow on purpose: milliseconds. Only clients compute it."""
        return hashlib.pbkdf2_hmac(self.digest, password.encode(errors="surrogateescape"), salt, iterations)

    def stored_key(self, salted_password: bytes) -> bytes:
        return hashlib.new(self.digest, self._client_key(salted_password)).digest()

    def server_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Server Key")

    def sign(self, key: bytes, message: bytes) -> bytes:
        return hmac.digest(key, message, self.digest)

    def proof(self, salted_password: bytes, auth_message: bytes) -> bytes:
        """Shows that the client knows the password, and is of no use in another login."""
        return _xor(self._client_key(salted_password), self.sign(self.stored_key(salted_password), auth_message))

    def is_proof(self, proof: bytes, stored_key: bytes, auth_message: bytes) -> bool:
        signature = self.sign(stored_key, auth_message)
        if len(proof) != len(signature):
            return False
        return hmac.compare_digest(hashlib.new(self.digest, _xor(proof, signature)).digest(), stored_key)

    def _client_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Client Key")


SCRAMS = {one.name: one for one in (Scram("SCRAM-SHA-256", 1, "sha256"), Scram("SCRAM-SHA-512", 2, "sha512"))}
SCRAMS_BY_CODE = {one.code: one for one in SCRAMS.values()}


def escape_name(name: str) -> str:
    """A user's name as it stands between the commas of a message."""
    return name.replace("=", "=3D").replace(",", "=2C")


def unescape_name(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")


def _xor(one: bytes, other: bytes) -> bytes:
    return (int.from_bytes(one) ^ int.from_bytes(other)).to_bytes(len(one))
