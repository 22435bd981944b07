"""Holds the current metadata image (an immutable view of the cluster), and passes each new one to its subscribers in order."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.records import decode_record, is_no_op

Subscriber = Callable[[MetadataImage, MetadataImage], None]


class MetadataPublisher:
    """Keeps in `image` the metadata that this node knows to be committed. The Raft driver calls the `handle_*` methods.

    Subscribers are not called before `begin`: a starting node first replays its whole log, and acts only on the result.
    """

    def __init__(self) -> None:
        self.image = MetadataImage()
        self._published = self.image
        self._begun = False
        self._subscribers: list[Subscriber] = []

    def subscribe(self, subscriber: Subscriber) -> None:
        """`subscriber(before, after)` is called for every new image."""
        self._subscribers.append(subscriber)

    def handle_commit(self, values: Sequence[bytes], last_offset: int) -> None:
        """Apply a batch of committed records; one without changes is not published."""
        if is_no_op(values):
            self.image = replace(self.image, offset=last_offset)
            return
        self.image = self.image.apply([decode_record(value) for value in values], last_offset)
        if self._begun:
            self._publish()

    def handle_snapshot(self, batches: Iterable[Sequence[bytes]], last_offset: int, last_epoch: int) -> None:
        records = ([decode_record(value) for value in values] for values in batches)
        self.image = MetadataImage.from_snapshot(records, last_offset)
        if self._begun:
            self._publish()

    def handle_leader_change(self, leader_id: int, epoch: int) -> None:
        """Ignore changes of the quorum's leader, which do not affect the image."""

    def begin(self) -> None:
        """Publish the image, which has caught up with the log, and every change from now on."""
        self._begun = True
        self._publish()

    def _publish(self) -> None:
        before, self._published = self._published, self.image
        for subscriber in self._subscribers:
            subscriber(before, self.image)
