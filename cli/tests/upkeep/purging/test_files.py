"""Tests of the files that a purge removes."""

from board_cli.deployment import lock
from board_cli.deployment.layout import Layout
from board_cli.upkeep.purging.files import remove_unpacked_import


def test_the_texts_of_a_killed_import_are_removed_but_not_those_of_a_running_one(tmp_path):
    layout = Layout(tmp_path)
    layout.paths.import_directory.mkdir()
    archive = layout.paths.import_directory / "standard input"
    archive.write_text("Call me at 010-1234-5678")

    running_import = lock.take(layout.paths.import_lock)
    remove_unpacked_import(layout)
    assert archive.exists()

    running_import.release()
    remove_unpacked_import(layout)
    assert list(tmp_path.iterdir()) == []
