"""Compiles the broker's loop over records, tinykraft/log/record_walk.py, into an extension module (ADR 0162).

pdm_build.py puts the result into wheels. As a program, this file puts it into the environment of the Python that runs it.
CC and CFLAGS choose the compiler and further options. If the loop cannot be compiled, the reason is printed, and the broker
interprets it. TINYKRAFT_COMPILED=1 makes that an error, and TINYKRAFT_COMPILED=0 compiles nothing.
"""

import argparse
import importlib.util
import os
import platform
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zlib
from pathlib import Path

SOURCE = Path("tinykraft/log/record_walk.py")
NAME_PREFIX = "_tinykraft_record_walk_"
# The C types come from the .pxd file alone. The annotations in the source are for mypy.
DIRECTIVES = "language_level=3,annotation_typing=False,binding=False,boundscheck=True"
# With -fwrapv, the overflow of a signed number is defined, as it is in Python's own C code.
C_OPTIONS = ("-O2", "-DNDEBUG", "-fPIC", "-fwrapv")
TIMEOUT_S = 300


class CompileError(Exception):
    """The loop cannot be compiled here. The message says why."""


def module_name(source: Path) -> str:
    """Return the name under which `tinykraft.log.walk_loader` looks for the compiled form of this source."""
    sources = source.read_bytes() + source.with_suffix(".pxd").read_bytes()
    checksum = zlib.crc32(sources.replace(b"\r\n", b"\n"))
    return f"{NAME_PREFIX}{checksum:08x}"


def file_name(source: Path) -> str:
    return f"{module_name(source)}{sysconfig.get_config_var('EXT_SUFFIX')}"


def run(command: list[str], directory: Path | None = None) -> str:
    """Return the output of a program, or raise CompileError."""
    try:
        done = subprocess.run(command, cwd=directory, input=b"", capture_output=True, timeout=TIMEOUT_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CompileError(str(error)) from error
    if done.returncode != 0:
        raise CompileError(f"{shlex.join(command)} failed\n{done.stderr.decode(errors='replace')}".strip())
    return os.fsdecode(done.stdout).strip()


def has_apple_developer_tools() -> bool:
    """Ask xcode-select. Without the tools, `cc` exists too, but opens a dialog that offers to install them."""
    try:
        return os.path.isdir(run(["xcode-select", "--print-path"]))
    except CompileError:
        return False


def words_of(variable: str) -> list[str]:
    try:
        return shlex.split(os.environ.get(variable, ""))
    except ValueError as error:
        raise CompileError(f"{variable} is not a valid command line: {error}") from error


def find_compiler() -> list[str]:
    if sys.platform in ("win32", "emscripten", "wasi") or sys.implementation.name != "cpython":
        raise CompileError("that needs CPython on a system like Linux or macOS")
    if sys.platform == "darwin" and not has_apple_developer_tools():
        raise CompileError("Apple's developer tools are missing (xcode-select --install)")
    chosen = words_of("CC")
    if chosen:
        return chosen
    for name in ("cc", "gcc", "clang"):
        if shutil.which(name):
            return [name]
    raise CompileError("there is no C compiler (Debian and Ubuntu: apt-get install gcc python3-dev)")


def compiler_command() -> list[str]:
    """Return the command that makes an extension module for this Python from a C file, without the files' names."""
    compiler = find_compiler()
    paths = sysconfig.get_paths()
    if not Path(paths["include"], "Python.h").is_file():
        raise CompileError("Python's headers are missing (Debian and Ubuntu: apt-get install python3-dev)")
    includes = ["-I", paths["include"], "-I", paths["platinclude"]]
    linking = ["-shared"]
    if sys.platform == "darwin":
        # The architecture is Python's, which under Rosetta is not the machine's.
        linking = ["-bundle", "-undefined", "dynamic_lookup", "-arch", platform.machine()]
    return [*compiler, *C_OPTIONS, *includes, *linking, *words_of("CFLAGS")]


def compile_source(source: Path) -> bytes:
    """Return the content of the extension module, or raise CompileError."""
    compiler = compiler_command()
    if importlib.util.find_spec("Cython") is None:
        raise CompileError("Cython is not installed")
    cython = [sys.executable, "-m", "cython", "--directive", DIRECTIVES]
    name = module_name(source)
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        for suffix in (".py", ".pxd"):
            shutil.copyfile(source.with_suffix(suffix), directory / f"{name}{suffix}")
        run([*cython, f"{name}.py"], directory)
        run([*compiler, f"{name}.c", "-o", "module.so"], directory)
        return (directory / "module.so").read_bytes()


def write_atomically(target: Path, content: bytes) -> None:
    """Write the file so that a broker never sees a part of it, which would crash the dynamic linker."""
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as temporary:
        unfinished = Path(temporary, target.name)
        with unfinished.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        unfinished.replace(target)


def compile_into(directory: Path, source: Path) -> bool:
    """Write the extension module into the directory if that is possible and wanted, and return whether it was written."""
    wanted = os.environ.get("TINYKRAFT_COMPILED", "")
    if wanted not in ("", "0", "1"):
        raise SystemExit(f"TINYKRAFT_COMPILED={wanted} is not allowed: it must be 0 (never compile) or 1 (compile or fail)")
    if wanted == "0":
        return False
    try:
        write_atomically(directory / file_name(source), compile_source(source))
    except (CompileError, OSError) as error:
        if wanted == "1":
            raise SystemExit(f"TINYKRAFT_COMPILED is 1, but {source.name} cannot be compiled: {error}") from error
        sys.stderr.write(f"The broker works, but checks records more slowly, because {source.name} is not compiled: {error}\n")
        return False
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--force", action="store_true", help="compile even if the sources have not changed")
    parser.add_argument("--into", type=Path, default=sysconfig.get_path("platlib"), help="a directory instead of site-packages")
    arguments = parser.parse_args()
    source = Path(__file__).resolve().parents[2] / "broker/src" / SOURCE
    target = arguments.into / file_name(source)
    if target.is_file() and not arguments.force:
        return
    for outdated in set(arguments.into.glob(f"{NAME_PREFIX}*")) - {target}:
        outdated.unlink(missing_ok=True)
    compile_into(arguments.into, source)


if __name__ == "__main__":
    main()
