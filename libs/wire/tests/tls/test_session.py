"""Tests `TlsSession`, a TLS connection without I/O, with a client and a server in memory and data in chunks of various sizes.

The fixture `own` is a broker certificate, whose `settings` name its key store and trust store. RECORD_BYTES is the largest
plaintext of a TLS record, and `encrypt` yields its output in pieces of about PIECE_BYTES. `decrypt` writes into a buffer and
returns the count, `has_input` says that it still holds unread bytes, and `end()` returns the close_notify alert.
"""

import random
import ssl

import pytest
from tinykraft.testing.certificates import Certificate
from tinykraft_wire.tls.contexts import client_context, server_context
from tinykraft_wire.tls.session import PIECE_BYTES, RECORD_BYTES, TlsSession
from tinykraft_wire.tls.stores import pem_of

SIZES = (1, 5, 100, RECORD_BYTES, RECORD_BYTES + 22, PIECE_BYTES - 1, PIECE_BYTES, 3 * PIECE_BYTES + 7)


@pytest.fixture(params=["TLSv1.2", "TLSv1.3"])
def pair(own: Certificate, request: pytest.FixtureRequest) -> tuple[TlsSession, TlsSession]:
    """A client and a server that have completed their handshake."""
    settings = own.settings | {"ssl.enabled.protocols": request.param}
    client, server = TlsSession(client_context(settings), "::1"), TlsSession(server_context(settings, pem_of(settings)))
    for sender, receiver in [(client, server), (server, client)] * 3:
        sender.shake_hands()
        receiver.receive(sender.take_output())
    return client, server


@pytest.mark.parametrize("seed", range(5))
def test_data_in_random_chunks_arrives_intact_and_is_followed_by_the_close(
    pair: tuple[TlsSession, TlsSession], seed: int
) -> None:
    (client, server), rng = pair, random.Random(seed)
    parts = [rng.randbytes(rng.choice((0, *SIZES))) for _ in range(30)]
    pieces = list(client.encrypt(parts))
    assert max(map(len, pieces)) < PIECE_BYTES + 1000
    stream, arrived = memoryview(b"".join(pieces) + client.end()), bytearray()
    while not server.ended:
        count = 0 if server.has_input else rng.choice(SIZES)
        assert stream or server.has_input, "the server has read everything without noticing the close"
        target = memoryview(bytearray(rng.choice(SIZES)))
        arrived += target[: server.decrypt(stream[:count], target)]
        stream = stream[count:]
    assert arrived == b"".join(parts)


def test_small_parts_share_one_tls_record(pair: tuple[TlsSession, TlsSession]) -> None:
    (piece,) = pair[0].encrypt([b"x"] * 100)
    assert len(piece) < 150


def test_tampered_byte_raises_ssl_error(pair: tuple[TlsSession, TlsSession]) -> None:
    client, server = pair
    changed = bytearray(b"".join(client.encrypt([b"records"])))
    changed[-1] ^= 1
    with pytest.raises(ssl.SSLError):
        server.decrypt(memoryview(changed), memoryview(bytearray(100)))
