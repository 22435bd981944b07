"""The cryptography of SCRAM (RFC 5802, RFC 7677) that clients and brokers share: keys, proofs and signatures.

As in Kafka, a password is its UTF-8 bytes, without SASLprep. The messages are built in `login` and in the broker.
"""

import hashlib
import hmac
from typing import NamedTuple

ITERATIONS_MIN, ITERATIONS_MAX = 4096, 16384


class Scram(NamedTuple):
    """One SCRAM mechanism. `code` is its number in Kafka's requests and metadata records."""

    name: str
    code: int
    digest: str

    @property
    def key_bytes(self) -> int:
        return hashlib.new(self.digest).digest_size

    def salted_password(self, password: str, salt: bytes, iterations: int) -> bytes:
        """Derive the salted password with PBKDF2. This deliberately takes milliseconds, and only clients compute it."""
        return hashlib.pbkdf2_hmac(self.digest, password.encode(errors="surrogateescape"), salt, iterations)

    def stored_key(self, salted_password: bytes) -> bytes:
        return hashlib.new(self.digest, self._client_key(salted_password)).digest()

    def server_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Server Key")

    def sign(self, key: bytes, message: bytes) -> bytes:
        return hmac.digest(key, message, self.digest)

    def proof(self, salted_password: bytes, auth_message: bytes) -> bytes:
        """Compute the ClientProof, which shows that the client knows the password and cannot be replayed."""
        return _xor(self._client_key(salted_password), self.sign(self.stored_key(salted_password), auth_message))

    def is_proof(self, proof: bytes, stored_key: bytes, auth_message: bytes) -> bool:
        signature = self.sign(stored_key, auth_message)
        if len(proof) != len(signature):
            return False
        return hmac.compare_digest(hashlib.new(self.digest, _xor(proof, signature)).digest(), stored_key)

    def _client_key(self, salted_password: bytes) -> bytes:
        return self.sign(salted_password, b"Client Key")


SCRAMS = {scram.name: scram for scram in (Scram("SCRAM-SHA-256", 1, "sha256"), Scram("SCRAM-SHA-512", 2, "sha512"))}
SCRAMS_BY_CODE = {scram.code: scram for scram in SCRAMS.values()}


def escape_name(name: str) -> str:
    """Escape the commas and equals signs in a user name for a SCRAM message."""
    return name.replace("=", "=3D").replace(",", "=2C")


def unescape_name(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")


def _xor(left: bytes, right: bytes) -> bytes:
    return (int.from_bytes(left) ^ int.from_bytes(right)).to_bytes(len(left))
