"""One machine whose power can be cut: a disk, and all processes that the test starts.

The processes are known by the mount namespace that they inherit from the test, so detached ones and orphans count too.
They use the real loopback interface.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest
from hosts.disks import Disk
from hosts.namespaces import private_mounts
from process_states import is_alive
from waiting import wait_until


class Machine:
    """Create it with `private_machine`. Only what is below `disk.path` suffers from a power cut."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._namespace = os.readlink("/proc/thread-self/ns/mnt")
        # Outside a private namespace, a power cut would end the processes of the real machine.
        assert self._namespace != os.readlink(f"/proc/{os.getppid()}/ns/mnt")
        self._children: list[subprocess.Popen[bytes]] = []
        self.disk = Disk(directory / "disk")

    def start(self, name: str, command: list[str], environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
        """Start a process, whose output is appended to `log(name)`."""
        with self.log(name).open("a") as log:
            child = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._children.append(child)
        return child

    def log(self, name: str) -> Path:
        return self._directory / f"{name}.log"

    def cut_power(self) -> None:
        """End all processes at once, and drop what they have not fsynced."""
        # They are killed first, because one that outlived the disk could acknowledge a write that no real machine would have.
        killed = self._kill_all()
        self.disk.cut_power()
        self._wait_for_end(killed)
        self.disk.restore_power()

    def remove(self) -> None:
        self._wait_for_end(self._kill_all())
        self.disk.remove()

    def _kill_all(self) -> set[psutil.Process]:
        # All are suspended before any is killed, so that none notices the end of another and saves its data.
        suspended: set[psutil.Process] = set()
        while running := set(self._processes()) - suspended:  # One may have forked meanwhile.
            for process in running:
                with suppress(psutil.NoSuchProcess):
                    process.suspend()
            suspended |= running
        for process in suspended:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        return suspended

    def _processes(self) -> Iterator[psutil.Process]:
        for pid in set(psutil.pids()) - {os.getpid()}:
            with suppress(OSError, psutil.NoSuchProcess):
                if os.readlink(f"/proc/{pid}/ns/mnt") == self._namespace:
                    yield psutil.Process(pid)

    def _wait_for_end(self, processes: set[psutil.Process]) -> None:
        wait_until(lambda: all(map(_has_ended, processes)), "the end of all processes")
        while self._children:
            self._children.pop().wait()


def _has_ended(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):  # The files of a zombie are open until its last thread has ended.
        return not is_alive(process.pid) and process.num_threads() == 1
    return True


def why_unavailable() -> str | None:
    """Return why no disk can be made here, or None if one can."""
    if shutil.which("mkfs.ext4") is None:
        return "the package e2fsprogs is not installed"
    if not os.path.exists("/dev/loop-control"):
        return "this machine has no loop devices"
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        return "this user may not create namespaces; run the tests as root"
    return None


@contextmanager
def private_machine(directory: Path) -> Iterator[Machine]:
    """Put this thread on a new machine during the block, or skip the test if there can be none."""
    if reason := why_unavailable():
        pytest.skip(f"Power cuts: {reason}")
    with private_mounts():
        machine = Machine(directory)
        try:
            yield machine
        finally:
            machine.remove()
