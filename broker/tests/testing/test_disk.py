"""Tests the simulated full disk: which operations fail with ENOSPC, and that a real full file system behaves the same.

Tests fill a broker's disk without using space: `FillableStorage` writes real files, but refuses new blocks while a flag file, the
`Switch`, says "full". `throw_switch` sets that flag. `append` returns the position written to, and `space(path)[1]` the free
bytes.
"""

import errno
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tinykraft.testing.disk import BLOCK_BYTES, FillableStorage, Switch, throw_switch


@pytest.fixture
def switch(tmp_path: Path) -> Path:
    path = tmp_path / "disk-is-full"
    throw_switch(path, full=False)
    return path


@pytest.fixture
def storage(switch: Path) -> Iterator[FillableStorage]:
    made = FillableStorage(lambda callback: callback(), Switch(str(switch)))  # The first argument runs callbacks at once.
    yield made
    made.close()


def test_storage_works_normally_while_not_full(storage: FillableStorage, tmp_path: Path) -> None:
    file = storage.open(str(tmp_path / "log"))
    assert (file.append([b"a", b"b"]), file.append([b"c"]), file.pread(9, 0)) == (0, 2, b"abc")
    storage.write_atomically(str(tmp_path / "small"), b"content")
    storage.make_directory(str(tmp_path / "one"))
    assert storage.read(str(tmp_path / "small")) == b"content"
    assert storage.space(str(tmp_path))[1] > 0
    file.close()


def test_a_file_grows_to_the_end_of_its_block_and_no_further(storage: FillableStorage, switch: Path, tmp_path: Path) -> None:
    file = storage.open(str(tmp_path / "log"))
    file.append([b"x" * (BLOCK_BYTES - 10)])
    throw_switch(switch, full=True)
    assert file.append([b"1234", b"5"]) == BLOCK_BYTES - 10
    with pytest.raises(OSError, match="No space left") as caught:
        file.append([b"12345", b"6"])
    assert (caught.value.errno, caught.value.filename) == (errno.ENOSPC, file.path)
    assert file.size == os.stat(file.path).st_size == BLOCK_BYTES - 5
    throw_switch(switch, full=False)
    assert file.append([b"after"]) == BLOCK_BYTES - 5
    file.close()


def test_full_disk_rejects_new_data_and_still_allows_reads_and_renames(
    storage: FillableStorage, switch: Path, tmp_path: Path
) -> None:
    kept, new = str(tmp_path / "kept"), str(tmp_path / "new")
    storage.write_atomically(kept, b"old")
    storage.make_directory(str(tmp_path / "there"))
    throw_switch(switch, full=True)
    file = storage.open(new)
    for refused in (
        lambda: file.append([b"x"]),
        lambda: storage.write_atomically(kept, b"newer"),
        lambda: storage.make_directory(str(tmp_path / "elsewhere")),
    ):
        with pytest.raises(OSError, match="No space left"):
            refused()
    assert (storage.read(kept), storage.size(new), storage.space(str(tmp_path))[1]) == (b"old", 0, 0)
    storage.make_directory(str(tmp_path / "there"))
    storage.fsync_directory(str(tmp_path))
    storage.rename(kept, str(tmp_path / "renamed"))
    file.close()  # Windows does not remove an open file.
    storage.remove(new)
    assert sorted(os.listdir(tmp_path)) == ["disk-is-full", "renamed", "there"]


def test_full_switch_persists_in_its_file(switch: Path) -> None:
    throw_switch(switch, full=True)
    assert Switch(str(switch)).full
    throw_switch(switch, full=True)
    throw_switch(switch, full=False)
    assert not Switch(str(switch)).full


# Prints what a storage did on a disk that became full: the errors, and the sizes of the files afterwards.
SCRIPT = """
import json, os, sys
from pathlib import Path
directory, kind = Path(sys.argv[1]), sys.argv[2]
from tinykraft.storage.real import RealStorage
from tinykraft.testing.disk import FillableStorage, Switch, throw_switch

outcomes = []
def attempt(do):
    try:
        outcomes.append(do())
    except OSError as error:
        outcomes.append(error.errno)

if kind == "kernel":
    storage = RealStorage(lambda callback: callback())
    def fill():
        with open(directory / "ballast", "wb", buffering=0) as ballast:
            try:
                while True:
                    ballast.write(b"x" * 4096)
            except OSError:
                pass
    def free():
        os.unlink(directory / "ballast")
else:
    throw_switch(directory.parent / "switch", full=False)
    storage = FillableStorage(lambda callback: callback(), Switch(str(directory.parent / "switch")))
    def fill():
        throw_switch(directory.parent / "switch", full=True)
    def free():
        throw_switch(directory.parent / "switch", full=False)

log, small = storage.open(str(directory / "log")), str(directory / "small")
attempt(lambda: log.append([b"a" * 5000]))
attempt(lambda: storage.write_atomically(small, b"old"))
fill()
attempt(lambda: log.append([b"b" * 3000]))
attempt(lambda: log.append([b"c" * 1000, b"d" * 5000]))
attempt(lambda: log.append([b"e" * 192]))
attempt(lambda: log.append([b"f"]))
attempt(lambda: storage.write_atomically(small, b"new"))
new = storage.open(str(directory / "new"))
attempt(lambda: new.append([b"g"]))
attempt(lambda: storage.space(str(directory))[1])
attempt(lambda: log.fsync())
free()
attempt(lambda: log.append([b"h" * 9000]))
attempt(lambda: storage.write_atomically(small, b"new"))
attempt(lambda: len(storage.read(str(directory / "log"))))
print(json.dumps([outcomes, log.size, sorted(name for name in os.listdir(directory))]))
"""
# Mounts a real file system of 256 KiB at $1, and runs SCRIPT ($3) on it with Python ($2). It needs its own mount namespace.
MOUNTED = 'mount -t tmpfs -o size=256k none "$1" && exec "$2" -c "$3" "$1" kernel'


def test_simulated_full_disk_behaves_like_a_real_one(tmp_path: Path) -> None:
    directory = tmp_path / "disk"
    directory.mkdir()
    own = [sys.executable, "-c", SCRIPT, str(directory), "switch"]
    ours = json.loads(subprocess.run(own, capture_output=True, text=True, check=True, timeout=60).stdout)
    unshare = shutil.which("unshare")
    if unshare is None:
        pytest.skip("unshare (util-linux) is not installed")
    command = [unshare, "-rm", "sh", "-c", MOUNTED, "sh", str(directory), sys.executable, SCRIPT]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    if done.returncode != 0 and ("unshare" in done.stderr or "mount" in done.stderr):
        pytest.skip(f"this machine lets nobody mount a file system of their own: {done.stderr.strip()}")
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == ours
