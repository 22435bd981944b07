"""Runs a purge, which erases deleted content: it republishes the current state, and cuts the older records from the log.

To republish, each service writes a marker event to each partition and then that partition's state. To roll is to start a new
segment, and to cut is to delete the records before an offset. A partition is cut only at the marker of a complete republish that
the groups have read. Every step is idempotent, so the next purge completes a killed one, and erases later deletions too.
"""

import json
import tempfile
import time
from collections.abc import Collection
from datetime import UTC, datetime
from functools import partial
from itertools import islice

from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.purge_record import Record
from board_cli.errors import CliError
from board_cli.running.clients.records import records
from board_cli.services import SERVICES, TOPICS, Service, dead_letter_topics
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import cluster, files, reading
from board_cli.upkeep.purging.cluster import Offsets
from board_cli.upkeep.purging.topics import Topics
from board_cli.upkeep.purging.waiting import Left, wait_for
from board_cli.upkeep.republishing import follow, publishers, republish_service

STALL_SECONDS = 60.0
# With more dead letters than this, the consumers apply the whole republish, so that no list of them has to be kept in memory.
DEAD_LETTERS_MAX = 100_000


class Purge:
    """One purge. If a step fails, `run` raises CliError, or the KafkaException or OSError of the store concerned.

    With `is_selective` it skips the partitions in which nothing was deleted or edited (ADR 0049). That is safe only after a purge
    that has left nothing to erase, because a cut also removes the events that tell of deletions.
    """

    def __init__(self, layout: Layout, terminal: Terminal, *, is_selective: bool = False) -> None:
        self._layout, self._terminal, self._is_selective = layout, terminal, is_selective
        self._servers = layout.bootstrap_servers
        self._topics = Topics(self._servers, Record(layout.data).directory / "settings.json")
        # Whether content was deleted during this purge and the cut removed that event. The caller then schedules another purge.
        self.has_left_some = False
        self.remains: list[str] = []  # Descriptions of the places that this purge cannot erase.

    def run(self) -> None:
        """Erase the Kafka log first, then the databases, Valkey and the log files. A dead letter is a consumer's failed event."""
        cluster.ranges(self._servers, [*TOPICS, *dead_letter_topics()])  # Fails early unless all replicas are in sync.
        self._topics.restore_settings()  # A killed purge may have left topic settings changed.
        consumed_ends = self._complete_deletions()
        skipped = self._clean_partitions() if self._is_selective else set()
        rolled_at = _now()
        roll_ends = self._topics.roll(TOPICS, skipped)
        cuts = self._republish(consumed_ends, skipped)
        # A new partition may have the marker of only one of its publishers, and a cut there would lose the other's events.
        if cuts.keys() - consumed_ends.keys():
            raise CliError("partitions were added during the purge, so nothing was cut; run it again")
        self._wait_for_groups(TOPICS)
        late_ranges = {key: range(consumed_ends[key], cut) for key, cut in cuts.items()}
        self.has_left_some = bool(reading.stale_partitions(self._servers, late_ranges))
        letter_ends, letter_cuts = self._roll_letters(dict.fromkeys(skipped, 0) | cuts)
        self._cut({**cuts, **letter_cuts}, {**roll_ends, **letter_ends})
        failures = self._erase_in_services(rolled_at) + self._erase_in_valkey()
        files.empty_logs(self._layout)
        files.remove_drill_report(self._layout)
        files.remove_unpacked_import(self._layout)
        self.remains.extend(deployment().purge_leftovers)
        if failures:
            raise CliError("; ".join(failures))

    def _erase_in_services(self, began: str) -> list[str]:
        """Run each service's erasure, and return the failures. A blocked database must not stop the other erasures."""
        # Failures are grouped by cause, since one PostgreSQL replication slot can block all databases of a server.
        services_by_cause: dict[str, list[str]] = {}
        for service in SERVICES.values():
            try:
                self._in_service(service, "after", began)
            except CliError as error:
                services_by_cause.setdefault(str(error).removeprefix(f"{service.name}: "), []).append(service.name)
        return [f"{', '.join(names)}: {cause}" for cause, names in services_by_cause.items()]

    def _erase_in_valkey(self) -> list[str]:
        """Have Valkey rewrite its files, and return the failure, if any."""
        # redis-py takes 10 MB, so it is imported only now, when the services' steps are over.
        from redis import RedisError  # noqa: PLC0415 - see above

        from board_cli.upkeep.purging import valkey  # noqa: PLC0415 - see above

        env = self._layout.service_env(publishers()[0])  # Only for Valkey's address and password.
        try:
            valkey.rewrite(env["VALKEY_URL"], self._layout.data / "valkey", self._terminal, env.get("VALKEY_PASSWORD_FILE", ""))
        except CliError as error:
            return [str(error)]
        except RedisError as error:
            return [f"Valkey has refused or not answered: {error}"]
        return []

    def _complete_deletions(self) -> Offsets:
        """Cascade deletions from accounts to posts to comments, and return the end offsets up to which that is done."""
        ends: dict[tuple[str, int], int] = {}
        # The order is web (accounts), article, comment: each service must consume the deletions of the one before it.
        for service in reversed(publishers()):
            # --check-log stops a service whose database is lost, which would tell the next one that everything is deleted.
            self._in_service(service, "before", _now(), "--check-log")
            ends |= self._wait_for_groups(service.topics)
        return ends

    def _wait_for_groups(self, topics: Collection[str]) -> Offsets:
        """Wait until the groups have read up to the current end offsets, and return those."""
        ends = cluster.ends(self._servers, topics)
        wait_for(self._terminal, "waiting for the groups", partial(cluster.unread, self._servers, ends), STALL_SECONDS)
        return ends

    def _clean_partitions(self) -> set[tuple[str, int]]:
        """Return the partitions without deleted content. A dead letter rules out all: only a whole republish repairs its gap."""
        if any(cluster.ranges(self._servers, dead_letter_topics()).values()):
            return set()
        ranges = cluster.ranges(self._servers, TOPICS)
        known = {partition: offsets for partition, offsets in ranges.items() if partition[0] in reading.KNOWN_TOPICS}
        return known.keys() - reading.stale_partitions(self._servers, known)

    def _republish(self, consumed_ends: Offsets, skipped: Collection[tuple[str, int]]) -> dict[tuple[str, int], int]:
        """Republish the current state, and return where to cut each partition: at the earliest marker of its publishers.

        The file for --consumed lets the consumers skip state that they have: events before `consumed_ends`, except dead letters.
        """
        wanted = [partition for partition in consumed_ends if partition not in skipped]
        if not wanted:
            return {}
        letters = records(self._servers, cluster.ranges(self._servers, dead_letter_topics()))
        origins = list(islice(filter(None, map(reading.origin, letters)), DEAD_LETTERS_MAX + 1))
        cuts: dict[tuple[str, int], int] = {}
        with tempfile.NamedTemporaryFile("w", prefix="board-consumed-", suffix=".json") as file:
            json.dump({"ends": [(*key, end) for key, end in consumed_ends.items()], "dead_letters": origins}, file)
            file.flush()
            options = ["--consumed", file.name] if len(origins) <= DEAD_LETTERS_MAX else []
            if skipped:
                options += [f"--partition={topic}-{number}" for topic, number in wanted]
            for service in publishers():
                for topic, marker_offsets in republish_service(self._layout, service, "--routine", *options)["begins"].items():
                    for number, offset in marker_offsets.items():
                        cuts[topic, int(number)] = min(offset, cuts.get((topic, int(number)), offset))
        return cuts

    def _roll_letters(self, cuts: Offsets) -> tuple[Offsets, Offsets]:
        """Roll the dead letter topics; re-append the letters whose events survive `cuts`. Return the old ends and the cuts."""
        ends = self._topics.roll(dead_letter_topics())
        ranges = {key: offsets for key, offsets in cluster.ranges(self._servers, dead_letter_topics()).items() if key in ends}
        letters = records(self._servers, ranges)
        self._topics.append_again(letter for letter in letters if reading.is_about_kept_record(letter, cuts))
        return ends, {key: offsets.stop for key, offsets in ranges.items()}

    def _cut(self, cuts: Offsets, ends: Offsets) -> None:
        """Delete the records before `cuts`, and wait until no replica has a segment with records before `ends`."""
        if not cuts:
            return
        # After a power cut, a projection reads again what Valkey had not fsynced. All services share one Valkey, so any may ask.
        self._in_service(publishers()[0], "fsync", _now())
        topics, directories = {topic for topic, _ in cuts}, deployment().broker_directories(self._layout)
        seconds = self._topics.deletion_seconds()

        def remaining_work() -> Left:
            cluster.ranges(self._servers, topics)  # Raises if a replica is out of sync, since it would keep its files.
            # An external broker's files cannot be seen, so the remaining work is the time until its retention check has run.
            return files.old_segments(directories, ends) if directories else (deleted_at - time.monotonic(), "")

        with self._topics.cut(cuts):
            deleted_at = time.monotonic() + seconds
            wait_for(self._terminal, "waiting for the brokers to delete", remaining_work, seconds + STALL_SECONDS)

    def _in_service(self, service: Service, step: str, began: str, *options: str) -> None:
        """Run a service's `manage.py purge STEP`: "before" the cut it completes deletions, "after" it scrubs its database."""
        result = follow(self._layout, service, ("purge", step, "--began", began, *options), check=lambda: None)
        self.remains += [f"{service.name}: {line}" for line in result["remains"]]


def is_needed_by_a_service(layout: Layout) -> bool:
    """Return whether a service has something to erase that the log does not show, such as a reported text. Raises CliError."""
    return any(follow(layout, service, ("purge", "needed", "--began", _now()))["is_needed"] for service in publishers())


def _now() -> str:
    return datetime.now(UTC).isoformat()
