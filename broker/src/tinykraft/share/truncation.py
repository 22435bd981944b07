"""Reads a share partition's state for a new leader, after removing the offsets lost to a power cut or an unclean election.

The state says which records of a partition a share group has finished. If the log has lost its end, new records will reuse those
offsets, and would count as finished. The state names the epoch of its last leader, so any offset in it beyond that epoch's end in
the log is lost. A read in the new epoch fences the last leader and overwrites its epoch, so the first check comes before that.
The steps are: read the summary, read in the last epoch, read in the new epoch, and repair after either read if necessary. Apache
Kafka has no such repair, but its share coordinator supports every request used here.
"""

import logging
from collections.abc import Callable
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode

from tinykraft.replication.partition import Partition
from tinykraft.share.ports import NO_STATE, UNSET, OnState, Outcomes, Persister, SharePartitionKey, ShareState, TopicPartition
from tinykraft.share.state_batches import count_finished

log = logging.getLogger("tinykraft.share")


class FirstRead:
    """A new leader's first read. `done` gets the error code and the state, unless `is_wanted` has returned False."""

    def __init__(
        self, key: SharePartitionKey, partition: Partition, persister: Persister, is_wanted: Callable[[], bool], done: OnState
    ) -> None:
        self._key, self._partition, self._persister, self._is_wanted, self._done = key, partition, persister, is_wanted, done
        self._place = (key.topic_id, key.partition)  # the key by which the persister reports results
        self._epoch = partition.leader_epoch
        self._last = NO_STATE  # the summary of the state as the last leader left it, without batches

    def start(self) -> None:
        if self._epoch == 0:  # there was no earlier leader
            self._read(ErrorCode.NONE)
        else:
            self._persister.summarize(self._key.group_id, [self._place], self._summarized)

    def _summarized(self, outcomes: Outcomes) -> None:
        code, self._last = outcomes[self._place]
        if code or self._last.start_offset == UNSET or not 0 <= self._last.leader_epoch < self._epoch:
            self._read(code)
        elif self._should_continue(code):
            self._persister.read(self._key, self._last.leader_epoch, partial(self._check, is_fenced=False))

    def _check(self, code: ErrorCode, stored: ShareState, *, is_fenced: bool) -> None:
        """Look for lost offsets, before the last leader is fenced and again afterwards, since it may write until then."""
        if code is ErrorCode.FENCED_LEADER_EPOCH:
            # That was not the last leader after all, so its epoch proves nothing.
            self._read(ErrorCode.NONE)
        elif not self._should_continue(code):
            return
        elif (cut := self._first_lost_offset(stored)) is not None:
            self._repair(stored, cut)
        elif is_fenced:
            self._done(code, stored)
        else:
            self._persister.read(self._key, self._epoch, partial(self._check, is_fenced=True))

    def _first_lost_offset(self, stored: ShareState) -> int | None:
        """Return the first offset of the state whose record the log has lost, or None."""
        leader, last = self._partition.leader, self._last
        if leader is None or stored.state_epoch != last.state_epoch:
            return None
        _, cut = self._partition.log.end_offset_for_epoch(last.leader_epoch)
        # Epoch 0 is unreliable, as Apache Kafka stores it at any offset reset. Then only offsets in the new epoch prove a loss.
        bound = cut if last.leader_epoch else leader.epoch_start_offset
        end = stored.batches[-1].last_offset + 1 if stored.batches else stored.start_offset
        return cut if cut >= 0 and end > bound else None

    def _repair(self, stored: ShareState, cut: int) -> None:
        """Drop the offsets from `cut` on. Since writes only add, initialize the state anew, and then write what is kept."""
        log.warning(
            "%s has lost records from offset %d on; share group %r forgets them", self._partition, cut, self._key.group_id
        )
        kept = [
            batch._replace(last_offset=min(batch.last_offset, cut - 1)) for batch in stored.batches if batch.first_offset < cut
        ]
        # The state epoch stays, because only the group coordinator may raise it.
        mended = ShareState(stored.state_epoch, self._epoch, min(stored.start_offset, cut), count_finished(kept), kept)

        def initialized(codes: dict[TopicPartition, ErrorCode]) -> None:
            if self._should_continue(codes[self._place]):
                self._persister.write(self._key, mended, self._read)

        self._persister.initialize(self._key.group_id, mended.state_epoch, {self._place: mended.start_offset}, initialized)

    def _read(self, code: ErrorCode) -> None:
        if self._should_continue(code):
            self._persister.read(self._key, self._epoch, self._done)

    def _should_continue(self, code: ErrorCode) -> bool:
        """Return whether to continue. An error of the previous step is reported, and ends the read."""
        if not self._is_wanted():
            return False
        if code:
            self._done(code, NO_STATE)
        return not code
