"""Counts the records of each key of `in` with Quix Streams, and writes every new count to `out-a` and `out-b`.

Arguments: bootstrap servers, the worker's number, a directory for its state.
"""

import faulthandler
import sys

from quixstreams import Application, State
from quixstreams.kafka.producer import Producer

# librdkafka can block for ever when it sends offsets (docs/transactions.md, Limits).
WATCHDOG_SECONDS = 15


def with_watchdog(call):
    def watched(*arguments, **options):
        faulthandler.dump_traceback_later(WATCHDOG_SECONDS, exit=True)
        try:
            return call(*arguments, **options)
        finally:
            faulthandler.cancel_dump_traceback_later()

    return watched


def count(_: bytes, state: State) -> bytes:
    counted = state.get("count", 0) + 1
    state.set("count", counted)
    return b"%d" % counted


def main(bootstrap_servers: str, number: str, directory: str) -> None:
    Producer.send_offsets_to_transaction = with_watchdog(Producer.send_offsets_to_transaction)
    application = Application(
        broker_address=bootstrap_servers,
        consumer_group="workers",
        processing_guarantee="exactly-once",
        auto_offset_reset="earliest",
        commit_interval=0.2,
        state_dir=directory,
        consumer_extra_config={"group.instance.id": number, "session.timeout.ms": 6000, "heartbeat.interval.ms": 500},
        # Else librdkafka forgets all brokers when all are down, and blocks for ever (docs/transactions.md, Limits).
        producer_extra_config={"transaction.timeout.ms": 10_000, "metadata.recovery.strategy": "none"},
        loglevel="WARNING",
    )
    counts = application.dataframe(application.topic("in", value_deserializer="bytes")).apply(count, stateful=True)
    for name in ("out-a", "out-b"):
        counts.to_topic(application.topic(name, value_serializer="bytes"))
    application.run()


if __name__ == "__main__":
    main(*sys.argv[1:4])
