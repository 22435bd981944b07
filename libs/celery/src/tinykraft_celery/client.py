"""What all of kombu's connections with the same options share in one process. A forked child begins with nothing."""

import os
from weakref import WeakSet

from tinykraft_celery.bindings import Bindings
from tinykraft_celery.broadcasts import Broadcasts
from tinykraft_celery.cluster import Cluster
from tinykraft_celery.options import Options
from tinykraft_celery.producer import Producer
from tinykraft_celery.sender import Sender


class Client:
    """Got from `client_for`."""

    def __init__(self, options: Options) -> None:
        self.cluster = Cluster(options)
        self.producer = Producer(self.cluster)
        self.sender = Sender(self.producer)
        self.bindings = Bindings(self.producer)
        self.broadcasts = Broadcasts(self.cluster)
        self.users: WeakSet[object] = WeakSet()

    def leave(self, user: object) -> None:
        """The last one closes the idle connections."""
        self.users.discard(user)
        if not self.users:
            self.cluster.close()


_clients: dict[Options, Client] = {}


def client_for(options: Options) -> Client:
    return _clients.get(options) or _clients.setdefault(options, Client(options))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_clients.clear)
