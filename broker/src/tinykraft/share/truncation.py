"""Reads the stored state for a new leader, and first takes out of it what the log has lost to a power cut or an unclean election.

Other records get those offsets, and would count as finished. A state names the epoch of its last leader, so it cannot
know anything beyond the end of that epoch in the log. A read in a new epoch overwrites this evidence, and so comes last.
Apache Kafka does not do this, but its share coordinator understands every request.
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
    """Reads a share partition's stored state for a new leader, without the offsets that the log has lost.

    `done` is called as by `Persister.read`, or never once `is_wanted` says no.
    """

    def __init__(
        self, key: SharePartitionKey, partition: Partition, persister: Persister, is_wanted: Callable[[], bool], done: OnState
    ) -> None:
        self._key, self._partition, self._persister, self._is_wanted, self._done = key, partition, persister, is_wanted, done
        self._place = (key.topic_id, key.partition)
        self._epoch = partition.leader_epoch
        # The state as the last leader has left it, without batches.
        self._last = NO_STATE

    def start(self) -> None:
        if self._epoch == 0:
            self._read(ErrorCode.NONE)
        else:
            self._persister.summarize(self._key.group_id, [self._place], self._summarized)

    def _summarized(self, outcomes: Outcomes) -> None:
        code, self._last = outcomes[self._place]
        if code or self._last.start_offset == UNSET or not 0 <= self._last.leader_epoch < self._epoch:
            self._read(code)
        elif self._goes_on(code):
            self._persister.read(self._key, self._last.leader_epoch, partial(self._check, is_fenced=False))

    def _check(self, code: ErrorCode, stored: ShareState, *, is_fenced: bool) -> None:
        """Before the last leader is fenced, and again afterwards: it may have written until then."""
        if code is ErrorCode.FENCED_LEADER_EPOCH:
            # That was not the last leader after all, so its epoch proves nothing.
            self._read(ErrorCode.NONE)
        elif not self._goes_on(code):
            return
        elif (cut := self._find_cut(stored)) is not None:
            self._mend(stored, cut)
        elif is_fenced:
            self._done(code, stored)
        else:
            self._persister.read(self._key, self._epoch, partial(self._check, is_fenced=True))

    def _find_cut(self, stored: ShareState) -> int | None:
        """The first offset whose record is not the one that the state means, if there is any."""
        leader, last = self._partition.leader, self._last
        if leader is None or stored.state_epoch != last.state_epoch:
            return None
        _, cut = self._partition.log.end_offset_for_epoch(last.leader_epoch)
        # Apache Kafka also stores 0 when it moves a group, in any epoch: then only what reaches into this one proves a cut.
        bound = cut if last.leader_epoch else leader.epoch_start_offset
        end = stored.batches[-1].last_offset + 1 if stored.batches else stored.start_offset
        return cut if cut >= 0 and end > bound else None

    def _mend(self, stored: ShareState, cut: int) -> None:
        """Writes only add to a state, so it is made anew, in its own epoch: higher ones are the group's to give."""
        log.warning(
            "%s has lost records from offset %d on; share group %r forgets them", self._partition, cut, self._key.group_id
        )
        kept = [one._replace(last_offset=min(one.last_offset, cut - 1)) for one in stored.batches if one.first_offset < cut]
        mended = ShareState(stored.state_epoch, self._epoch, min(stored.start_offset, cut), count_finished(kept), kept)

        def initialized(codes: dict[TopicPartition, ErrorCode]) -> None:
            if self._goes_on(codes[self._place]):
                self._persister.write(self._key, mended, self._read)

        self._persister.initialize(self._key.group_id, mended.state_epoch, {self._place: mended.start_offset}, initialized)

    def _read(self, code: ErrorCode) -> None:
        if self._goes_on(code):
            self._persister.read(self._key, self._epoch, self._done)

    def _goes_on(self, code: ErrorCode) -> bool:
        """An error of the step before ends the read."""
        if not self._is_wanted():
            return False
        if code:
            self._done(code, NO_STATE)
        return not code
