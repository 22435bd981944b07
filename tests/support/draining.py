"""The check of a graceful shutdown, which both of the board's HTTP servers must pass."""

import socket

import requests
from service_suite import HOST, ServiceProcess
from waiting import wait_until


def assert_drains(web: ServiceProcess) -> None:
    """After SIGTERM, the server answers on a keep-alive connection, asks the client to close it, and ends."""
    with requests.Session() as session:

        def is_asked_to_close() -> bool:
            answer = session.get(f"{web.url}/livez", timeout=30)
            assert answer.ok
            return answer.headers.get("Connection") == "close"

        def refuses_connections() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex((HOST, web.port)) != 0

        assert web.process is not None
        assert not is_asked_to_close()
        web.process.terminate()
        wait_until(refuses_connections, "the listener to close")
        assert is_asked_to_close()
        assert web.process.wait(30) == 0
