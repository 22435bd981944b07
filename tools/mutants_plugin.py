"""The pytest plugin for mutation testing (`mutants.py`). It records which tests cover which lines, or runs tests on request.

To run tests on request, pytest collects once and forks for each request, so that the imports are not repeated for each mutant.
The child process replaces the code object of the mutated function.
"""

import contextlib
import gc
import json
import os
import resource
import signal
import sys
import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any, NoReturn

import pytest
from _pytest.runner import runtestprotocol

MEMORY_BYTES = 3 * 2**30
# A test may use this many times the CPU time that it needed without a mutant, plus the margin, which covers shared fixtures.
CPU_FACTOR, CPU_MARGIN_SECONDS = 3, 5
# Only for tests that wait for ever without computing. A busy machine could cause that too, so it does not count as caught.
WALL_SECONDS = 600


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-lines", type=Path, help="write the lines that each test executes to this file")
    parser.addoption("--reply-to", type=int, help="run the tests that standard input asks for, and reply to this descriptor")


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool:
    if session.config.option.record_lines:
        record(session, session.config.option.record_lines)
    else:
        serve(session, session.config.option.reply_to)
    return True


def passes(item: pytest.Item, following: pytest.Item | None) -> bool:
    return not any(report.failed for report in runtestprotocol(item, log=False, nextitem=following))


def record(session: pytest.Session, output: Path) -> None:
    """Writes the CPU seconds and the executed lines of each test that passes. `mutants.py` starts pytest under coverage."""
    import coverage  # noqa: PLC0415 (only this mode needs it)

    assert not session.testsfailed, "pytest could not collect the tests"
    tracer, seconds = coverage.Coverage.current(), {}
    assert tracer is not None
    for item, following in pairwise([*session.items, None]):
        tracer.switch_context(item.nodeid)
        began = time.process_time()
        if passes(item, following):
            seconds[item.nodeid] = time.process_time() - began
        else:
            print(f"left out, because it fails without a mutant: {item.nodeid}", flush=True)
    output.write_text(json.dumps(seconds))


def serve(session: pytest.Session, descriptor: int) -> None:
    """Answer JSON requests from stdin, each in a forked child.

    A request has `tests` (id -> CPU seconds), and may have the `file` and `line` of a function that has changed on disk.
    """
    items = {item.nodeid: item for item in session.items}
    gc.unfreeze()
    functions = [found for found in gc.get_objects() if type(found) is FunctionType]
    gc.freeze()
    with open(descriptor, "w", buffering=1) as replies:
        for line in sys.__stdin__ or ():  # pytest has replaced sys.stdin
            request = json.loads(line)
            if session.testsfailed:
                print(json.dumps({"outcome": "failed", "test": "collection"}), file=replies)
                continue
            reading, writing = os.pipe()
            if (child := os.fork()) == 0:
                run_in_child(request, items, functions, writing)
            os.close(writing)
            os.waitpid(child, 0)
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(child, signal.SIGKILL)  # whatever its tests have left running
            os.set_blocking(reading, False)
            print((os.read(reading, 65536) or b'{"outcome": "undecided"}').decode(), file=replies)
            os.close(reading)


def run_in_child(request: dict[str, Any], items: dict[str, pytest.Item], functions: list[FunctionType], pipe: int) -> NoReturn:
    def reply(outcome: str, test: str = "") -> NoReturn:
        os.write(pipe, json.dumps({"outcome": outcome, "test": test}).encode())
        os._exit(0)

    try:
        os.setpgid(0, 0)
        with contextlib.suppress(ValueError):  # macOS refuses this limit.
            resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
        signal.alarm(WALL_SECONDS)
        if "file" in request and not replace_code(request["file"], request["line"], functions):
            reply("needs import")
        chosen = [items[test] for test in request["tests"] if test in items]
        for item, following in pairwise([*chosen, None]):
            signal.signal(signal.SIGPROF, lambda *_, test=item.nodeid: reply("out of CPU time", test))
            signal.setitimer(signal.ITIMER_PROF, CPU_FACTOR * request["tests"][item.nodeid] + CPU_MARGIN_SECONDS)
            if not passes(item, following):
                with contextlib.suppress(Exception):
                    item.session._setupstate.teardown_exact(None)  # stops the servers of shared fixtures
                reply("failed", item.nodeid)
        reply("passed")
    finally:
        os._exit(1)


def replace_code(file: str, line: int, functions: list[FunctionType]) -> bool:
    """Reload the code of the function that starts at this line. Return False if the change needs a fresh import."""
    module = compile(Path(file).read_text("utf-8"), file, "exec", dont_inherit=True)
    code = next(code for code in code_objects(module) if code.co_firstlineno == line and code.co_name.isidentifier())
    for function in functions:
        old = function.__code__
        if (old.co_filename, old.co_firstlineno, old.co_qualname) == (file, line, code.co_qualname):
            if (old.co_freevars, old.co_flags) != (code.co_freevars, code.co_flags):
                return False
            function.__code__ = code
    return True


def code_objects(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from code_objects(constant)
