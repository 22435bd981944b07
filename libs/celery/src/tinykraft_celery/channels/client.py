"""The Kafka clients that all kombu connections with the same options share within a process. A forked child gets new ones."""

import os
from weakref import WeakSet

from tinykraft_celery.channels.bindings import Bindings
from tinykraft_celery.channels.broadcasts import Broadcasts
from tinykraft_celery.channels.revocations import History
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.kafka.producer import Producer
from tinykraft_celery.link import Link
from tinykraft_celery.options import Options
from tinykraft_celery.tasks.sender import Sender


class Client:
    """The connection pool, producer and caches for one set of options. Get it from `client_for`."""

    def __init__(self, options: Options) -> None:
        self.cluster = Cluster(options)
        self.producer = Producer(self.cluster)
        self.sender = Sender(self.producer)
        self.bindings = Bindings(self.producer)
        self.broadcasts = Broadcasts(self.cluster)
        self.revocations = History()  # When tasks were revoked.
        # The open kombu connections.
        self.users: WeakSet[object] = WeakSet()
        # The connections on which a Celery worker consumes tasks.
        self.workers: WeakSet[object] = WeakSet()

    def leave(self, user: object) -> None:
        """Unregister a kombu connection. After the last one, close the idle connections to the brokers."""
        self.users.discard(user)
        self.workers.discard(user)
        if not self.users:
            self.cluster.close()


# The key includes the process id, because servers such as uWSGI fork without running Python's fork hooks.
_clients: dict[tuple[int, Options], Client] = {}


def client_for(options: Options) -> Client:
    key = os.getpid(), options
    if key not in _clients:
        for inherited in [other for other in list(_clients) if other[0] != key[0]]:
            _clients.pop(inherited, None)
        Link.close_inherited()  # Closes the broker sockets that this process has inherited through a fork.
        _clients.setdefault(key, Client(options))
    return _clients[key]
