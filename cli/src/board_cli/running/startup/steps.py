"""What the steps of a start have in common: their waits, and a way to run one without enlarging the supervisor."""

import os
import pickle
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable
from typing import IO, NoReturn

from board_cli.errors import CliError
from board_cli.running.processes.launching import Forked
from board_cli.running.processes.parenthood import die_with_parent
from board_cli.waiting import wait_until

REQUEST_TIMEOUT_SECONDS = 10
POLL_SECONDS = 0.05
STEP_TIMEOUT_SECONDS = 6 * 3600  # A step's own timeouts are shorter, but one may read all events.

# A callback that is called during every wait, and raises an exception to cancel the step when the board must stop.
Check = Callable[[], None]
Say = Callable[[str], None]


def run_in_fork(step: Callable[[Say], None], check: Check, say: Say) -> None:
    """Run `step` in a forked process, pass its messages to `say` when it has ended, and raise its CliError or OSError.

    The libraries that the step imports then take no memory afterwards; Kafka's client alone has 9 MB. The caller must have only
    one thread. Forking is not safe on other systems than Linux, so there the step runs in this process.
    """
    if sys.platform != "linux":
        step(say)
        return
    with tempfile.TemporaryFile() as result:
        in_child = die_with_parent()
        if not (pid := os.fork()):
            in_child()
            _run(step, result)
        process = Forked(pid)
        try:
            wait_until(lambda: process.poll() is not None, STEP_TIMEOUT_SECONDS, POLL_SECONDS, check)
        finally:
            process.kill()
            status = process.wait()
        if status:
            raise CliError(f"a step of the start has ended with status {status}; the lines above may say why")
        result.seek(0)
        messages, error = pickle.load(result)
    for message in messages:
        say(message)
    if error is not None:
        raise error


def _run(step: Callable[[Say], None], result: IO[bytes]) -> NoReturn:
    """Run the step in the forked process, and end that without returning into the supervisor's code."""
    messages: list[str] = []
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):  # Ctrl-C reaches both processes, and the parent ends this one.
        signal.signal(number, signal.SIG_IGN)
    try:
        try:
            step(messages.append)
        except (CliError, OSError) as error:
            pickle.dump((messages, error), result)
        else:
            pickle.dump((messages, None), result)
        result.flush()
        os._exit(0)
    except BaseException:  # noqa: BLE001 - a defect, which the parent reports after this traceback
        traceback.print_exc()
    finally:
        os._exit(1)
