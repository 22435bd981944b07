"""Makes every Python process with this directory on its PYTHONPATH lack what macOS lacks. The kernel is still Linux."""

import errno
import fcntl
import os
import resource
import socket
import sys

# macOS has sendfile with other semantics, and preadv and pwritev only since version 11.
ABSENT = {
    os: "RWF_NOWAIT O_DIRECT O_TMPFILE copy_file_range eventfd fdatasync memfd_create pidfd_open pipe2 posix_fadvise "
    "posix_fallocate preadv pwritev sched_getaffinity sendfile splice",
    socket: "MSG_MORE SO_PEERCRED TCP_CORK TCP_INFO TCP_KEEPIDLE TCP_QUICKACK TCP_USER_TIMEOUT",
    resource: "prlimit",
}
# Outgoing connections still take their ports from Linux's range, so the ports of servers must stay below that range.
EPHEMERAL_PORTS = "/proc/sys/net/ipv4/ip_local_port_range"
real_getrlimit, real_setrlimit = resource.getrlimit, resource.setrlimit


def hide_proc(event: str, arguments: tuple[object, ...]) -> None:
    path = str(arguments[0]) if event in ("open", "os.listdir") else ""
    if path.startswith(("/proc/", "/sys/")) and path != EPHEMERAL_PORTS:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), arguments[0])


for module, names in ABSENT.items():
    for name in names.split():
        vars(module).pop(name, None)
sys.platform = "darwin"
sys.addaudithook(hide_proc)
# Linux answers this command with EINVAL, like a file system of macOS that does not support it.
fcntl.F_FULLFSYNC = 51
resource.getrlimit = lambda kind: (real_getrlimit(kind)[0], resource.RLIM_INFINITY)
resource.setrlimit = lambda kind, limits: real_setrlimit(kind, (limits[0], real_getrlimit(kind)[1]))
resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.RLIM_INFINITY))
