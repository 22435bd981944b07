"""After a purge, no database file contains a word that was deleted or edited away. A backup never contains indexed text."""

import io
import os
import random
import subprocess
import sys
from pathlib import Path

import pytest
from django.core.management import call_command
from django.db import connection
from search.engines import run
from search.indexing import Indexing
from search.tables import NEXT
from searching import Index, post, saying
from service_suite import database_at
from servicekit.upkeep import dumps

pytestmark = pytest.mark.ci


def stored() -> bytes:
    """Return the raw bytes of all files of the database."""
    if connection.vendor == "sqlite":
        path = Path(connection.settings_dict["NAME"])
        return b"".join(file.read_bytes() for file in path.parent.glob(f"{path.name}*"))
    run("CHECKPOINT")
    ((data, number),) = run("SELECT current_setting('data_directory'), oid FROM pg_database WHERE datname = current_database()")
    return b"".join(file.read_bytes() for file in Path(data, "base", str(number)).iterdir())


@pytest.mark.full
def test_purge_erases_deleted_words_from_every_database_file(index: Index, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("search.engines.STEP_PAGES", 2)  # Makes the purge take many steps.
    draw = random.Random(1)
    words = [f"{draw.getrandbits(80):020x}" for _ in range(400)]
    kept, edited, deleted, comments = (words[start::4] for start in range(4))
    articles = []
    for texts in zip(kept, edited, deleted, comments, strict=True):
        made = [post(word, f"{word} 본문") for word in texts[:3]]
        index.take(*(event for _, event in made), saying(made[2][0].comment(), content=texts[3]))
        articles.append([history for history, _ in made])
    # The tables that an interrupted rebuild has left behind (NEXT) contain deleted words too.
    with NEXT.engine.writing():
        NEXT.create()
    Indexing(NEXT).apply_all([], [post(" ".join(deleted[:5]))[1]])
    for _, second, third in articles:
        index.take(second.update(title="고침"), third.delete())

    def left() -> list[str]:
        """Return the words that are still on disk. Only their ends are searched, because FTS5 compresses shared prefixes."""
        content = stored()
        return [word for word in words if word[5:].encode() in content]

    assert len(left()) > len(kept)
    call_command("purge", "after", "--began", "2026-03-01T00:00:00Z", stdout=io.StringIO())
    assert left() == kept
    assert [len(index.found(word)) for word in (kept[0], kept[-1], edited[0])] == [1, 1, 0]


def test_a_backup_has_no_entry_and_is_restored_as_an_empty_index(index: Index, tmp_path: Path) -> None:
    index.write("서울")
    rows, restored = b"".join(dumps.dump()), tmp_path / "restored"
    assert "서울".encode() not in rows
    command = [sys.executable, Path(__file__).parents[1] / "manage.py", "load_rows"]
    subprocess.run(command, input=rows, env=os.environ | {"DATABASE_URL": f"sqlite:///{restored}"}, check=True, timeout=120)
    with database_at(f"sqlite:///{restored}"):
        assert (index.entries(), index.ask("서울")["index"]["state"]) == ([], "building")
