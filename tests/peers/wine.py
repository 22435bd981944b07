"""Python for Windows under Wine, with the Windows wheels of the broker's dependencies and of the clients that the tests use.

It needs Linux on x86-64 with Wine, binutils and micromamba, which fetches conda-forge's Python. Everything else is installed on
first use into the user's cache. The checkout's sources are on its path, so it can also be used by hand:

    .venv/bin/python tests/peers/wine.py -m pytest broker/tests/storage
"""

import fcntl
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
STARTUP = Path(__file__).with_name("wine_startup.py")
VERSION = os.environ.get("BOARD_WINDOWS_PYTHON", "3.13")
# pip evaluates markers for the system on which it runs, so the packages that only Windows needs are named too.
WHEELS = (
    *("crc32c", "cramjam", "cryptography", "PyJWT", "Django", "redis", "tzdata", "colorama"),
    *tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["dependency-groups"]["windows"],
)
NEEDED = {"wine": "Debian: wine and wine64", "ld": "Debian: binutils", "micromamba": "see mamba.readthedocs.io"}
INSTALL_TIMEOUT_S = 600
# How long Wine's server outlives its last program. It then ends by itself.
SERVER_LINGERS_S = 20


class WineMissing(Exception):
    """A program that this needs is not installed. The message says which."""


def windows_path(path):
    return "Z:" + str(path).replace("/", "\\")


class WindowsPython:
    """`command` and `environment` start the Python of a virtual environment. Its standard streams must not be regular files."""

    def __init__(self):
        if (sys.platform, platform.machine()) != ("linux", "x86_64"):
            raise WineMissing("Python for Windows is run only on Linux for x86-64")
        for program, advice in NEEDED.items():
            if shutil.which(program) is None:
                raise WineMissing(f"the program {program} is not installed ({advice})")
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "board" / "wine"
        self._base = cache / f"python-{VERSION}"
        pins = hashlib.sha256((ROOT / "constraints.txt").read_bytes() + STARTUP.read_bytes() + repr(WHEELS).encode()).hexdigest()[
            :12
        ]
        self._venv = cache / f"venv-{VERSION}-{pins}"
        self.command = ["wine", str(self._venv / "Scripts" / "python.exe")]
        sources = [*ROOT.glob("*/src"), *ROOT.glob("libs/*/src")]
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PYTEST"))} | {
            "PYTHONPATH": ";".join(map(windows_path, sources)),
            "WINEPREFIX": str(cache / "prefix"),
            "WINEDEBUG": "-all",
            # No download of .NET or a browser engine, no entries in the desktop's menus, and no debugger after a crash.
            # Without the mount manager, which every stat() would ask, Python imports three times as fast.
            "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe,winedbg.exe,mountmgr.sys=",
        }
        (cache / "prefix").mkdir(parents=True, exist_ok=True)
        with (cache / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self._start_wine()
            if not (self._venv / "complete").exists():
                self._install()
            # Tests on both systems must reserve their ports in the same file. Wine's locks are also locks of Linux.
            ports = Path(tempfile.gettempdir(), f"tinykraft-ports-{os.getuid()}")
            ports.touch(0o600)
            for directory in [
                *cache.glob("prefix/drive_c/users/*/Temp"),
                *cache.glob("prefix/drive_c/users/*/AppData/Local/Temp"),
            ]:
                (directory / "tinykraft-ports-0").unlink(missing_ok=True)
                (directory / "tinykraft-ports-0").symlink_to(ports)

    def _start_wine(self, first=("cmd", "/c", "exit")):
        """Start Wine's services without pipes. They keep the streams of the first program, whose output would never end."""
        quiet = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, "env": self.environment}
        subprocess.run(["wineserver", f"-p{SERVER_LINGERS_S}"], **quiet, timeout=INSTALL_TIMEOUT_S, check=False)  # It may run.
        subprocess.run(["wine", *first], **quiet, timeout=INSTALL_TIMEOUT_S, check=True)

    def _install(self):
        if not (self._base / "python.exe").exists():
            create = ["micromamba", "create", "-qy", "-p", self._base, "--platform", "win-64", "-c", "conda-forge"]
            self._must(*create, f"python={VERSION}", CONDA_OVERRIDE_WIN="10")
        # Wine 8 lacks ProcessPrng, which wheels that are built with Rust need.
        exports = self._base / "bcryptprimitives.def"
        exports.write_text("EXPORTS ProcessPrng = advapi32.SystemFunction036\n")  # That is the name of RtlGenRandom.
        self._must("ld", "-mi386pep", "--shared", "--entry=0", exports, "-o", exports.with_suffix(".dll"))
        shutil.copy(STARTUP, self._base / "Lib" / "sitecustomize.py")
        self._start_wine(("winecfg", "-v", "win10"))
        self._must("wine", self._base / "python.exe", "-m", "venv", "--clear", "--without-pip", windows_path(self._venv))
        packages = self._venv / "Lib" / "site-packages"
        for_windows = ["--platform=win_amd64", f"--python-version={VERSION}", "--only-binary=:all:", f"--target={packages}"]
        pip = [sys.executable, "-m", "pip", "install", "-q", "--no-compile", "-c", ROOT / "constraints.txt"]
        self._must(*pip, *for_windows, *WHEELS, PYTHONPATH="")
        # The broker is on the path without being installed, so pytest needs to be told of its plugin.
        (information := packages / "pytest_tinykraft-0.dist-info").mkdir()
        (information / "METADATA").write_text("Metadata-Version: 2.1\nName: pytest-tinykraft\nVersion: 0\n")
        (information / "entry_points.txt").write_text("[pytest11]\ntinykraft = pytest_tinykraft\n")
        (self._venv / "complete").touch()
        self._start_wine()

    def _must(self, *command, **variables):
        done = subprocess.run(
            command, env=self.environment | variables, input=b"", capture_output=True, timeout=INSTALL_TIMEOUT_S, check=False
        )
        assert done.returncode == 0, (done.stdout + done.stderr).decode(errors="replace")

    def start(self, *arguments):
        """Start Python in the checkout. Its output and its errors come through one pipe."""
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen([*self.command, *arguments], cwd=ROOT, env=self.environment, start_new_session=True, **streams)


if __name__ == "__main__":
    with WindowsPython().start(*sys.argv[1:]) as process:
        while output := process.stdout.read1():
            os.write(sys.stdout.fileno(), output)
    sys.exit(process.returncode)
