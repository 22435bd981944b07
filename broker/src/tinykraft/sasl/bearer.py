"""Implements the message exchange of SASL/OAUTHBEARER (RFC 7628), as Kafka's ``OAuthBearerSaslServer`` does.

Subclasses validate the token: `oauthbearer` for signed ones, and `unsigned` for the others.
"""

import re
from abc import ABC, abstractmethod

from tinykraft_wire.client.scram import unescape_name

from tinykraft.sasl.mechanisms import SASL_NAME, Proven, Rejected

INVALID_TOKEN = '{"status":"invalid_token"}'  # noqa: S105 - an error
TOKEN_BYTES_MAX = 64 << 10
# Captures the token of the pair `auth=Bearer TOKEN`. The byte 0x01 separates the key-value pairs of a message.
_BEARER = re.compile(rb"(?:^|\x01)auth=(?i:bearer) +([-\w~+/.]+=*)\x01")


class BearerExchange(ABC):
    """One login. A rejection takes two steps: the error is sent as a challenge, which the client acknowledges."""

    # The groups are the authorization id, and the key-value pairs with the token and the extensions.
    _message = re.compile(rb"n,(?:a=(%b))?,\x01((?:[A-Za-z]+=[^\0\x01]+\x01)*)\x01" % SASL_NAME)
    _refusal: Rejected | None = None

    def evaluate(self, token: bytes) -> bytes | Proven | None:
        """Return `Proven` on success, an error challenge for a bad token, or None to be called again later. Raises Rejected."""
        if self._refusal is not None:  # This message is the client's acknowledgement of the error.
            raise self._refusal
        message = self._message.fullmatch(token) if len(token) <= TOKEN_BYTES_MAX else None
        bearer = _BEARER.search(message[2]) if message is not None else None
        if message is None or bearer is None:
            raise Rejected("a malformed message")
        try:
            proven = self._validate(bearer[1])
        except Rejected as error:
            client_message = error.told or INVALID_TOKEN  # `told` is the text meant for the client.
            self._refusal = Rejected(str(error), client_message)
            return client_message.encode()
        acts_as = unescape_name((message[1] or b"").decode(errors="replace"))
        if proven is not None and acts_as not in ("", proven.user):
            # The names are cut to 200 characters, because the error message in the response has a length limit.
            raise Rejected(
                f"user {proven.user!r} asks to act as another",
                f"Authentication failed: Client requested an authorization id ({acts_as:.200}) "
                f"that is different from the token's principal name ({proven.user:.200})",
            )
        return proven

    @abstractmethod
    def _validate(self, token: bytes) -> Proven | None:
        """Return the token's user, or None while signing keys are being fetched. Raises Rejected if the token is invalid."""
