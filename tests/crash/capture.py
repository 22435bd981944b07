"""Captures the packets of given TCP ports on the loopback interface. Needs Linux and root.

The kernel drops all other packets: the filter is in place before the socket receives anything.
"""

import ctypes
import socket
import struct
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress

ETH_P_IP = 0x0800
SO_ATTACH_FILTER, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 26, 33, 263, 6
# Packets wait in the kernel until the capture ends.
BUFFER_BYTES, PACKET_BYTES = 1 << 27, 1 << 17
LOCALHOST = 0x7F000001
# Instructions of classic BPF (linux/filter.h), and offsets in the headers of IP and TCP.
LOAD_WORD, LOAD_BYTE, LOAD_HEADER_LENGTH, LOAD_HALF_BEHIND_HEADER, JUMP_IF_EQUAL, RETURN = 0x20, 0x30, 0xB1, 0x48, 0x15, 0x06
PROTOCOL, SOURCE, DESTINATION, SOURCE_PORT, DESTINATION_PORT = 9, 12, 16, 0, 2


@contextmanager
def captured(ports: Collection[int]) -> Iterator[bytearray]:
    """Yield a buffer that holds all packets once the block has ended. Raises PermissionError without the privileges."""
    packets = bytearray()
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0) as tap:
        instructions = _only(ports)
        program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in instructions))
        tap.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", len(instructions), ctypes.addressof(program)))
        tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
        tap.bind(("lo", ETH_P_IP))
        yield packets
        with suppress(BlockingIOError):
            while True:
                packets += tap.recv(PACKET_BYTES, socket.MSG_DONTWAIT)
        _, dropped = struct.unpack("II", tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        assert dropped == 0, f"the capture lacks {dropped} packets"


def _only(ports: Collection[int]) -> list[tuple[int, int, int, int]]:
    """Build the BPF filter. Each instruction is (code, jump if true, jump if false, operand)."""
    drop, keep = (RETURN, 0, 0, 0), (RETURN, 0, 0, PACKET_BYTES)
    program = [(LOAD_BYTE, 0, 0, PROTOCOL), (JUMP_IF_EQUAL, 1, 0, socket.IPPROTO_TCP), drop]
    for address in (SOURCE, DESTINATION):
        program += [(LOAD_WORD, 0, 0, address), (JUMP_IF_EQUAL, 1, 0, LOCALHOST), drop]
    program.append((LOAD_HEADER_LENGTH, 0, 0, 0))
    for end in (SOURCE_PORT, DESTINATION_PORT):
        program.append((LOAD_HALF_BEHIND_HEADER, 0, 0, end))
        for port in ports:
            program += [(JUMP_IF_EQUAL, 0, 1, port), keep]
    return [*program, drop]
