"""A program in which `GroupConsumer`s join and leave their groups, so that many of them close during a rebalance.

Usage: python churning_members.py BOOTSTRAP_SERVERS classic|consumer CLOSES

It prints the number of closes. If it freezes, it prints the stacks of its threads and exits with status 1. That is done by
faulthandler's thread, which needs no GIL.
"""

import faulthandler
import logging
import os
import random
import sys
import threading
import time
import uuid

import django
from confluent_kafka.admin import AdminClient, NewTopic
from django.conf import settings

GROUPS, MEMBERS = 8, 3
FROZEN_SECONDS = 60
CLOSE_SECONDS = 60


class SlowProjection:
    """An empty projection whose store takes a moment, as a database does. Rebalance callbacks queue up meanwhile."""

    types = ()

    @property
    def store(self):
        return self

    def adopt(self):
        pass

    def begin(self, partitions):
        return dict.fromkeys(partitions, 0)

    positions = begin

    def mark_ends(self, partitions):
        time.sleep(random.uniform(0, 1.5))


def churn(servers, group, topic, closes, wanted):
    from servicekit.consuming.runner import GroupConsumer

    while len(closes) < wanted:
        stop = threading.Event()
        member = threading.Thread(target=GroupConsumer(servers, group, [topic], SlowProjection()).run, args=(stop,), daemon=True)
        member.start()
        time.sleep(random.uniform(0, 3))
        stop.set()
        member.join(CLOSE_SECONDS)
        if member.is_alive():
            faulthandler.dump_traceback()
            os._exit(1)
        closes.append(group)


def main(servers, protocol, wanted):
    settings.configure(SERVICE="churn", KAFKA_BOOTSTRAP_SERVERS=servers, KAFKA_PREFERS_CONSUMER_PROTOCOL=protocol == "consumer")
    django.setup()
    logging.disable(logging.WARNING)
    threading.excepthook = fail
    topic = f"churn-{uuid.uuid4().hex[:8]}"
    admin = AdminClient({"bootstrap.servers": servers})
    admin.create_topics([NewTopic(topic, 6)])[topic].result(60)
    closes = []
    groups = [f"{topic}-{number}" for number in range(GROUPS)]
    threads = [threading.Thread(target=churn, args=(servers, group, topic, closes, wanted)) for group in groups * MEMBERS]
    for thread in threads:
        thread.start()
    while any(thread.is_alive() for thread in threads):
        faulthandler.dump_traceback_later(FROZEN_SECONDS, exit=True)
        time.sleep(0.2)
    print(len(closes), flush=True)
    os._exit(0)


def fail(failure):
    sys.excepthook(failure.exc_type, failure.exc_value, failure.exc_traceback)
    os._exit(1)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
