"""In debug mode, only this machine's own requests pass `RefuseProxies`, whatever address the ASGI server listens on."""

import asyncio

import pytest
from board_web.server.debug_guard import RefuseProxies


@pytest.mark.parametrize(
    ("client", "headers", "status"),
    [
        (("127.0.0.1", 5000), [], 200),
        (("::1", 5000), [], 200),
        (("127.0.0.1", 5000), [(b"x-forwarded-for", b"192.0.2.1")], 403),
        (("192.0.2.1", 5000), [], 403),
        (None, [], 403),
    ],
)
def test_only_a_direct_local_request_reaches_the_gateway(client, headers, status) -> None:
    sent = []

    async def send(message):
        sent.append(message)

    async def gateway(scope, receive, send):
        await send({"type": "http.response.start", "status": 200})

    asyncio.run(RefuseProxies(gateway)({"type": "http", "client": client, "headers": headers}, None, send))
    assert sent[0]["status"] == status
