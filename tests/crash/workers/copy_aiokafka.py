"""Copies each record of `in` to `out-a` and `out-b` exactly once, with aiokafka.

Arguments: bootstrap servers, the worker's number. aiokafka sends no generation with its offsets, so only the transactional id
fences a worker, and each of the two has fixed partitions. It aborts some transactions on purpose, and ends at any error.
"""

import asyncio
import faulthandler
import itertools
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

ABORT_EVERY = 7
WORK_SECONDS = 0.05
# aiokafka asks a dead coordinator again and again, and never looks for the new one.
WATCHDOG_SECONDS = 10
WORKERS, PARTITIONS = 2, 3


async def main(bootstrap_servers: str, number: str) -> None:
    producer = AIOKafkaProducer(
        bootstrap_servers=bootstrap_servers, transactional_id=f"worker-{number}", transaction_timeout_ms=10_000
    )
    consumer = AIOKafkaConsumer(
        bootstrap_servers=bootstrap_servers, group_id="workers", enable_auto_commit=False, auto_offset_reset="earliest"
    )
    # The producer first: its start ends its predecessor's transaction, and only then are the committed offsets final.
    async with producer, consumer:
        consumer.assign([TopicPartition("in", index) for index in range(int(number), PARTITIONS, WORKERS)])
        transactions = itertools.count(1)
        while True:
            faulthandler.dump_traceback_later(WATCHDOG_SECONDS, exit=True)
            batches = await consumer.getmany(timeout_ms=1000, max_records=100)
            if not batches:
                continue
            await producer.begin_transaction()
            for record, topic in itertools.product(itertools.chain(*batches.values()), ("out-a", "out-b")):
                await producer.send(topic, record.value, record.key)
            await producer.send_offsets_to_transaction(
                {partition: records[-1].offset + 1 for partition, records in batches.items()}, "workers"
            )
            await asyncio.sleep(WORK_SECONDS)
            if next(transactions) % ABORT_EVERY:
                await producer.commit_transaction()
                continue
            await producer.abort_transaction()
            for partition, records in batches.items():
                consumer.seek(partition, records[0].offset)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3]))
