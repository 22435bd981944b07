"""Resolves a consumer group's regex subscriptions to topics. Source: ``TopicRegexResolver``, ``maybeUpdateRegularExpressions``.

Heartbeats trigger the matching, so a group without members costs nothing. Matching is a generator that yields to the event loop,
and finds only topics that the heartbeat's sender may describe. A pattern's topics are written in one batch with the new group
epoch. A shard holds the groups of one partition of `__consumer_offsets`; an image is a snapshot of the cluster metadata.
"""

from collections.abc import Callable, Iterator

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.clock.slices import Steps, WorkPool
from tinykraft.group.consumer.group import ConsumerGroup, ResolvedRegex
from tinykraft.group.group import Surroundings
from tinykraft.group.shard import Shard, log
from tinykraft.metadata.image import MetadataImage
from tinykraft.patterns.matcher import Pattern
from tinykraft.patterns.syntax import PatternError, translate

MIN_INTERVAL_MS = 1000  # The least time between two matchings of a group. Kafka waits ten times as long.
AT_A_TIME = 4  # How many groups of a shard are matched at a time: each holds a compiled pattern.
SHOWN_OF_REGEX = 500  # How many characters of a pattern a message quotes, so that the reason is not cut off.
Visible = Callable[[str], bool]  # Takes a topic name, and returns whether the ACLs let the client describe that topic.


def check_regex(regex: str, *, is_strict: bool = False) -> None:
    try:
        translate(regex, is_strict=is_strict)
    except PatternError as error:
        why = f"SubscribedTopicRegex `{regex[:SHOWN_OF_REGEX]}` is not a valid regular expression: {error}."
        raise KafkaError(ErrorCode.INVALID_REGULAR_EXPRESSION, why) from None


class Regexes:
    """Resolves the patterns of one shard's groups. `metadata_hash` computes a group's hash from its topics."""

    def __init__(self, shard: Shard, node: Surroundings, metadata_hash: Callable[[frozenset[str]], int]) -> None:
        self._shard = shard
        self._node = node
        self._metadata_hash = metadata_hash
        self._max_interval_ms: int = node.config.value("group.consumer.regex.refresh.interval.ms")
        self._pool = WorkPool(node.slices, AT_A_TIME)
        self._image = MetadataImage()
        # The offset of the first image that was seen with the present topics and ACLs.
        self._changed_at = self._image.offset

    def refresh(self, group: ConsumerGroup, is_visible: Visible) -> None:
        """Match the group's patterns if one is new, topics or ACLs have changed, or the refresh interval has passed."""
        if group.is_matching or not (regexes := group.regexes):
            return
        image, now_ms = self._follow_metadata(), self._node.clock.monotonic_ms()
        if group.matched_at is not None:
            offset, then_ms = group.matched_at
            is_stale = offset < self._changed_at or any(regex not in group.resolved_regexes for regex in regexes)
            if now_ms - then_ms < (MIN_INTERVAL_MS if is_stale else self._max_interval_ms):
                return
        group.is_matching, group.matched_at = True, (image.offset, now_ms)
        self._pool.add(self._match_all(group, regexes, image, is_visible))

    def _follow_metadata(self) -> MetadataImage:
        before, image = self._image, self._node.image()
        if image is not before and (image.names_by_id, image.acls) != (before.names_by_id, before.acls):
            self._changed_at = image.offset
        self._image = image
        return image

    def _match_all(self, group: ConsumerGroup, regexes: list[str], image: MetadataImage, is_visible: Visible) -> Iterator[None]:
        for number, regex in enumerate(regexes):
            if number:  # Yield between two patterns, but not before the first.
                yield
            topics = (yield from _matching(regex, image, is_visible)) if self._is_still_subscribed(group, regex) else frozenset()
            if self._is_still_subscribed(group, regex):
                self._write(group, regex, ResolvedRegex(topics, image.offset, self._node.clock.wall_ms()))
        group.is_matching = False

    def _is_still_subscribed(self, group: ConsumerGroup, regex: str) -> bool:
        return self._shard.journal.is_open and self._shard.groups.get(group.group_id) is group and regex in group.regexes

    def _write(self, group: ConsumerGroup, regex: str, resolved: ResolvedRegex) -> None:
        known = group.resolved_regexes.get(regex)
        if known is not None and known.topics == resolved.topics:
            return
        # The other subscriptions' topics stay. This pattern is blanked out, so that its old matches do not count.
        others = [other._replace(regex="") if other.regex == regex else other for other in group.subscriptions]
        topics = group.existing_topics(others, self._node.image()) | resolved.topics
        epoch = group.epoch_record(group.epoch + 1, self._metadata_hash(topics))
        code = self._shard.journal.write([group.regex_record(regex, resolved), epoch])
        if code is ErrorCode.NONE:
            self._node.rebalances[group.type] += 1
        else:
            log.warning(
                "failed to write the %d topics of %r for group %r: %s", len(resolved.topics), regex, group.group_id, code.name
            )
            group.matched_at = (-1, self._node.clock.monotonic_ms())  # Offset -1 is stale, so a heartbeat soon retries.


def _matching(regex: str, image: MetadataImage, is_visible: Visible) -> Steps[frozenset[str]]:
    try:
        pattern = Pattern(regex)
    except PatternError as error:
        # Apache Kafka accepted this pattern, before the cluster was migrated to this broker.
        log.warning("the subscription to %r matches no topic: %s", regex[:SHOWN_OF_REGEX], error)
        return frozenset()
    found = []
    for name in image.topics:
        if (yield from pattern.matches(name)) and is_visible(name):
            found.append(name)
    return frozenset(found)
