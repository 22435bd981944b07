"""Runs a real nginx that compresses JSON or caches in front of a board, on 127.0.0.1 only."""

import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from board_cli.deployment.ports import HOST
from tinykraft.testing.ports import free_ports
from waiting import wait_until

PROGRAM = shutil.which("nginx", path=os.pathsep.join([*os.get_exec_path(), "/usr/sbin"]))
CONFIGURATION = """
daemon off;
user root; # Only root reads this. The default user or group may not exist.
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    {directives}
    server {{
        listen {host}:{port};
        location / {{
            proxy_pass {board_url};
            proxy_http_version 1.1;
        }}
    }}
}}
"""


def compressing_nginx(directory: Path, board_url: str) -> contextlib.AbstractContextManager[str]:
    return _nginx(directory, board_url, "gzip on; gzip_types application/json;")


def caching_nginx(directory: Path, board_url: str) -> contextlib.AbstractContextManager[str]:
    """This one keeps a response of any status for ten minutes, unless its headers forbid that."""
    return _nginx(directory, board_url, "proxy_cache_path cache keys_zone=all:1m; proxy_cache all; proxy_cache_valid any 10m;")


@contextlib.contextmanager
def _nginx(directory: Path, board_url: str, directives: str) -> Iterator[str]:
    """Run the proxy during the block, and yield its address."""
    (port,) = free_ports(1)
    configuration = CONFIGURATION.format(host=HOST, port=port, board_url=board_url, directives=directives)
    (directory / "nginx.conf").write_text(configuration, "utf-8")

    def is_listening() -> bool:
        assert process.poll() is None, "nginx has exited; see its output"
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    process = subprocess.Popen([str(PROGRAM), "-p", directory, "-c", "nginx.conf", "-e", "stderr"], stdin=subprocess.DEVNULL)
    try:
        wait_until(is_listening, "nginx to listen")
        yield f"http://{HOST}:{port}"
    finally:
        process.kill()
        process.wait()
