"""Does the job of popular's worker with a bare confluent-kafka loop or with Quix Streams, and prints the CPU seconds it took.

    python pipeline_peers.py {bare,quix} EVENTS

It needs the environment of the popular service. Both peers validate each event, call popular's own handlers, and store the
documents, rankings and offsets of a batch in one Valkey transaction. Unlike the worker, they have no dead letters, no fencing of
other consumers, no metrics and no event trace.
"""

import json
import sys
import tempfile
import time
import uuid
from collections.abc import Iterable
from contextlib import suppress

import django
import redis
from confluent_kafka import Consumer
from django.conf import settings
from servicekit.envelope import UnknownType, decode
from servicekit.projections import configured_projection, replace_document

BATCH_RECORDS = 200  # As in the worker.
Record = tuple[str, int, int, bytes]  # The topic, partition, offset and value.


class Job:
    """Applies batches of records to a copy of the projection, under keys of its own."""

    def __init__(self, events: int) -> None:
        self.name = f"bench-{uuid.uuid4().hex}"
        self.projection = configured_projection()
        self.events_left = events
        self.cpu_at_last_batch = 0.0
        self._valkey = redis.Redis.from_url(settings.VALKEY_URL)

    def apply(self, records: Iterable[Record]) -> None:
        events, positions = [], {}
        for topic, partition, offset, value in records:
            self.events_left -= 1
            positions[f"{topic}-{partition}"] = offset + 1
            with suppress(UnknownType):
                events.append(decode(value, self.projection.handlers))
        subjects = list({event.subject for event in events})
        stored = self._valkey.mget([f"{self.name}:{subject}" for subject in subjects])
        before = {subject: json.loads(text or "{}") for subject, text in zip(subjects, stored, strict=True)}
        after = dict(before)
        for event in events:
            after[event.subject] = self.projection.handlers[event.type](after[event.subject], event)

        transaction = self._valkey.pipeline()
        for subject, document in after.items():
            transaction.set(f"{self.name}:{subject}", json.dumps(document))
            for index, score in replace_document(self.projection.change, before[subject], document).places.items():
                if score is None:
                    transaction.zrem(f"{self.name}:{index}", subject)
                else:
                    transaction.zadd(f"{self.name}:{index}", {subject: score})
        transaction.hset(f"{self.name}:positions", mapping=positions)
        transaction.execute()
        self.cpu_at_last_batch = time.process_time()

    def delete_keys(self) -> None:
        self._valkey.delete(*self._valkey.keys(f"{self.name}:*"))


def bare_loop(job: Job) -> float:
    consumer = Consumer(
        {"bootstrap.servers": settings.KAFKA_BOOTSTRAP_SERVERS, "group.id": job.name, "auto.offset.reset": "earliest"}
    )
    began = time.process_time()
    consumer.subscribe(job.projection.topics)
    while job.events_left > 0:
        if messages := consumer.consume(BATCH_RECORDS, timeout=0.2):
            job.apply((message.topic(), message.partition(), message.offset(), message.value()) for message in messages)
    consumer.close()
    return job.cpu_at_last_batch - began


def quix_streams(job: Job) -> float:
    from quixstreams import Application  # noqa: PLC0415 - the bare loop runs without it
    from quixstreams.sinks import BatchingSink, SinkBatch  # noqa: PLC0415

    class ValkeySink(BatchingSink):
        def write(self, batch: SinkBatch) -> None:
            job.apply((batch.topic, batch.partition, item.offset, item.value) for item in batch)
            if job.events_left <= 0:
                application.stop()

    with tempfile.TemporaryDirectory() as state_directory:
        application = Application(
            settings.KAFKA_BOOTSTRAP_SERVERS,
            consumer_group=job.name,
            auto_offset_reset="earliest",
            commit_every=BATCH_RECORDS,
            commit_interval=0.5,
            state_dir=state_directory,
            loglevel="WARNING",
        )
        for topic in job.projection.topics:
            application.dataframe(application.topic(topic, value_deserializer="bytes")).sink(ValkeySink())
        began = time.process_time()
        application.run()
    return job.cpu_at_last_batch - began


if __name__ == "__main__":
    django.setup()
    peer = {"bare": bare_loop, "quix": quix_streams}[sys.argv[1]]
    job = Job(int(sys.argv[2]))
    seconds = peer(job)
    job.delete_keys()
    sys.stdout.write(f"{seconds}\n")
