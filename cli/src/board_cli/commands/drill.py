"""`./board drill NAME`: run a failure experiment, and print its multiple-choice question, the measured answer and the reason.

Without a name it lists the drills. When a web page starts a drill, the supervisor runs this command and passes it the lock that
allows one drill at a time (`--lock`). A `Text` has a Korean and an English version; a lesson is a claim about Kafka to test.
"""

import argparse
import os
import signal
from dataclasses import asdict

from board_lessons.drill import Drill as Definition
from board_lessons.drills import DRILLS
from board_lessons.facts import cleaning_up, results
from board_lessons.steps import LESSONS
from board_lessons.text import Text

from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.current import deployment
from board_cli.deployment.state import require_running
from board_cli.drills import boards, drill_lock, processes, texts
from board_cli.drills import run as drills
from board_cli.drills.drill import Drill, Outcome
from board_cli.terminal import Terminal, plain_table, working

MEASURED = Text("측정한 답", "measured")
MEASURED_SINGLE = Text("복제본이 하나일 때", "with one replica")
NONE_OF_THEM = Text("이 가운데에는 없습니다", "none of these answers")
HOLDS = Text("실험으로 확인했습니다", "confirmed")
DOES_NOT_HOLD = Text("이번에는 확인하지 못했습니다", "not confirmed this time")
DETAILS = Text("더 자세히", "more detail")
# SIGTSTP (Ctrl-Z) also ends a drill: a paused one would leave the board broken, and measure its own pause.
ENDING = (signal.SIGTERM, signal.SIGHUP, signal.SIGTSTP)


def run(arguments: argparse.Namespace) -> int:
    """Return 0 if the drill ran to its end, whatever it has measured."""
    terminal = Terminal()
    language = arguments.language or ("ko" if os.environ.get("LANG", "").startswith("ko") else "en")
    if arguments.name is None:
        _list(terminal, language)
        return 0
    layout, _ = require_running(arguments.data)
    layout = deployment().drill_layout(layout)
    definition = DRILLS[arguments.name]
    boards.check(layout, definition.name, arguments.replicas)  # Refuses a drill that needs other brokers than this board has.
    for number in ENDING:
        signal.signal(number, _end)
    if arguments.lock is None:
        held_lock = drill_lock.take(layout, definition.name, replicas=arguments.replicas)
    else:
        held_lock = drill_lock.inherited(layout, arguments.lock)
    try:
        if isinstance(layout, DrillLayout):
            boards.check_site(layout)
        _ask(terminal, definition, language)
        from_page = arguments.lock is not None
        with processes.of(layout, held_lock.journal) as reached, working(texts.STILL_RUNNING.of(language)):
            replicas, topic = arguments.replicas, definition.topics[0]
            drill = Drill(layout, terminal, language, held_lock, replicas, topic=topic, is_watched=from_page, processes=reached)
            outcome = drills.measure(definition.name, drill)
        held_lock.report.finish(asdict(outcome))  # The report is the file from which others read the drill's state.
    except BaseException as error:
        held_lock.report.fail(str(error) or "the drill was interrupted")
        raise
    finally:
        held_lock.lock.release()
    _explain(terminal, definition, outcome, language, definition.single if arguments.replicas == 1 else None)
    return 0


def _list(terminal: Terminal, language: str) -> None:
    table = plain_table("drill", "seconds", "")
    for definition in DRILLS.values():
        table.add_row(definition.name, str(definition.seconds), definition.title.of(language))
    terminal.show(table)


def _ask(terminal: Terminal, definition: Definition, language: str) -> None:
    if definition.background is not None:
        terminal.say(f"{definition.background.of(language)}\n")
    terminal.say(definition.question.of(language))
    for number, answer in enumerate(definition.answers, start=1):
        terminal.say(f"  {number}. {answer.of(language)}")
    terminal.say("")


def _explain(terminal: Terminal, definition: Definition, outcome: Outcome, language: str, single: Text | None) -> None:
    """Print the measured answer, and whether it confirms the lesson. `single` is the explanation of a run with one replica."""
    facts = ", ".join(results(outcome.facts, language))  # The measurements, as text.
    if single is not None:
        terminal.say(f"\n{MEASURED_SINGLE.of(language)}: {facts}")
    else:
        answer = NONE_OF_THEM if outcome.answer is None else definition.answers[outcome.answer]
        number = "" if outcome.answer is None else f"{outcome.answer + 1}. "
        terminal.say(f"\n{MEASURED.of(language)}: {number}{answer.of(language)}\n  {facts}")
    for lesson in LESSONS:
        if lesson.drill == definition.name:
            verdict = HOLDS if outcome.holds else DOES_NOT_HOLD
            terminal.say(f"{verdict.of(language)}: {lesson.sentence.of(language)}")
    explanation = definition.why if outcome.holds else definition.otherwise  # `holds`: the result confirms the lesson.
    terminal.say((single or explanation).of(language))
    if single is None and outcome.holds and definition.details is not None:  # The details continue `why`.
        terminal.say(f"\n{DETAILS.of(language)}: {definition.details.of(language)}")
    for line in cleaning_up(outcome.facts, language):  # How many posts the drill's cleanup has deleted, and left.
        terminal.say(f"\n{line}")


def _end(number: int, frame: object) -> None:
    """Handle the first ENDING signal, and ignore later ones so that the cleanup can finish.

    It raises SystemExit, because asyncio would store any other exception in a task that may never be awaited.
    """
    for ending in ENDING:
        signal.signal(ending, signal.SIG_IGN)
    raise SystemExit(f"the drill was ended by {signal.Signals(number).name}; what it had changed is restored")
