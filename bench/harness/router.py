"""A process that passes IP packets between TUN devices after a fixed delay, and can drop those of one host.

Not every kernel has netem, and a program that handles each packet of 1,500 bytes would be the limit of throughput. The devices
therefore have segmentation offload, so that one read gives up to 64 kB of a TCP stream. The arguments are the delay in
milliseconds and a HOST=DESCRIPTOR for each device, where HOST is the last byte of its address. A byte on standard input names the
host to cut off, or none if it is 0. The process ends with that input.
"""

import os
import select
import signal
import sys
import time
from collections import deque
from contextlib import suppress

# A packet follows a virtio_net_hdr of 10 bytes, and its IPv4 header has the destination address in bytes 16 to 19.
DESTINATION_BYTE, PACKET_BYTES_MAX = 10 + 19, 10 + (1 << 16)
INPUT = 0


def route(delay_seconds: float, devices: dict[int, int]) -> None:
    """Pass packets on. TCP's windows bound the number that wait."""
    waiting: deque[tuple[float, int, bytes]] = deque()
    cut_off = None
    while True:
        timeout = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        # Unlike poll and epoll, select waits for fractions of a millisecond.
        for source in select.select([INPUT, *devices.values()], [], [], timeout)[0]:
            data = os.read(source, PACKET_BYTES_MAX)
            if source == INPUT:
                if not data:
                    return
                cut_off = devices.get(data[-1])
            elif (target := devices.get(data[DESTINATION_BYTE])) and cut_off not in (source, target):
                waiting.append((time.monotonic() + delay_seconds, target, data))
        while waiting and waiting[0][0] <= time.monotonic():
            with suppress(OSError):  # A packet may be lost, as on any network.
                os.write(*waiting.popleft()[1:])


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # After Ctrl-C, the benchmark ends this process.
    route(float(sys.argv[1]) / 1000, dict(map(int, argument.split("=")) for argument in sys.argv[2:]))
