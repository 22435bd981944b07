"""Tests of the application in `asgi.py`. tests/e2e/test_other_servers.py runs it under a real server."""

import asyncio
from unittest.mock import AsyncMock

from board_web.server.application import WebApplication


def test_a_websocket_is_refused() -> None:
    send = AsyncMock()
    asyncio.run(WebApplication()({"type": "websocket", "path": "/live", "headers": []}, AsyncMock(), send))
    send.assert_awaited_once_with({"type": "websocket.close"})
