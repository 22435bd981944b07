"""Reads BOARD_SERVER_PROCESSES, such as `web=4,article=2`: how many processes the server of each service has."""

import math
import os
import re
import sys
from pathlib import Path

from django.conf import settings

from servicekit.config.project import service_name
from servicekit.rest import public_routes
from servicekit.runtime import environment

VARIABLE = "BOARD_SERVER_PROCESSES"
PROCESSES_MAX = 32
CPU_QUOTA_FILE = Path("/sys/fs/cgroup/cpu.max")  # In a container, this is the file of its own cgroup.
_ENTRY = re.compile(r"\s*(?P<service>[\w-]+)=(?P<count>[0-9]{1,2})\s*")


def read() -> int:
    """Return the number for this service. The process exits if the variable is invalid.

    Without an entry, a service has one process for each core, up to its setting SERVER_PROCESSES.
    """
    name = "web" if service_name() == "board_web" else service_name().replace("_", "-")
    requested = _requested(name)
    if settings.DEBUG:  # A debugger follows only one process.
        return 1
    default: int = getattr(settings, "SERVER_PROCESSES", 1)
    return requested.get(name, min(default, _usable_cores()))


def _requested(own_name: str) -> dict[str, int]:
    value = os.environ.get(VARIABLE, "").strip()
    if not value:
        return {}
    services = {own_name, *public_routes.manifests()}
    counts = {}
    for entry in map(_ENTRY.fullmatch, value.split(",")):
        if entry is None or not 1 <= int(entry["count"]) <= PROCESSES_MAX:
            environment.refuse(VARIABLE, value, f"services with 1 to {PROCESSES_MAX} processes, such as web=4,article=2")
        if entry["service"] not in services:
            environment.refuse(VARIABLE, value, f"only these services: {', '.join(sorted(services))}")
        counts[entry["service"]] = int(entry["count"])
    if max(counts.values()) > 1 and not _can_fork():
        environment.refuse(VARIABLE, value, "several processes need Linux; use Docker Compose, or unset it")
    return counts


def _can_fork() -> bool:
    """Only Linux ends a process together with its parent, and macOS's libraries may crash after a fork."""
    return sys.platform == "linux"


def _usable_cores() -> int:
    if sys.platform != "linux":
        return 1
    cores = len(os.sched_getaffinity(0))
    try:
        quota, period = map(int, CPU_QUOTA_FILE.read_text("ascii").split())
    except (OSError, ValueError):  # Without a quota, the file is missing or begins with "max".
        return cores
    return min(cores, math.ceil(quota / period))
