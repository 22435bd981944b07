"""Opens TCP connections so that a closed port on this machine fails at once, on Windows too.

Windows retransmits a refused SYN for about two seconds. That would delay each failover, and each connection to `localhost`,
whose IPv6 address is tried first. Source: Microsoft's documentation of SIO_TCP_INITIAL_RTO.
"""

import socket
import struct
import sys

SIO_TCP_INITIAL_RTO = 0x98000011
# TCP_INITIAL_RTO_PARAMETERS with TCP_INITIAL_RTO_UNSPECIFIED_RTT and TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS.
NO_SYN_RETRANSMISSIONS = struct.pack("=HBx", 0xFFFF, 0xFE)


def fail_fast_on_loopback(sock: socket.socket, address: str) -> None:
    """Prepare a socket that is about to connect to this IP address. Other hosts keep the retransmissions, for lost packets."""
    if sys.platform == "win32":
        import ctypes  # noqa: PLC0415 - other systems should not pay for its memory

        if address == "::1" or address.startswith("127."):
            # `socket.ioctl` refuses this code. A Windows that does not know it only stays slow, so the result is ignored.
            handle, code, returned = ctypes.c_size_t(sock.fileno()), ctypes.c_ulong(SIO_TCP_INITIAL_RTO), ctypes.c_ulong()
            request = NO_SYN_RETRANSMISSIONS
            ctypes.windll.ws2_32.WSAIoctl(handle, code, request, len(request), None, 0, ctypes.byref(returned), None, None)


def connect(host: str, port: int, timeout_s: float) -> socket.socket:
    """Connect to the first address of `host` that answers, like `socket.create_connection`. Raises the last OSError."""
    failure = OSError(f"{host} has no address")
    for family, kind, protocol, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
        sock = None
        try:
            sock = socket.socket(family, kind, protocol)
            sock.settimeout(timeout_s)
            fail_fast_on_loopback(sock, str(address[0]))
            sock.connect(address)
        except OSError as error:
            failure = error.with_traceback(None)
            if sock is not None:
                sock.close()
        else:
            return sock
    raise failure
