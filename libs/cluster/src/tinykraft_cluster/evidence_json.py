"""Converts a group's evidence to JSON and back, for a monitor that stores it across its own restarts.

Each named tuple is an array of its fields. New fields are appended and have defaults, so older arrays still load.
"""

from typing import Any, NamedTuple

from tinykraft_cluster.commits import Commits
from tinykraft_cluster.delays import Delay
from tinykraft_cluster.events import Churn, Jumps, Membership
from tinykraft_cluster.evidence import Evidence, Track
from tinykraft_cluster.pace import Checkpoint, Pace
from tinykraft_cluster.readings import Reading
from tinykraft_cluster.subscriptions import Subscription
from tinykraft_cluster.waits import Wait


class _FlatTrack(NamedTuple):
    """A track as release 1.4.0 stored it. Those of 1.3.0 end after `unowned_commits`."""

    at_ms: int
    reading: Any
    checkpoints: Any
    waits_ms: Any
    troughs: Any
    waiting_since_ms: int | None
    backlog_since_ms: int | None
    committed_at_ms: int | None
    shortest_gap_ms: int | None
    inherited_wait_ms: int | None
    unowned_commits: int
    unowned_wait_ms: int = 0
    rebalance_wait_ms: int = 0
    churn: Any = None
    rewinds: Any = None
    losses: Any = None
    delays: Any = ()
    interrupted_commits: int = 0


def evidence_from_json(fields: Any) -> Evidence:
    """Return the evidence from which `json.dumps` made this array."""
    stored = Evidence(*fields)
    tracks = {name: _track(track) for name, track in stored.tracks.items()}
    return stored._replace(tracks=tracks, membership=Membership(*stored.membership))


def evidence_from_flat_json(fields: Any) -> Evidence:
    """Return the evidence that release 1.3.0 or 1.4.0 stored as this array."""
    flat_tracks, *other_fields = fields
    tracks = {name: _divided(_FlatTrack(*track)) for name, track in flat_tracks.items()}
    return evidence_from_json([tracks, *other_fields])


def _divided(flat: _FlatTrack) -> Track:
    return Track(
        flat.at_ms,
        flat.reading,
        Wait(flat.waiting_since_ms, flat.inherited_wait_ms, flat.unowned_wait_ms, flat.rebalance_wait_ms, flat.churn),
        Commits(
            flat.waits_ms,
            flat.committed_at_ms,
            flat.shortest_gap_ms,
            flat.unowned_commits,
            flat.interrupted_commits,
            flat.committed_at_ms,
        ),
        Pace(flat.checkpoints, flat.backlog_since_ms, flat.troughs),
        flat.delays,
        flat.rewinds,
        flat.losses,
    )


def _track(fields: Any) -> Track:
    stored = Track(*fields)
    wait, commits, pace = Wait(*stored.wait), Commits(*stored.commits), Pace(*stored.pace)
    return stored._replace(
        reading=Reading(*stored.reading),
        wait=wait._replace(churn=wait.churn and Churn(*wait.churn)),
        commits=commits._replace(waits_ms=tuple(commits.waits_ms)),
        pace=pace._replace(checkpoints=_checkpoints(pace.checkpoints), troughs=_checkpoints(pace.troughs)),
        delays=tuple(map(Delay._make, stored.delays)),
        rewinds=stored.rewinds and Jumps(*stored.rewinds),
        losses=stored.losses and Jumps(*stored.losses),
        subscription=Subscription(*stored.subscription),
    )


def _checkpoints(rows: Any) -> tuple[Checkpoint, ...]:
    return tuple(map(Checkpoint._make, rows))
