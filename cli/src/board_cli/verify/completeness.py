"""Decides for `board verify` whether a partition still has the whole state, although old records may be deleted (ADR 0048).

In a republish, a service (a source) writes its whole state as events again, between the marker events BEGAN and ENDED, which
share a `run` id. It writes INCOMPLETE (a complaint) when it finds that the log has lost events. A partition is complete if a
republish has resolved each complaint, and it either starts at offset 0 or has a whole republish of each source.
"""

from dataclasses import dataclass, field
from typing import Any

# The services that publish to each topic.
SOURCES = {"article-topic": ("board/article", "board/web"), "comment-topic": ("board/comment",), "user-topic": ("board/web",)}
BEGAN, ENDED, INCOMPLETE = MARKS = ("log.republish-began", "log.republish-ended", "log.incomplete")


@dataclass
class Completeness:
    """The marker events of one partition, whose log begins at `start`. Times are RFC 3339 in UTC, so they compare as texts."""

    topic: str
    start: int
    # Maps source and run to the start time of a republish, and to the complaint that was open then.
    _runs: dict[tuple[str, str], tuple[str, dict[str, Any] | None]] = field(default_factory=dict)
    # By source: when its last complete republish began, and the complaint that no republish has resolved.
    _republished_at: dict[str, str] = field(default_factory=dict)
    _complaints: dict[str, dict[str, Any]] = field(default_factory=dict)

    def take(self, mark: dict[str, Any]) -> None:
        """Apply the next mark of the partition. Raises KeyError or TypeError if the mark is malformed."""
        source, time = str(mark["source"]), str(mark["time"])
        if mark["type"] == INCOMPLETE:
            if time > self._republished_at.get(source, ""):  # A complaint older than the last republish is already resolved.
                self._complaints[source] = {"time": time, "reason": mark["data"]["reason"]}
        elif mark["type"] == BEGAN:
            self._runs[source, mark["data"]["run"]] = time, self._complaints.get(source)
        elif (source, mark["data"]["run"]) in self._runs:  # ENDED, with its BEGAN still in the log.
            began_at, earlier_complaint = self._runs[source, mark["data"]["run"]]
            self._republished_at[source] = began_at
            complaint = self._complaints.get(source)
            # A republish resolves a complaint that came before its start, either in the log or by the clock.
            if complaint is not None and (complaint is earlier_complaint or complaint["time"] <= began_at):
                del self._complaints[source]

    def lack(self) -> str | None:
        """Return why the partition is incomplete, or None if it is complete."""
        for source, complaint in self._complaints.items():  # Only the first is reported.
            return f"does not have the state of {source}: {complaint['reason']}"
        missing = [source for source in SOURCES.get(self.topic, ()) if source not in self._republished_at]
        return f"begins at offset {self.start}, without the state of {' and '.join(missing)}" if self.start and missing else None
