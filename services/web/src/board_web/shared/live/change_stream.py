"""Sends the server-sent events of `GET /v1/changes`, once its view in `api` has accepted the request.

A stream can outlive the rights with which it was opened. So the token and the reading policy are checked again before each batch
of events, and regularly while there are none.
"""

import asyncio
import json
import math
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http import HTTPStatus

from django.conf import settings
from django.core.handlers.wsgi import WSGIRequest
from rest_framework.exceptions import APIException
from rest_framework.request import Request
from servicekit.rest import problems, revocations
from servicekit.rest.fields import parse_id
from servicekit.rest.identity import Caller, TokenAuthentication
from servicekit.serving.asgi import Application, Message, Receive, Scope, Send, environ_of, response_start

from board_web.base.server_locks import ServerSlots
from board_web.shared.live import following
from board_web.shared.live.api import EVENT_STREAM, LAST_EVENT_ID
from board_web.shared.live.event_history import Listener, history

PATH = "/v1/changes"
STREAMS_MAX: int = settings.CHANGE_STREAMS_MAX
STREAMS_PER_CLIENT_MAX = 20
_CHECK_SECONDS = 3.0  # How often the rights of an idle stream are checked.
_PAUSE_SECONDS = 0.25  # The least time between two batches, which bounds a stream's cost on a busy board.
_KEEPALIVE_SECONDS = 15.0
_READ_TIMEOUT_SECONDS = 5.0
_RETRY_AFTER_SECONDS = 10
# Reading the policy may call the article service, which must not block the event loop.
_threads = ThreadPoolExecutor(2, thread_name_prefix="streams of changes")
_slots = ServerSlots("streams of changes")


async def serve(application: Application, scope: Scope, receive: Receive, send: Send) -> None:
    """Pass the request on to Django. If that responds with the headers of a stream, send the events as their body."""
    stream_headers: list[tuple[bytes, bytes]] = []

    async def send_unless_stream(message: Message) -> None:
        headers = message.get("headers", [])
        if (b"content-type", EVENT_STREAM.encode()) in headers:
            stream_headers.extend((name, value) for name, value in headers if name != b"content-length")
        if not stream_headers:
            await send(message)

    await application(scope, receive, send_unless_stream)
    if not stream_headers:
        return
    request = Request(WSGIRequest(environ_of(scope, b"")))
    slot = _slots.take(_client_of(request), STREAMS_PER_CLIENT_MAX)
    if slot is None:
        problem = f"a client may have {STREAMS_PER_CLIENT_MAX} open streams; close one"
        await _refuse(send, HTTPStatus.TOO_MANY_REQUESTS, "throttled", problem)
    elif len(history.listeners) >= STREAMS_MAX:
        _slots.release(slot)
        problem = f"all {STREAMS_MAX} streams (BOARD_CHANGE_STREAMS) are in use; try later, or poll with Accept: application/json"
        await _refuse(send, HTTPStatus.SERVICE_UNAVAILABLE, "unavailable", problem)
    else:
        await _Stream(request, slot, send).run(stream_headers, receive)


class _Stream:
    """The response to one client."""

    def __init__(self, request: Request, slot: int, send: Send) -> None:
        self._request = request
        self._slot = slot
        self._listener = Listener()
        self._send = send
        self._article_id = parse_id(request.query_params.get("article_id"))
        self._last_event_id = request.headers.get(LAST_EVENT_ID, "")
        self._last_sent_at = -math.inf

    async def run(self, headers: list[tuple[bytes, bytes]], receive: Receive) -> None:
        history.listeners.add(self._listener)
        watching = asyncio.create_task(self._end_on_disconnect(receive))
        try:
            # The position is fixed before the headers are sent, so a client misses nothing that happens after it has them.
            batch = await self._read()
            await self._send({"type": "http.response.start", "status": HTTPStatus.OK, "headers": headers})
            while batch is not None:
                await self._send_batch(batch)
                await self._wait()
                batch = None if self._listener.is_ended else await self._read()
            await self._send({"type": "http.response.body"})
        finally:
            watching.cancel()
            self._leave()

    def _leave(self) -> None:
        if self._listener in history.listeners:
            history.listeners.remove(self._listener)
            _slots.release(self._slot)

    async def _end_on_disconnect(self, receive: Receive) -> None:
        while (await receive())["type"] != "http.disconnect":
            pass
        self._leave()  # The client may open its next stream at once.
        self._listener.end()

    async def _wait(self) -> None:
        await asyncio.sleep(_PAUSE_SECONDS)
        with suppress(TimeoutError):
            async with asyncio.timeout(_CHECK_SECONDS):
                await self._listener.wake_up.wait()
        self._listener.wake_up.clear()

    async def _read(self) -> following.Batch | None:
        """Return the next batch, or None if the client's rights are lost or unknown. It learns why when it reconnects."""
        try:
            async with asyncio.timeout(_READ_TIMEOUT_SECONDS):
                return await asyncio.get_running_loop().run_in_executor(_threads, self._check_and_read)
        except (APIException, problems.NotFound, problems.Unavailable, TimeoutError):
            return None

    def _check_and_read(self) -> following.Batch | None:
        caller = _caller_of(self._request)
        scope = following.require_access(caller, self._article_id)
        # While Valkey lacks the revocations, only the view's check in the database counts, which covers the first batch.
        is_first_batch = self._last_sent_at == -math.inf
        if caller is not None and revocations.known.is_in_doubt and not is_first_batch:
            return None
        return following.read(scope, self._article_id, self._last_event_id)

    async def _send_batch(self, batch: following.Batch) -> None:
        self._last_event_id = batch.last_event_id
        if batch.changes or batch.must_reload or time.monotonic() >= self._last_sent_at + _KEEPALIVE_SECONDS:
            await self._send({"type": "http.response.body", "body": _events_of(batch).encode(), "more_body": True})
            self._last_sent_at = time.monotonic()


def _events_of(batch: following.Batch) -> str:
    if batch.must_reload:
        return _event("reload", batch.last_event_id, {})
    if batch.changes:
        return "".join(_event("change", event_id, change) for event_id, change in batch.changes.items())
    # This keepalive gives the client a recent position to resume from. It has data, because Safari and npm's eventsource 3 and 4
    # ignore the id of an event without any. It has a name, so that it does not reach `onmessage`.
    return _event("position", batch.last_event_id, {})


def _event(name: str, event_id: str, data: dict[str, str]) -> str:
    return f"event: {name}\nid: {event_id}\ndata: {json.dumps(data)}\n\n"


def _caller_of(request: Request) -> Caller | None:
    """Verify the token again, or return None for a guest. Raises AuthenticationFailed once it is expired or revoked."""
    credentials = TokenAuthentication().authenticate(request)
    return None if credentials is None else credentials[0]


def _client_of(request: Request) -> str:
    with suppress(APIException):  # If the token has just expired, the stream ends at its first read.
        if caller := _caller_of(request):
            return str(caller.id)
    return str(request.META["REMOTE_ADDR"])


async def _refuse(send: Send, status: HTTPStatus, code: str, title: str) -> None:
    body = json.dumps(problems.as_json(status, code, title)).encode()
    headers = [("Content-Type", problems.CONTENT_TYPE), ("Retry-After", str(_RETRY_AFTER_SECONDS))]
    await send(response_start(status, headers, len(body)))
    await send({"type": "http.response.body", "body": body})
