"""The `notes` fixture: lets a test say which versions the article and comment services have noted, without a Valkey."""

import pytest
from servicekit.outbox.version_notes import VersionNotes


class Notes(VersionNotes):
    """The notes are complete, unless a test sets `has_gap`."""

    has_gap = False

    def add(self, event_type: str, text_id: int | str, version: int) -> None:
        self._take(f"{event_type.partition('.')[0]} {text_id} {version} {event_type}")

    def follow(self, head: str | None = None) -> None:
        pass

    def refresh(self) -> None:
        pass

    def is_complete(self, service: str, lag_seconds: float) -> bool:
        return not self.has_gap


@pytest.fixture
def notes(monkeypatch: pytest.MonkeyPatch) -> Notes:
    """Only a process that checks the reading policy looks at the notes, so use this with `private_reading.reading`."""
    fake = Notes()
    monkeypatch.setattr("board_rules.reading.lag._notes", fake)
    return fake
