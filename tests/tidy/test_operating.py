"""Checks that shell recipes in the operator's guides are safe, and agree with .gitignore and their translation."""

import re
import subprocess
from pathlib import Path

import pytest
from board_cli.services import ROOT

PAGE = (ROOT / "docs/backups.md").read_text("utf-8")


@pytest.mark.parametrize("is_sound", [True, False])
def test_the_restore_under_compose_deletes_the_volumes_only_after_a_trial_restore(tmp_path: Path, is_sound: bool) -> None:
    (recipe,) = re.findall(r"```sh\n([^`]*docker compose down --volumes[^`]*)```", PAGE)
    (tmp_path / "board.zip").write_text("sound" if is_sound else "damaged")
    fake = 'docker() { echo "$*"; case "$*" in *restore*) grep -q sound ;; esac; }\n'
    done = subprocess.run(["sh", "-c", fake + recipe], cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert ("compose down --volumes" in done.stdout.splitlines()) == is_sound


def test_git_ignores_the_data_that_a_restore_puts_aside() -> None:
    """docs/club.md renames the data directory before a restore. Git must ignore the new name, as it ignores `data`."""
    (directory,) = re.findall(r"^mv data (\S+)", (ROOT / "docs/club.md").read_text("utf-8"), re.MULTILINE)
    assert f"/{directory}/" in (ROOT / ".gitignore").read_text("utf-8").splitlines()


def test_the_korean_club_guide_has_the_commands_of_the_english_one() -> None:
    def commands(name: str) -> list[str]:
        return re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / name).read_text("utf-8"), re.DOTALL)

    assert commands("club.ko.md") == commands("club.md") != []
