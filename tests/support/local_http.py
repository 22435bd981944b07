"""The HTTP server of the tests' fakes."""

import http.server
import socketserver


class LocalHTTPServer(http.server.ThreadingHTTPServer):
    """It skips the reverse lookup of its address, which can take 35 s on macOS."""

    def server_bind(self) -> None:
        socketserver.TCPServer.server_bind(self)
        self.server_name, self.server_port = self.server_address[:2]
