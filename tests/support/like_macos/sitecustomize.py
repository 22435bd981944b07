"""Makes a Python process on Linux lack and refuse what macOS does. The kernel, C libraries and other programs are still Linux's.

A process loads it from its PYTHONPATH, or from a virtual environment that `macos_imitation` has prepared. In such an environment,
it also appends lines of the form `PID EVENT DETAIL` to the file JOURNAL. On other systems than Linux it does nothing.
"""

import contextlib
import errno
import fcntl
import io
import os
import resource
import select
import signal
import socket
import sys
import sysconfig
import types

JOURNAL = os.path.join(sys.prefix, "like-macos.log")
# macOS has sendfile with other semantics, preadv and pwritev only since version 11, and waitid only since Python 3.13.
ABSENT = {
    os: "RWF_NOWAIT O_DIRECT O_PATH O_TMPFILE copy_file_range eventfd fdatasync getresuid getxattr listxattr memfd_create "
    "pidfd_open pipe2 posix_fadvise posix_fallocate preadv pwritev sched_getaffinity sched_setaffinity sendfile setns setxattr "
    "splice unshare waitid",
    socket: "MSG_MORE SOCK_CLOEXEC SOCK_NONBLOCK SO_PEERCRED TCP_CORK TCP_INFO TCP_KEEPIDLE TCP_QUICKACK TCP_USER_TIMEOUT",
    fcntl: "F_GETPIPE_SZ F_SETPIPE_SZ",
    resource: "RUSAGE_THREAD prlimit",
    select: "epoll",
    signal: "SIGRTMAX SIGRTMIN pidfd_send_signal sigtimedwait sigwaitinfo",
}
ABSENT_FUNCTIONS = ("malloc_trim", "mallopt", "prctl", "setns", "unshare")
ABSENT_PATHS = ("/proc/", "/sys/", "/dev/full/", "/dev/shm/")
# Outgoing connections still take their ports from Linux's range, so the ports of servers must stay below that range.
EPHEMERAL_PORTS = "/proc/sys/net/ipv4/ip_local_port_range"
FILES_AT_FIRST, FILES_MAX = 256, 10_240
SOCKET_PATH_BYTES = 104
F_FULLFSYNC = 51
real = types.SimpleNamespace(**vars(resource), fcntl=fcntl.fcntl, fsync=os.fsync, killpg=os.killpg)
ending_groups: set[int] = set()


def note(event: str, detail: object = "") -> None:
    if os.access(JOURNAL, os.W_OK):
        with contextlib.suppress(OSError), io.FileIO(JOURNAL, "a") as journal:  # A test may have used up all descriptors.
            journal.write(f"{os.getpid()} {event} {detail!a}\n".encode())


def error(number: int, *path: object) -> OSError:
    return OSError(number, os.strerror(number), *path)


def check_path(path: object) -> None:
    if f"{path}/".startswith(ABSENT_PATHS) and str(path) != EPHEMERAL_PORTS:
        raise error(errno.ENOENT, path)


def audit(event: str, arguments: tuple) -> None:
    if event in ("open", "os.listdir", "os.scandir"):
        check_path(arguments[0])
    elif event == "ctypes.dlsym" and arguments[1] in ABSENT_FUNCTIONS:
        raise AttributeError(f"dlsym({arguments[1]}): symbol not found")
    elif event == "socket.__new__" and arguments[2] == socket.SOCK_SEQPACKET:
        raise error(errno.EPROTONOSUPPORT)
    elif event == "socket.bind":
        check_address(arguments[1])
    elif event == "socket.gethostbyaddr":
        note("reverse-lookup", arguments[0])  # The caller may swallow the exception.
        raise AssertionError(f"the reverse lookup of {arguments[0]} can take 35 s on macOS")


def check_address(address: object) -> None:
    if isinstance(address, str | bytes) and len(os.fsencode(address)) >= SOCKET_PATH_BYTES:
        raise OSError("AF_UNIX path too long")
    if isinstance(address, tuple) and str(address[0]).startswith("127.") and address[0] != "127.0.0.1":
        raise error(errno.EADDRNOTAVAIL)


def hide_paths_from(name: str) -> None:
    """Wrap a function of `os` that raises no audit event."""
    function = getattr(os, name)

    class Checked:  # Unlike a function, an instance does not become a method in a class that stores it.
        def __call__(self, path, *arguments, **options):
            check_path(path)
            return function(path, *arguments, **options)

    setattr(os, name, checked := Checked())
    for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
        if function in functions:
            functions.add(checked)


def killpg(group: int, number: int) -> None:
    """macOS answers EPERM if all processes of a group have exited. Here that race is always lost after a signal to end."""
    real.killpg(group, number)
    if group in ending_groups:
        note("killpg-refused", group)
        raise error(errno.EPERM)
    if number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
        ending_groups.add(group)


def control_file(file, command: int, *arguments):
    if command != F_FULLFSYNC:
        return real.fcntl(file, command, *arguments)
    note("full-fsync", sys._getframe(1).f_code.co_filename)
    real.fsync(file)
    return 0


def fsync(file) -> None:
    note("fsync", sys._getframe(1).f_code.co_filename)  # It leaves the data in the drive's cache.
    real.fsync(file)


def getrusage(who: int) -> resource.struct_rusage:
    usage = real.getrusage(who)
    return resource.struct_rusage((*usage[:2], usage.ru_maxrss * 1024, *usage[3:]))  # macOS counts in bytes.


def getrlimit(kind: int) -> tuple[int, int]:
    soft, hard = real.getrlimit(kind)
    return soft, resource.RLIM_INFINITY if (kind, hard) == (resource.RLIMIT_NOFILE, FILES_MAX) else hard


def setrlimit(kind: int, limits: tuple[int, int]) -> None:
    if kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA):
        raise ValueError("current limit exceeds maximum limit")
    soft, hard = limits
    real.setrlimit(kind, (soft, FILES_MAX if (kind, hard) == (resource.RLIMIT_NOFILE, resource.RLIM_INFINITY) else hard))


def imitate() -> None:
    sysconfig.get_config_vars()  # The name of the module with these values contains the platform.
    # urllib asks this module of macOS for the system's proxies.
    sys.modules["_scproxy"] = proxies = types.ModuleType("_scproxy")
    vars(proxies).update(_get_proxies=dict, _get_proxy_settings=lambda: {"exclude_simple": False})
    # `ctypes.util` searches libraries with this module, which Debian leaves out.
    sys.modules["ctypes.macholib.dyld"] = loader = types.ModuleType("dyld")
    vars(loader).update(dyld_find=lambda name: None)
    for module, names in ABSENT.items():
        for name in names.split():
            vars(module).pop(name, None)
    # `socket` has imported `selectors`, which has already chosen epoll.
    sys.modules["selectors"].DefaultSelector = sys.modules["selectors"].PollSelector
    for name in ("stat", "lstat", "readlink"):
        hide_paths_from(name)
    os.killpg, os.fsync, fcntl.fcntl, fcntl.F_FULLFSYNC = killpg, fsync, control_file, F_FULLFSYNC
    resource.getrlimit, resource.setrlimit, resource.getrusage = getrlimit, setrlimit, getrusage
    # Only the first process lowers the limit. Its children inherit what it has made of it.
    if real.getrlimit(resource.RLIMIT_NOFILE)[1] > FILES_MAX:
        real.setrlimit(resource.RLIMIT_NOFILE, (FILES_AT_FIRST, FILES_MAX))
    sys.platform = "darwin"
    sys.addaudithook(audit)
    note("started", sys.orig_argv[1:])


if sys.platform == "linux":
    imitate()
