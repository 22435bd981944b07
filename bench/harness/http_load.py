"""Saturates an HTTP server: each of several keep-alive connections repeats a request as soon as it has the response.

The client shares the cores with the server. So it writes prepared bytes and parses almost nothing, as wrk does.
"""

import asyncio
import json
import re
import time
from typing import Any
from urllib.parse import urlsplit

import uvloop

CONNECTIONS = 16
# Connections are opened one after another. Otherwise the first worker of a server that wakes up often accepts all of them.
CONNECT_INTERVAL_SECONDS = 0.005
TIMEOUT_SECONDS = 60.0
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)")


def saturate(url: str, seconds: float, body: Any = None, token: str = "") -> int:
    """GET the URL, or POST `body` as JSON, for this long. Return the number of responses, all of which must be successes."""
    address = urlsplit(url)
    content = b"" if body is None else json.dumps(body).encode()
    target = url.removeprefix(f"http://{address.netloc}")
    lines = [f"{'POST' if content else 'GET'} {target} HTTP/1.1", f"Host: {address.netloc}"]
    if content:
        lines += ["Content-Type: application/json", f"Content-Length: {len(content)}"]
    if token:
        lines.append(f"Authorization: Bearer {token}")
    request = "\r\n".join([*lines, "", ""]).encode() + content
    deadline = time.monotonic() + seconds

    async def run() -> int:
        async with asyncio.timeout(seconds + TIMEOUT_SECONDS):
            clients = []
            for _ in range(CONNECTIONS):
                clients.append(asyncio.create_task(_repeat(address.hostname, address.port, request, deadline)))
                await asyncio.sleep(CONNECT_INTERVAL_SECONDS)
            return sum(await asyncio.gather(*clients))

    return uvloop.run(run())


async def _repeat(host: str, port: int, request: bytes, deadline: float) -> int:
    count = 0
    while time.monotonic() < deadline:
        reader, writer = await asyncio.open_connection(host, port)
        head = b""
        while time.monotonic() < deadline and b"\r\nconnection: close" not in head:
            writer.write(request)
            head = (await reader.readuntil(b"\r\n\r\n")).lower()
            body = await reader.readexactly(int(CONTENT_LENGTH.search(head)[1]))
            assert head.startswith(b"http/1.1 2"), head + body
            count += 1
        writer.close()
    return count
