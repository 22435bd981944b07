"""Provides the files that the browser playground loads: Pyodide (from npm), and bytecode of the cluster and the standard library.

Builds are reproducible. The download and the bytecode are cached in `build/` until a source changes.
"""

import hashlib
import io
import json
import shutil
import subprocess
import tarfile
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path

from board_cli.errors import CliError
from board_cli.running.processes.activity import wait_for_exit
from board_cli.terminal import Terminal, working

ROOT = Path(__file__).resolve().parents[1]
HERE, BUILD = ROOT / "playground", ROOT / "build"
PYODIDE = "pyodide@314.0.7"
PYODIDE_SHA256 = "66b7949e5a0cba2250b586d7e368bf12fb482800748d182c4618254b685ffaa0"
NPM_TIMEOUT_SECONDS, PACK_TIMEOUT_SECONDS = 300, 600  # Both count only the time in which the program is idle.
# The broker's modules that need a real operating system, which the browser cannot use.
REAL_WORLD = (
    *("cli/", "testing/", "clock/real.py", "network/real.py", "node/runtime.py"),
    *("storage/real.py", "storage/fsyncing.py", "storage/worker.py", "storage/page_cache.py", "storage/system_calls.py"),
    *("storage/syncfs.py", "network/windows_loop.py"),
    *("node/monitor.py", "node/metrics_page.py", "node/process.py", "node/fault_handler.py", "node/garbage.py"),
    *("network/tls.py", "server/connections/tls_listener.py", "config/providers.py"),
    *("server/security/certificates.py", "server/security/principal_rules.py", "sasl/oauthbearer.py"),
)
# The wire library's modules for clients on real sockets and files.
REAL_CLIENTS = (
    *("access_tokens", "blocking", "client_file", "config_providers", "connecting", "failover", "file_lock"),
    *("offers", "port_check", "process_exit", "rights", "security", "spelling"),
)
# Each source directory, and the path prefixes in it that are left out.
SOURCES = (
    (ROOT / "broker/src", ("pytest_tinykraft", *(f"tinykraft/{name}" for name in REAL_WORLD))),
    (
        ROOT / "libs/wire/src",
        ("tinykraft_wire/tls/", "tinykraft_wire/macos.py", *(f"tinykraft_wire/client/{name}.py" for name in REAL_CLIENTS)),
    ),
    (ROOT / "simulation/src", ("simulation/workers.py", "simulation/growing/commands.py")),
    (HERE / "src", ("playground/stand_ins/",)),
    # The stand-ins go to the top level, so that they are imported under the names of the libraries that they replace.
    (HERE / "src/playground/stand_ins", ("__init__.py",)),
)
FROM_PYODIDE = ("pyodide.mjs", "pyodide.asm.mjs", "pyodide.asm.wasm")
ARCHIVES = ("library.zip", "cluster.zip")
FIXED_TIMESTAMP = (2020, 1, 1, 0, 0, 0)


def parts() -> dict[str, bytes]:
    """Everything that the page's worker loads, by name. Raises CliError if a part cannot be downloaded or built."""
    interpreter = _pyodide()
    archives = _archives(interpreter)
    info = json.loads((interpreter / "pyodide-lock.json").read_text("utf-8"))["info"]
    found = {name: (interpreter / name).read_bytes() for name in FROM_PYODIDE}
    return {**found, "info.json": json.dumps(info).encode(), **{name: (archives / name).read_bytes() for name in ARCHIVES}}


def _pyodide() -> Path:
    """Return the directory of the Pyodide package, downloading and verifying it on first use."""
    directory = BUILD / PYODIDE
    if not (directory / "package").exists():
        directory.mkdir(parents=True, exist_ok=True)
        with working(f"downloading {PYODIDE}"):
            archive = directory / _run(["npm", "pack", "--loglevel=error", PYODIDE], directory, NPM_TIMEOUT_SECONDS).split()[-1]
        found = hashlib.sha256(archive.read_bytes()).hexdigest()
        if found != PYODIDE_SHA256:
            raise CliError(f"{archive} has the SHA-256 {found}, not {PYODIDE_SHA256}; remove it and try again")
        # Extract and then rename, so that an interrupted extraction is not mistaken for a complete one.
        with tarfile.open(archive) as tar, tempfile.TemporaryDirectory(dir=directory) as temporary:
            tar.extraction_filter = getattr(tarfile, "data_filter", None)  # since 3.11.4; Debian 12 has 3.11.2
            tar.extractall(temporary)
            (Path(temporary) / "package").rename(directory / "package")
    return directory / "package"


def _archives(interpreter: Path) -> Path:
    """Return the directory with the bytecode archives, rebuilding them if a source has changed."""
    sources = _packed_sources()
    digest = hashlib.sha256(sources + (HERE / "pack.py").read_bytes() + PYODIDE.encode()).hexdigest()
    directory = BUILD / "page" / digest[:16]
    if not directory.exists():
        shutil.rmtree(directory.parent, ignore_errors=True)
        directory.parent.mkdir(parents=True)
        # Build and then rename, so that an interrupted build is not mistaken for a complete one.
        with tempfile.TemporaryDirectory(dir=directory.parent) as temporary:
            packed = Path(temporary) / "packed"
            packed.mkdir()
            (packed / "sources.zip").write_bytes(sources)
            _pack([interpreter, packed / "sources.zip", HERE / "pack.py", packed])
            packed.rename(directory)
    return directory


def _pack(arguments: list[Path]) -> None:
    terminal = Terminal(stderr=True)
    terminal.say("compiling the brokers for the browser; this takes up to two minutes, and longer on a busy machine")
    with terminal.progress() as progress:
        task = progress.add_task("starting Pyodide", total=None)
        command = ["node", str(HERE / "pack.mjs"), *map(str, arguments)]
        _run(command, ROOT, PACK_TIMEOUT_SECONDS, lambda line: progress.update(task, description=line))


def _packed_sources() -> bytes:
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, data in _sources():
            archive.writestr(zipfile.ZipInfo(name, FIXED_TIMESTAMP), data)
    return packed.getvalue()


def _sources() -> Iterator[tuple[str, bytes]]:
    for directory, left_out in SOURCES:
        for path in sorted(directory.rglob("*.py")):
            name = path.relative_to(directory).as_posix()
            if not name.startswith(left_out):
                yield name, path.read_bytes()


def _run(command: list[str], directory: Path, timeout_seconds: float, show: Callable[[str], None] = lambda line: None) -> str:
    """Run a command and return its output. `show` gets its latest line. Raises CliError if it is missing, fails or stalls."""
    with tempfile.NamedTemporaryFile() as output, tempfile.TemporaryFile() as errors:

        def show_last_line() -> None:
            if lines := Path(output.name).read_text("utf-8").split("\n")[:-1]:  # Skips an unfinished line.
                show(lines[-1])

        try:
            process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        except FileNotFoundError as error:
            raise CliError(f"{command[0]} was not found; install Node.js 18 or newer, which brings it") from error
        try:
            if not wait_for_exit(process, timeout_seconds, show_last_line):
                raise CliError(f"{command[0]} has made no progress for {timeout_seconds:g} s")
        finally:
            process.kill()
            process.wait()
        if process.returncode != 0:
            errors.seek(0)
            why = errors.read().decode(errors="replace").strip()[-2000:]
            raise CliError(f"{command[0]} {Path(command[1]).name} failed:\n{why}")
        return Path(output.name).read_text("utf-8")
