"""The advice for a worker that refuses its projection, because code with a higher `SHAPE` has built it, as on another branch."""

from board_cli.installation import PROGRAM

PHRASE = "built by a newer release"  # In the problem that /readyz reports for `servicekit.consuming.positions.NewerShape`.


def is_cause(problem: str) -> bool:
    return PHRASE in problem


def with_commands(problem: str, process_name: str) -> str:
    """Return a readiness problem of this process, followed by the commands that cure it if its cause is a newer shape."""
    if not is_cause(problem):
        return problem
    service = process_name.removesuffix(" worker")
    return f"{problem}:\n    {PROGRAM} manage {service} rebuild\n    {PROGRAM} restart {service}-worker"
