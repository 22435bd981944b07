"""Converts a group's evidence to JSON and back, for a monitor that stores it across its own restarts.

Each named tuple is an array of its fields. New fields are appended and have defaults, so older arrays still load.
"""

from typing import Any

from tinykraft_cluster.delays import Delay
from tinykraft_cluster.events import Churn, Jumps, Membership
from tinykraft_cluster.evidence import Checkpoint, Evidence, Reading, Track


def evidence_from_json(fields: Any) -> Evidence:
    """Return the evidence from which `json.dumps` made this array, in this release or an earlier one."""
    stored = Evidence(*fields)
    tracks = {name: _track(track) for name, track in stored.tracks.items()}
    return stored._replace(tracks=tracks, membership=Membership(*stored.membership))


def _track(fields: Any) -> Track:
    stored = Track(*fields)
    return stored._replace(
        reading=Reading(*stored.reading),
        checkpoints=tuple(map(Checkpoint._make, stored.checkpoints)),
        waits_ms=tuple(stored.waits_ms),
        troughs=tuple(map(Checkpoint._make, stored.troughs)),
        churn=stored.churn and Churn(*stored.churn),
        rewinds=stored.rewinds and Jumps(*stored.rewinds),
        losses=stored.losses and Jumps(*stored.losses),
        delays=tuple(map(Delay._make, stored.delays)),
    )
