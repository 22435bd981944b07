"""Checks that shell recipes in the operator's guides agree with docker-compose.yml, .gitignore and their translation."""

import re

from board_cli.services import ROOT, SERVICES

PAGE = (ROOT / "docs/operating.md").read_text("utf-8")


def test_the_trial_copy_under_compose_moves_every_published_port() -> None:
    """docs/operating.md starts a second, trial copy of the application beside the running one, so it must change every port."""
    # Finds the variable and its default in port mappings like "${WEB_PORT:-8000}:8000".
    published = re.findall(r"\$\{(\w+_PORT):-(\d+)\}:\d+", (ROOT / "docker-compose.yml").read_text("utf-8"))
    (recipe,) = re.findall(r"export COMPOSE_PROJECT_NAME=trial[^`]*", PAGE)
    moved = dict(re.findall(r"(\w+_PORT)=(\d+)", recipe))
    of_users = {f"{service.variable}_PORT" for service in SERVICES.values() if not service.is_built_in}  # The text covers these.
    assert published and set(moved) == {name for name, _ in published} - of_users
    assert not set(moved.values()) & {port for _, port in published}


def test_git_ignores_the_data_that_a_restore_puts_aside() -> None:
    """docs/club.md renames the data directory before a restore. Git must ignore the new name, as it ignores `data`."""
    (directory,) = re.findall(r"^mv data (\S+)", (ROOT / "docs/club.md").read_text("utf-8"), re.MULTILINE)
    assert f"/{directory}/" in (ROOT / ".gitignore").read_text("utf-8").splitlines()


def test_the_korean_club_guide_has_the_commands_of_the_english_one() -> None:
    def commands(name: str) -> list[str]:
        return re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / name).read_text("utf-8"), re.DOTALL)

    assert commands("club.ko.md") == commands("club.md") != []
