"""Reaches each process of a server that has several, although the kernel chooses the process of a connection."""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection

import psutil
from service_suite import HOST
from waiting import wait_until


def client_ports(pid: int) -> set[int]:
    """Return the ports at the other end of this process's TCP connections."""
    return {connection.raddr.port for connection in psutil.Process(pid).net_connections("tcp") if connection.raddr}


@contextmanager
def connections_to_each_process(first_pid: int, port: int) -> Iterator[list[HTTPConnection]]:
    """Yield a keep-alive connection to the server's first process, and one to each of its children."""
    pids = [first_pid, *(child.pid for child in psutil.Process(first_pid).children())]
    by_pid: dict[int, HTTPConnection] = {}

    def reaches_all() -> bool:
        connection = stack.enter_context(closing(HTTPConnection(HOST, port, timeout=30)))
        connection.request("GET", "/livez")
        connection.getresponse().read()
        own_port = connection.sock.getsockname()[1]
        by_pid.update({pid: connection for pid in pids if own_port in client_ports(pid)})
        return len(by_pid) == len(pids)

    with ExitStack() as stack:
        wait_until(reaches_all, "a connection to each process")
        yield [by_pid[pid] for pid in pids]
