"""The pools of keep-alive connections through which one service calls another.

A response to HEAD, a 204 and a 304 end with their headers (RFC 9112, 6.3), but some servers send a body all the same. If that
arrives late, the next request on the connection reads it as its own response, and fails although the service has handled it. So
these pools never reuse a connection after a response without a body.
"""

import http.client

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection


class _Response(http.client.HTTPResponse):
    def begin(self) -> None:
        """Read the headers. If they leave no body to read, act as if they included `Connection: close`."""
        super().begin()
        if self.length == 0:
            self.will_close = True


class _Connection(HTTPConnection):
    response_class = _Response


class _TlsConnection(HTTPSConnection):
    response_class = _Response


class _Pool(urllib3.HTTPConnectionPool):
    ConnectionCls = _Connection


class _TlsPool(urllib3.HTTPSConnectionPool):
    ConnectionCls = _TlsConnection


POOL_CLASSES = {"http": _Pool, "https": _TlsPool}
