"""Runs the management commands of a purge inside a worker, which saves starting Django for each of them (ADR 0145).

The request is `POST /commands/NAME?argument=…` on the worker's health port. It needs the token in the file that
BOARD_COMMANDS_TOKEN_FILE names, and without that variable nothing is served. The response is the command's output, followed by
a line of JSON whose `error` is empty after a success. If the client leaves, the command fails at its next output.
"""

import codecs
import hmac
import json
import logging
import os
import threading
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from multiprocessing.connection import wait
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from django.core.management import CommandError, call_command
from django.db import connections

log = logging.getLogger(__name__)
COMMANDS = {"/commands/purge": "purge", "/commands/republish": "republish"}
_one_at_a_time = threading.Lock()  # The command of a killed purge may still be running when the next purge begins.


def serve(request: BaseHTTPRequestHandler) -> None:
    """Run the requested command in this thread, or respond with 404."""
    url = urlsplit(request.path)
    if url.path not in COMMANDS or not _is_authorized(request.headers.get("Authorization", "")):
        request.send_error(HTTPStatus.NOT_FOUND)
        return
    output, problem = codecs.getwriter("utf-8")(request.wfile), ""
    with suppress(OSError):  # The client has left.
        request.send_response(HTTPStatus.OK)
        request.end_headers()
        try:
            with _one_at_a_time:
                if not wait([request.connection], 0):  # It is readable only if the client has left meanwhile.
                    call_command(COMMANDS[url.path], *parse_qs(url.query).get("argument", ()), stdout=output)
        except CommandError as error:
            problem = str(error)
        except Exception as error:
            log.exception("%s has failed", url.path)
            problem = repr(error)
        finally:
            connections.close_all()  # Django's connections belong to this thread.
        output.write(json.dumps({"error": problem}) + "\n")


def _is_authorized(header: str) -> bool:
    try:
        token = Path(os.environ["BOARD_COMMANDS_TOKEN_FILE"]).read_bytes()
    except (KeyError, OSError):
        return False
    return bool(token) and hmac.compare_digest(header.encode(), b"Bearer " + token)
