"""Tests the client's side of a SASL/SCRAM login, with the example of RFC 7677 and with a malicious broker's messages.

`tokens()` is a generator: it yields the client's next message, is sent the broker's reply, and ends when the login has succeeded.
In SCRAM messages, r is the nonce, s the salt, i the iteration count, p the client's proof and v the server's signature.
"""

import pytest
from tinykraft_wire.client.exchange import LoginFailed
from tinykraft_wire.client.login import ScramLogin, Tokens

NONCE = "rOprNGfwEbeRWgbNEkqO"
BOTH_NONCES = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
CHALLENGE = BOTH_NONCES + b",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"


def begun() -> Tokens:
    """Start a login, and return it after the client's first message."""
    tokens = ScramLogin("SCRAM-SHA-256", "user", "pencil", lambda: NONCE).tokens()
    assert next(tokens) == b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
    return tokens


def test_scram_login_matches_the_example_of_rfc_7677() -> None:
    tokens = begun()
    assert tokens.send(CHALLENGE) == b"c=biws," + BOTH_NONCES + b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    with pytest.raises(StopIteration):
        tokens.send(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")


@pytest.mark.parametrize("signature", [b"", b"v=", b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", b"e=other-error"])
def test_a_broker_that_does_not_know_the_password_is_refused(signature: bytes) -> None:
    tokens = begun()
    tokens.send(CHALLENGE)
    with pytest.raises(LoginFailed, match="has not proved"):
        tokens.send(signature)


@pytest.mark.parametrize(("old", "new"), [(b"i=4096", b"i=1"), (b"i=4096", b"i=999999999"), (b"r=r", b"r=x"), (b"Q==", b"Q=")])
def test_challenge_with_bad_iterations_nonce_or_salt_fails_the_login(old: bytes, new: bytes) -> None:
    with pytest.raises(LoginFailed):
        begun().send(CHALLENGE.replace(old, new))
