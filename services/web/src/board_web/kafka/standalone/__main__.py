"""Starts the console. `./board console` passes the port, the bootstrap servers and, if there is one, the properties file."""

import os
import socket
import sys
from contextlib import suppress

import django
from django.conf import settings
from servicekit.runtime.command_line import bounded_exit, save_memory
from tinykraft_cluster.command_options import CannotConnect, checked_target

HOST = "127.0.0.1"  # The console has no accounts, so other machines must not reach it.


def main(port: str, bootstrap_server: str, command_config: str | None = None) -> None:
    try:
        target = checked_target(bootstrap_server, command_config)
    except CannotConnect as error:
        sys.exit(f"board: {error}")
    try:
        listener = socket.create_server((HOST, int(port)))
    except OSError as error:
        sys.exit(f"board: cannot listen on {HOST}:{port}: {os.strerror(error.errno or 0)}; choose another port with --port")
    os.environ["DJANGO_SETTINGS_MODULE"] = "board_web.kafka.standalone.settings"
    settings.KAFKA_BOOTSTRAP_SERVERS = target.bootstrap_servers
    settings.CONSOLE_SECURITY = target.security
    save_memory()
    django.setup()
    from board_web.kafka.standalone.server import serve  # noqa: PLC0415 - it imports models

    serve(listener)


if __name__ == "__main__":
    with bounded_exit(), suppress(KeyboardInterrupt):
        main(*sys.argv[1:])
