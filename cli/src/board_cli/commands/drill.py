"""`./board drill NAME`: a question to the running cluster, the answer that is measured, and why. Without a name: the list.

The supervisor starts the drills of the page in the same way (`board_cli.supervisor.control`), with the lock that it has taken.
"""

import argparse
import os
import signal
from dataclasses import asdict

from board_lessons.drill import Drill as Frame
from board_lessons.drills import DRILLS
from board_lessons.facts import cleaning_up, results
from board_lessons.steps import LESSONS
from board_lessons.text import Text

from board_cli.deployment.state import require_running
from board_cli.drills import boards, drill_lock
from board_cli.drills import run as drills
from board_cli.drills.drill import Drill, Outcome
from board_cli.terminal import Terminal, plain_table

MEASURED = Text("측정한 답", "measured")
MEASURED_SINGLE = Text("복제본이 하나일 때", "with one replica")
NONE_OF_THEM = Text("이 가운데에는 없습니다", "none of these answers")
HOLDS = Text("이 문장은 맞습니다", "this sentence holds")
DOES_NOT_HOLD = Text("이번에는 이 문장이 맞지 않았습니다", "this time the sentence does not hold")
# Ctrl-Z as well: a drill that pauses leaves the board broken, and measures its own pause.
ENDING = (signal.SIGTERM, signal.SIGHUP, signal.SIGTSTP)


def run(arguments: argparse.Namespace) -> int:
    """Exit status 0 when the drill ran to its end, whatever it has measured."""
    terminal = Terminal()
    language = arguments.language or ("ko" if os.environ.get("LANG", "").startswith("ko") else "en")
    if arguments.name is None:
        _list(terminal, language)
        return 0
    layout, _ = require_running(arguments.data)
    frame = DRILLS[arguments.name]
    boards.check(layout, frame.name, arguments.replicas)
    for number in ENDING:
        signal.signal(number, _end)
    if arguments.lock is None:
        own = drill_lock.take(layout, frame.name, replicas=arguments.replicas)
    else:
        own = drill_lock.inherited(layout, arguments.lock)
    try:
        _ask(terminal, frame, language)
        from_page = arguments.lock is not None
        drill = Drill(layout, terminal, language, own, arguments.replicas, topic=frame.topics[0], is_watched=from_page)
        outcome = drills.measure(frame.name, drill)
        own.report.finish(asdict(outcome))
    except BaseException as error:
        own.report.fail(str(error) or "the drill was interrupted")
        raise
    finally:
        own.lock.release()
    _explain(terminal, frame, outcome, language, frame.single if arguments.replicas == 1 else None)
    return 0


def _list(terminal: Terminal, language: str) -> None:
    table = plain_table("drill", "seconds", "")
    for frame in DRILLS.values():
        table.add_row(frame.name, str(frame.seconds), frame.title.of(language))
    terminal.show(table)


def _ask(terminal: Terminal, frame: Frame, language: str) -> None:
    terminal.say(frame.question.of(language))
    for number, answer in enumerate(frame.answers, start=1):
        terminal.say(f"  {number}. {answer.of(language)}")
    terminal.say("")


def _explain(terminal: Terminal, frame: Frame, outcome: Outcome, language: str, single: Text | None) -> None:
    """Which answer is right, whether the sentence of its lesson holds, and why.

    `single` explains a run with one replica, which the question is not about.
    """
    facts = ", ".join(results(outcome.facts, language))
    if single is not None:
        terminal.say(f"\n{MEASURED_SINGLE.of(language)}: {facts}")
    else:
        answer = NONE_OF_THEM if outcome.answer is None else frame.answers[outcome.answer]
        number = "" if outcome.answer is None else f"{outcome.answer + 1}. "
        terminal.say(f"\n{MEASURED.of(language)}: {number}{answer.of(language)}\n  {facts}")
    for lesson in LESSONS:
        if lesson.drill == frame.name:
            verdict = HOLDS if outcome.holds else DOES_NOT_HOLD
            terminal.say(f"{verdict.of(language)}: {lesson.sentence.of(language)}")
    terminal.say((single or (frame.why if outcome.holds else frame.otherwise)).of(language))
    for line in cleaning_up(outcome.facts, language):
        terminal.say(f"\n{line}")


def _end(number: int, frame: object) -> None:
    """The board ends, the terminal was closed, or Ctrl-Z. Once is enough: what is broken is being restored.

    SystemExit, since asyncio keeps other exceptions for a task that nobody may ask.
    """
    for one in ENDING:
        signal.signal(one, signal.SIG_IGN)
    raise SystemExit(f"the drill was ended by {signal.Signals(number).name}; what it had changed is restored")
