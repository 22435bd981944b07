"""`manage.py runserver` serves the application of `board_web.asgi`. Django's own has no live updates and no API gateway."""

import os
from typing import Any

from django.core.management.commands import runserver
from django.utils import autoreload
from servicekit.worker.processes import CannotListen

from board_web.server.process import serve


class Command(runserver.Command):
    help = "Serve the pages and the REST API, and restart when a file is saved."
    addr: str  # Django's `handle` sets these two from the command line.
    port: str

    def inner_run(self, *args: Any, **options: Any) -> None:
        autoreload.raise_last_exception()
        if not options["skip_checks"]:
            self.check(display_num_errors=True)
        self.check_migrations()
        try:
            serve(self.addr, int(self.port))
        except CannotListen as error:
            self.stderr.write(f"Error: {error}")
            os._exit(1)  # This is not the main thread, in which alone `sys.exit` ends the process.
