"""A disk whose power can be cut: an ext4 file system in a file, mounted only in the test's own mount namespace.

The cut is the one that the kernel's file system tests use. It shuts ext4 down without writing its journal or the page cache, so
whatever was neither fsynced nor written back is lost.
"""

import fcntl
import os
import struct
from pathlib import Path

from hosts.namespaces import run

# From the kernel's <linux/ext4.h>.
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2
LOOP_MAJOR = 7
SIZE_BYTES = 512 << 20


class Disk:
    """Mounted at `path`. Create and use it only in a private mount namespace, with which its loop device is freed."""

    def __init__(self, path: Path) -> None:
        self.path, self._image = path, path.with_suffix(".ext4")
        path.mkdir(parents=True)
        with self._image.open("wb") as image:
            image.truncate(SIZE_BYTES)
        run("mkfs.ext4", "-q", self._image)
        self._mount()

    def _mount(self) -> None:
        # With the default of five seconds, the journal would make most new files durable without any fsync.
        run("mount", "-o", "loop,commit=600", self._image, self.path)
        self._device = self.path.stat().st_dev

    def flush(self) -> None:
        """Make everything durable that was written so far, such as what a test has prepared."""
        run("sync", "--file-system", self.path)

    def cut_power(self) -> None:
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            # On any other file system, this call would stop the machine's own disk.
            device = os.fstat(descriptor).st_dev
            assert device == self._device != self.path.parent.stat().st_dev, f"{self.path} is not mounted"
            assert os.major(device) == LOOP_MAJOR, f"{self.path} is not on a loop device"
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        """Mount the disk again, which replays its journal. No process may have a file of it open."""
        run("umount", self.path)
        self._mount()

    def remove(self) -> None:
        run("umount", "--lazy", self.path)
        self._image.unlink()
