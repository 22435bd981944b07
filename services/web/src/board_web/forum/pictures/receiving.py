"""ASGI middleware that receives uploads, the only requests that may exceed 1 MiB, into temporary files and queues them.

A rejected upload is answered without waiting for its end. Django still renders the response: it gets the first MiB of the body
(`beginning`), and the error code in the WSGI environment under the key CUT. A form's text fields precede its files, so they are
in that beginning, and the response can give the text back and explain the error in the user's language.
"""

import asyncio
import io
import os
import re
import tempfile
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, suppress
from importlib import import_module
from typing import IO

from django.conf import settings
from django.contrib.auth import SESSION_KEY
from django.core.handlers.wsgi import WSGIRequest
from django.db import Error, close_old_connections
from django.http import HttpRequest
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request
from servicekit.rest.identity import TokenAuthentication
from servicekit.runtime.outages import is_permanent
from servicekit.serving.asgi import Message, Receive, Scope, Send, declared_bytes, environ_of, refuse

from board_web.base import picture_sizes
from board_web.base.request_threads import BODY_SECONDS, TOO_SLOW, Environ, RequestThreads
from board_web.forum.pictures.refusals import NotTaken
from board_web.forum.pictures.slots import RETRY_SECONDS, FairQueue, Slots
from board_web.shared.ui.errors import API, CUT

# The routes that accept uploads. In them, /b/ is a board, /a/ a post and /c/ a comment.
PATHS = re.compile(
    r"/v1/(pictures|files)|/pictures|/settings/profile|/mod/(site|list)|/b/[^/]+/new|/a/\d+/(edit|comments)|/c/\d+/edit"
)
_FILE_PART = re.compile(rb'; filename="[^"]')  # Matches a chosen file. An unused file input is sent with an empty name.
BEGINNING_BYTES = 1 << 20  # Room for the longest text and the other fields of a form.
REQUEST_BYTES_MAX = picture_sizes.BYTES_MAX + BEGINNING_BYTES
# The slowest allowed upload rate, that of a weak mobile connection. Received bytes extend the deadline at this rate.
BYTES_PER_SECOND_MIN = 16_000
# This much of a rejected body is read and discarded, because a browser shows no response before it has sent everything.
DROPPED_BYTES_MAX = 10 * picture_sizes.BYTES_MAX


def require_whole(request: HttpRequest | Request) -> None:
    """Raise NotTaken if this middleware rejected the upload and truncated the request."""
    if code := request.META.get(CUT):
        raise NotTaken(code, RETRY_SECONDS if code == "busy" else None)


class Uploads:
    """Receives uploads, and passes all requests on to the Django threads."""

    def __init__(self, threads: RequestThreads) -> None:
        self._threads = threads
        # Concurrency limits, in total and for each member. `Slots` rejects a request at its limit, and `FairQueue` makes it wait.
        self._slots = Slots(total=200, each=40)  # Open connections.
        self._receiving = FairQueue(total=16, each=4)  # Large temporary files.
        self._processing = FairQueue(total=3, each=1)  # Request threads.

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if not _may_have_pictures(scope):
            await self._threads(scope, receive, send)
            return
        pieces = _pieces(receive)
        environ = environ_of(scope, b"")
        async with AsyncExitStack() as stack:
            try:
                body = await self._receive(pieces, declared_bytes(scope), environ, stack)
            except TimeoutError:
                await refuse(send, 408, TOO_SLOW)
                return
            except ConnectionError:
                return
            environ |= {"wsgi.input": body, "CONTENT_LENGTH": str(body.seek(0, io.SEEK_END))}
            body.seek(0)
            await self._threads.respond(environ, _unfinished(send) if CUT in environ else send)
        if CUT in environ:
            await _drop(pieces)  # Discard the rest of the request, and only then end the response.
            await send({"type": "http.response.body"})

    async def _receive(self, pieces: AsyncIterator[bytes], declared: int, environ: Environ, stack: AsyncExitStack) -> IO[bytes]:
        """Return the whole body, or its beginning after setting CUT in `environ`. Raises TimeoutError or ConnectionError."""
        beginning = io.BytesIO()
        # An API client has no form text to preserve, so an oversized upload is rejected without reading anything.
        if declared > REQUEST_BYTES_MAX and environ["PATH_INFO"].startswith(API):
            environ[CUT] = "too_large"
            return beginning
        is_whole = await _copy(pieces, beginning, BEGINNING_BYTES)
        if is_whole and not environ["PATH_INFO"].startswith(API) and not _FILE_PART.search(beginning.getvalue()):
            return beginning  # A small form without files is not an upload, and need not queue.
        try:
            if declared > REQUEST_BYTES_MAX:
                raise NotTaken("too_large")
            sender = await self._threads.in_thread(_sender, environ)
            return await self._queue(sender, beginning, None if is_whole else pieces, stack)
        except NotTaken as refusal:
            # A guest's small request goes to the view unrejected, because its form may include a name and a password to log in.
            if not (is_whole and refusal.code == "logged_out"):
                environ[CUT] = refusal.code
        except (TimeoutError, ConnectionError):  # Subclasses of OSError, which the caller handles.
            raise
        except (OSError, Error) as error:  # The disk or the database has failed.
            if is_permanent(error):
                raise
            environ[CUT] = "not_stored"
        return beginning

    async def _queue(
        self, sender: int, beginning: io.BytesIO, rest: AsyncIterator[bytes] | None, stack: AsyncExitStack
    ) -> IO[bytes]:
        """Receive the rest of the body, and return all of it once it is this request's turn. Raises NotTaken."""
        stack.enter_context(self._slots.take(sender))
        file = stack.enter_context(tempfile.TemporaryFile())  # noqa: SIM115 - the stack closes it
        size = file.write(beginning.getvalue())
        file.flush()
        # Free the memory while the request waits. After a refusal, `beginning` is refilled from the file, for the error page.
        beginning.truncate(beginning.seek(0))
        try:
            if rest is not None:
                await stack.enter_async_context(self._receiving.take(sender))
                if not await _copy(rest, file, REQUEST_BYTES_MAX):
                    raise NotTaken("too_large")
                file.flush()
            await stack.enter_async_context(self._processing.take(sender))
        except (NotTaken, OSError):
            beginning.write(os.pread(file.fileno(), size, 0))
            raise
        return file


def _may_have_pictures(scope: Scope) -> bool:
    if scope["method"] != "POST" or not PATHS.fullmatch(scope["path"]):
        return False
    media_type: bytes = dict(scope["headers"]).get(b"content-type", b"")
    return scope["path"].startswith(API) or media_type.lower().startswith(b"multipart/form-data")


def _sender(environ: Environ) -> int:
    """Return the member's id, by token or session. Raises NotTaken for a guest, who gets no disk space."""
    request = WSGIRequest(dict(environ))
    with suppress(AuthenticationFailed):
        if (authentication := TokenAuthentication().authenticate(Request(request))) is not None:
            caller, _token = authentication
            return caller.id
    session = import_module(settings.SESSION_ENGINE).SessionStore(request.COOKIES.get(settings.SESSION_COOKIE_NAME))
    close_old_connections()
    if SESSION_KEY not in session:
        raise NotTaken("logged_out")
    return int(session[SESSION_KEY])


async def _pieces(receive: Receive) -> AsyncIterator[bytes]:
    """Yield the chunks of the body. Raises TimeoutError if the client is too slow, and ConnectionError if it disconnects."""
    loop = asyncio.get_running_loop()
    deadline, has_more = loop.time() + BODY_SECONDS, True
    while has_more:
        async with asyncio.timeout_at(min(deadline, loop.time() + BODY_SECONDS)):
            message = await receive()
        if message["type"] != "http.request":
            raise ConnectionError
        piece, has_more = message.get("body", b""), message.get("more_body", False)
        deadline += len(piece) / BYTES_PER_SECOND_MIN
        paused_at = loop.time()
        yield piece
        deadline += loop.time() - paused_at  # The time in a queue does not count against the client.


async def _copy(pieces: AsyncIterator[bytes], file: IO[bytes], bytes_max: int) -> bool:
    """Copy the body to the file. Return False, and stop, once the file has more than `bytes_max` bytes."""
    async for piece in pieces:
        file.write(piece)
        if file.tell() > bytes_max:
            return False
    return True


def _unfinished(send: Send) -> Send:
    """Wrap `send` so that the response stays open, and the rest of the request can be discarded before closing."""

    async def send_part(message: Message) -> None:
        if message["type"] == "http.response.start":
            await send({**message, "headers": [*message["headers"], (b"connection", b"close")]})
        else:
            await send({**message, "more_body": True})

    return send_part


async def _drop(pieces: AsyncIterator[bytes]) -> None:
    dropped = 0
    with suppress(TimeoutError, ConnectionError):
        while dropped <= DROPPED_BYTES_MAX and (piece := await anext(pieces, None)) is not None:
            dropped += len(piece)
