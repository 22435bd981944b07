"""Decides which drills (failure experiments) an installation can run. Those that break brokers need three that it runs itself."""

from board_lessons import tools
from board_lessons.drills import DRILLS

from board_cli.deployment.layout import BROKERS, Layout
from board_cli.errors import CliError

ON_ANY_BOARD = frozenset(
    {
        *("one-post", "one-comment", "six-posts", "likes-in-turn", "deleted-post"),
        *("popular-stops", "popular-is-killed", "one-group-stops", "four-consumers", "worker-dies"),
        "task-is-interrupted",
    }
)


def offered(layout: Layout) -> list[str]:
    has_own_cluster = not layout.external_broker and len(layout.broker_ids) >= BROKERS
    return [name for name in DRILLS if has_own_cluster or name in ON_ANY_BOARD]


def check(layout: Layout, name: str, replicas: int) -> None:
    """Raises CliError if this board cannot run the drill."""
    if replicas != BROKERS and DRILLS[name].single is None:  # Only drills with a `single` text can run with one replica.
        single = ", ".join(drill.name for drill in DRILLS.values() if drill.single is not None)
        raise CliError(f"{name} runs with {BROKERS} replicas only; with 1 run {single}")
    if name in offered(layout):
        return
    if layout.external_broker:
        why = f"{name} needs three brokers, and those of this board are not its own"
    else:
        count = "one" if len(layout.broker_ids) == 1 else "two"
        why = f"{name} needs three brokers, and this board has {count}"
    others = f"on every board run {', '.join(sorted(ON_ANY_BOARD))}"
    raise CliError("\n    ".join([f"{why}; {others}. A second board can run it:", *tools.on_second_board(DRILLS[name])]))
