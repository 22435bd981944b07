"""The web process of a service: its Django application, served by waitress."""

import logging
import signal
from types import FrameType

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from waitress.server import create_server

from servicekit.rest import headers
from servicekit.runtime.processes import bound
from servicekit.runtime.project import service_name

log = logging.getLogger("servicekit.processes")
WEB_THREADS = 8
WEB_CONNECTIONS_MAX = 500
WEB_BACKLOG = 512
# Between two checks of an idle server for connections that have been silent for minutes.
WEB_IDLE_SECONDS = 10
# Above Django's own bound, whose error has our format; the server's own error appears only beyond this multiple.
WEB_BODY_BOUNDS = 16


def serve_web(host: str, port: int) -> None:
    """Serve the Django application until SIGTERM or SIGINT; requests that have begun are finished."""
    application = headers.bounded(get_wsgi_application())
    with bound(host, port):
        server = create_server(
            application,
            host=host,
            port=port,
            threads=WEB_THREADS,
            connection_limit=WEB_CONNECTIONS_MAX,
            backlog=WEB_BACKLOG,
            max_request_body_size=WEB_BODY_BOUNDS * settings.DATA_UPLOAD_MAX_MEMORY_SIZE,
            asyncore_loop_timeout=WEB_IDLE_SECONDS,
            ident=None,
        )

    def end(number: int, frame: FrameType | None) -> None:
        raise SystemExit(0)

    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, end)
    log.info("%s serves http://%s:%d", service_name(), host, port)
    server.run()
