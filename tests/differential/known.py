"""The one list of known differences from Apache Kafka. It is the source of "Differences that can hide a bug" in the manual.

Being more lenient than Kafka is no reason for an entry, unless a released program or a promise depends on it.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from differential.comparison import Difference

MANUAL = Path(__file__).parents[2] / "docs" / "testing.md"
TABLE_HEADER = "| here | Apache Kafka | what to do |\n|---|---|---|\n"
UNMENDED = Path(__file__).with_name("unmended")


@dataclass(frozen=True)
class Known:
    """A difference that stays. Its first three fields are a row of the manual. One that can hide no bug has no advice."""

    here: str
    kafka: str
    advice: str = ""
    # Patterns for the kinds of difference that it explains, and a further condition. Differences of timing or of settings have
    # none, because the sequences wait for exact states and run with equal settings.
    kinds: tuple[str, ...] = ()
    when: Callable[[Difference], bool] = lambda difference: True
    # Why it is not mended. An entry with `kinds` needs it.
    reason: str = ""


KNOWN = (
    Known(
        "A new topic is known at once.",
        "Metadata may lag.",
        '`fail("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic=topic, times=3)`',
    ),
    Known(
        "A killed leader is replaced within a second.",
        "It takes about 10 s.",
        '`pause` the leader, which is then replaced after about 9 s. Test timeouts with `delay("Produce", 10)`.',
    ),
    Known(
        "Coordinators load within milliseconds.",
        "They take longer.",
        '`fail("FindCoordinator", "COORDINATOR_NOT_AVAILABLE", times=3)`, `fail("OffsetFetch", '
        '"COORDINATOR_LOAD_IN_PROGRESS", times=3)`',
    ),
    Known(
        "A waiting write fails once the ISR is too small.",
        "It times out.",
        '`fail("Produce", "REQUEST_TIMED_OUT")`',
    ),
    Known(
        "A transaction waits for the previous one's markers.",
        "The client retries.",
        '`fail("AddPartitionsToTxn", "CONCURRENT_TRANSACTIONS")`',
    ),
    Known(
        "A new classic group starts at once, and [other groups](groups.md#differences-from-apache-kafka) assign partitions "
        "sooner.",
        "It waits 3 s, and the others take a heartbeat of 5 s.",
        "Set `group.initial.rebalance.delay.ms=3000`, and wait for the assignment, not for a fixed time.",
    ),
    Known(
        "[Share consumers](groups.md#where-share-groups-differ-from-apache-kafka) never get transaction markers.",
        "librdkafka can stall on one.",
        "Test on Kafka too.",
    ),
    Known(
        "Three brokers default to three replicas and `min.insync.replicas=2`.",
        "Both default to 1.",
        "Use your production settings, also for `num.partitions` and `auto.create.topics.enable`.",
    ),
    Known(
        "Only byte quotas apply.",
        "Request rates are throttled too.",
        "`delay` the requests.",
    ),
    Known(
        "An unclean election picks the most complete log.",
        "It may pick a shorter one.",
        "Do not conclude that unclean elections are safe.",
    ),
    Known(
        "The fixtures and the image accept [more SCRAM logins](security.md#logins-that-kafka-4-refuses).",
        "They fail.",
        "Set `sasl.scram.strict.enable=true`.",
    ),
    Known(
        "A JWKS URL alone enables signature checks, and JAAS entries need no listener prefix.",
        "It needs [a handler class](security.md#oauthbearer) and the prefix.",
        "Try your broker configuration on Kafka.",
    ),
    Known(
        "Most [run-time changes](../broker/README.md#changing-settings-at-run-time) of listeners, SASL and TLS are only "
        "stored, and Java classes are not loaded.",
        "It validates and applies them.",
        "Give such settings at start-up, and try your scripts on Kafka.",
    ),
    Known(
        "A member that waits for partitions is told to ask again within 250 ms.",
        "It gets the usual heartbeat interval.",
        kinds=("*GroupHeartbeat heartbeat_interval_ms: differs",),
        when=lambda difference: difference.ours == 250,
        reason="Rebalances end sooner (ADR 0065). The row on groups that assign partitions sooner warns of it.",
    ),
    Known(
        "A share partition's start offset is stored before the first delivery, and is current.",
        "It is stored from the first acknowledgement on, one write behind.",
        kinds=("DescribeShareGroupOffsets *.start_offset: differs", "DescribeShareGroupOffsets *.lag: differs"),
        when=lambda difference: difference.kafka == -1 or (difference.ours > difference.kafka) == ("start" in difference.kind),
        reason="See ADR 0066.",
    ),
    Known(
        "The feature `streams.version` is not supported.",
        "It is.",
        kinds=("ApiVersions supported_features: fewer here",),
        when=lambda difference: difference.kafka[0]["name"] == "streams.version",
        reason="Streams groups are not served, and feature levels name only what is built (ADR 0009).",
    ),
    Known(
        "An invalid request gets an error that names its fault.",
        "Some fail with an exception, as `UNKNOWN_SERVER_ERROR`.",
        kinds=("*error_code: UNKNOWN_SERVER_ERROR on Kafka, *",),
        when=lambda difference: not difference.kind.endswith(" NONE here"),
        reason="Both refuse the request, and bad input gets a clear error here.",
    ),
)


def has_reason(difference: Difference) -> bool:
    return any(fnmatchcase(difference.kind, kind) and known.when(difference) for known in KNOWN for kind in known.kinds)


def with_table(manual: str) -> str:
    """Return the manual's page with the table that follows from the list."""
    rows = "".join(f"| {known.here} | {known.kafka} | {known.advice} |\n" for known in KNOWN if known.advice)
    page, tables = re.subn(re.escape(TABLE_HEADER) + r"(\|.*\n)*", lambda _: TABLE_HEADER + rows, manual)
    assert tables == 1, f"{MANUAL} must have one table that begins with {TABLE_HEADER!r}"
    return page


# Not mended yet: faults without a reason, which the recordings show. Only the recorded test lets them pass.


def unmended(family: str) -> set[str]:
    path = UNMENDED / f"{family}.txt"
    return set(path.read_text().splitlines()) if path.exists() else set()


def write_unmended(family: str, kinds: set[str]) -> None:
    path = UNMENDED / f"{family}.txt"
    path.unlink(missing_ok=True)
    if kinds:
        UNMENDED.mkdir(exist_ok=True)
        path.write_text("".join(f"{kind}\n" for kind in sorted(kinds)))
