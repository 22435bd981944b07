"""Kept only for released programs, which ask a worker to run a step of a purge with `POST /commands/NAME`.

A worker declines, because there the step could outlive the purge's lock (ADR 0049). The caller then starts a process for it.
"""

from http import HTTPStatus
from http.server import BaseHTTPRequestHandler

COMMANDS = {"/commands/purge": "purge", "/commands/republish": "republish"}


def serve(request: BaseHTTPRequestHandler) -> None:
    """Respond with 404, which tells the caller to run the command itself."""
    request.send_error(HTTPStatus.NOT_FOUND)
