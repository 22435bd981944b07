"""`manage.py web --host HOST --port PORT`: serve the application of `board_web.asgi` until the process is stopped."""

from servicekit.service.management.commands import web

from board_web.server import process


class Command(web.Command):
    help = "Serve the pages and the REST API of accounts."

    def serve(self, host: str, port: int) -> None:
        process.serve(host, port)

    def serve_in_processes(self, host: str, port: int, count: int) -> None:
        process.serve_in_processes(host, port, count)
