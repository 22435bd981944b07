"""A drill over the children of fake_board.py: `python fake_drill.py DATA [DESCRIPTOR]`, the lock's when a page has started it.

It suspends `store`, kills `web` and keeps it stopped, says "broken", and restores both when DATA/enough exists.
"""

import os
import signal
import sys
import time
from pathlib import Path

from board_cli.deployment.layout import Layout
from board_cli.deployment.state import ProcessState, running_state
from board_cli.drills import drill_lock
from board_lessons.text import Text


def processes(layout: Layout) -> list[ProcessState]:
    state = running_state(layout)
    assert state is not None
    return state.processes


def main() -> None:
    layout = Layout(Path(sys.argv[1]))
    mine = drill_lock.inherited(layout, int(sys.argv[2])) if sys.argv[2:] else drill_lock.take(layout, "popular-stops")
    pids = {process.name: process.pid for process in processes(layout)}
    store, web = pids["store"], pids["web"]
    assert store is not None and web is not None
    mine.journal.suspend(store)
    mine.journal.hold("web")
    os.kill(web, signal.SIGKILL)
    while "held" not in [process.status for process in processes(layout)]:  # as Drill.held() waits
        time.sleep(0.02)
    mine.report.step(Text("멈췄습니다", "broken"))
    print("broken", flush=True)
    while not (layout.data / "enough").exists():
        time.sleep(0.02)
    mine.journal.release("web")
    mine.journal.resume()
    mine.report.finish({"answer": 2, "holds": True, "facts": {}})
    mine.lock.release()


if __name__ == "__main__":
    main()
