"""The format of rotating refresh tokens: `SECRET.NUMBER.SIGNATURE`. `refresh_tokens` decides which of them are valid.

All tokens of one log-in form a chain. They share its secret, and count up from 0. Only the board can sign a number, so a token
does not reveal its successor. Every replica computes the same successor, and recognizes any earlier token without storing it.
"""

from typing import NamedTuple, Self

from django.core.signing import BadSignature, Signer

_SEPARATOR = "."  # A fixed refresh token never contains it.


class Link(NamedTuple):
    """One token of a chain."""

    secret: str
    number: int

    @classmethod
    def parse(cls, token: str) -> Self | None:
        """Return None unless the board has issued this as a rotating token."""
        try:
            secret, number = _signer().unsign(token).split(_SEPARATOR)
        except BadSignature:
            return None
        return cls(secret, int(number))

    @property
    def token(self) -> str:
        return _signer().sign(f"{self.secret}{_SEPARATOR}{self.number}")


def _signer() -> Signer:
    return Signer(salt="rotating refresh token", sep=_SEPARATOR)
