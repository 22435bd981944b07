"""Reads article-topic in a consumer group of its own, and prints each event. Ctrl-C ends it."""

import json
import os
import signal

from confluent_kafka import Consumer
from tinykraft_wire.client.closing import close_consumer

settings = {
    "bootstrap.servers": os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"),
    "group.id": "my-group",  # Consumers with the same group id share the partitions.
    "auto.offset.reset": "earliest",  # Where to begin if the group has no offset, or the log no longer has it.
    "auto.commit.interval.ms": 1000,  # How often the group's offsets are saved.
}
consumer = Consumer(settings)
consumer.subscribe(["article-topic"], on_assign=lambda _, mine: print("assigned:", [p.partition for p in mine], flush=True))
signal.signal(signal.SIGTERM, signal.default_int_handler)  # `kill` and `docker stop` act like Ctrl-C.
try:
    while True:
        record = consumer.poll(timeout=1)
        if record is None:
            continue
        if record.error():
            print("error:", record.error(), flush=True)
            continue
        event = json.loads(record.value() or "{}")
        title = event.get("data", {}).get("title", "")  # Only some types of events have a title.
        print(f"partition {record.partition()} offset {record.offset()}: {event.get('type')} {title}", flush=True)
except KeyboardInterrupt:
    print("leaving the group")
finally:
    # Commits the offsets, and hands the partitions to the other members. `consumer.close()` alone can hang in a rebalance.
    close_consumer(consumer)
