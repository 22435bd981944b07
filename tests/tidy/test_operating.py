"""The recipes of docs/operating.md and docs/club.md agree with the files that they are about."""

import re

from board_cli.services import ROOT

PAGE = (ROOT / "docs/operating.md").read_text("utf-8")


def test_the_trial_copy_under_compose_moves_every_published_port() -> None:
    """A port that the recipe leaves out is held by the running board, and the copy does not start."""
    published = re.findall(r"\$\{(\w+_PORT):-(\d+)\}:\d+", (ROOT / "docker-compose.yml").read_text("utf-8"))
    (recipe,) = re.findall(r"export COMPOSE_PROJECT_NAME=trial[^`]*", PAGE)
    moved = dict(re.findall(r"(\w+_PORT)=(\d+)", recipe))
    assert published and set(moved) == {name for name, _ in published}
    assert not set(moved.values()) & {port for _, port in published}


def test_git_ignores_the_data_that_a_restore_puts_aside() -> None:
    (directory,) = re.findall(r"^mv data (\S+)", (ROOT / "docs/club.md").read_text("utf-8"), re.MULTILINE)
    assert f"/{directory}/" in (ROOT / ".gitignore").read_text("utf-8").splitlines()
