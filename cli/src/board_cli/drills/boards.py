"""Decides which drills (failure experiments) an installation can run. Those that break brokers need three that it runs itself."""

from board_lessons import tools
from board_lessons.drills import DRILLS

from board_cli.deployment.containers import DrillLayout
from board_cli.deployment.layout import Layout
from board_cli.deployment.loopback import probe
from board_cli.deployment.membership import BROKERS
from board_cli.errors import CliError
from board_cli.services import SERVICES

ON_ANY_BOARD = frozenset(
    {
        *("one-post", "one-comment", "six-posts", "likes-in-turn", "deleted-post"),
        *("popular-stops", "popular-is-killed", "one-group-stops", "four-consumers", "worker-dies"),
        "task-is-interrupted",
    }
)
WITHOUT_BROKER_FAULT = ON_ANY_BOARD | {"one-address", "three-copies"}
MIGRATIONS = frozenset({"move-to-kafka", "move-back"})  # They replace a broker's program, which a container cannot do.
SITE_SECONDS = 30.0
OFF = (
    "drills are off on this board. Under Docker Compose they run only on a learner's own machine: not for a club, and not with "
    "BOARD_PUBLIC_URL, BOARD_PROXY or a WEB_ADDRESS that other machines reach"
)


def under_compose(*, has_own_brokers: bool) -> list[str]:
    """Return the drills of a board under Docker Compose. Only the board's own broker image lets a drill interrupt a broker."""
    return [name for name in DRILLS if name not in MIGRATIONS and (has_own_brokers or name in WITHOUT_BROKER_FAULT)]


def offered(layout: Layout) -> list[str]:
    if isinstance(layout, DrillLayout):
        return layout.offered_file.read_text().split() if layout.offered_file.exists() else []
    has_own_cluster = not layout.external_broker and len(layout.broker_ids) >= BROKERS
    return [name for name in DRILLS if has_own_cluster or name in ON_ANY_BOARD]


def check(layout: Layout, name: str, replicas: int) -> None:
    """Raises CliError if this board cannot run the drill."""
    if replicas != BROKERS and DRILLS[name].single is None:  # Only drills with a `single` text can run with one replica.
        single = ", ".join(drill.name for drill in DRILLS.values() if drill.single is not None)
        raise CliError(f"{name} runs with {BROKERS} replicas only; with 1 run {single}")
    if name in offered(layout):
        return
    if isinstance(layout, DrillLayout):
        raise CliError(_why_not_under_compose(layout, name))
    if layout.external_broker:
        why = f"{name} needs three brokers, and those of this board are not its own"
    else:
        count = "one" if len(layout.broker_ids) == 1 else "two"
        why = f"{name} needs three brokers, and this board has {count}"
    others = f"on every board run {', '.join(sorted(ON_ANY_BOARD))}"
    raise CliError("\n    ".join([f"{why}; {others}. A second board can run it:", *tools.on_second_board(DRILLS[name])]))


def check_site(layout: DrillLayout) -> None:
    """Raises CliError if the running web service is a club's or public. Staff can choose the mode without any variable."""
    web = next(service for service in SERVICES.values() if service.keys)
    try:
        site = probe(f"{layout.url(web)}/v1/site", SITE_SECONDS).json()
        is_off = site["is_club"] or site["is_public"]
    except (OSError, KeyError) as error:  # The exceptions of requests derive from OSError.
        raise CliError(f"{web.name} does not answer; see docker compose ps") from error
    if is_off:
        raise CliError(OFF)


def _why_not_under_compose(layout: DrillLayout, name: str) -> str:
    if not offered(layout):
        return OFF
    if name in MIGRATIONS:
        why = f"{name} replaces the brokers' program, which needs a board of ./board up. A second board can run it:"
        return "\n    ".join([why, *tools.on_second_board(DRILLS[name], program="./board")])
    why = f"{name} interrupts a broker, which a drill cannot do in the image that BROKER_IMAGE names. These commands show it:"
    return "\n    ".join([why, *tools.commands(DRILLS[name], tools.ONLY_DOCKER)])
