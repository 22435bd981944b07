"""tinykraft-celery: a Celery transport on Kafka's share groups. Importing it lets kombu read URLs that begin with `tinykraft://`."""

from kombu.transport import TRANSPORT_ALIASES
from tinykraft_wire.aliases import install

from tinykraft_celery._aliases import ALIASES

TRANSPORT_ALIASES.setdefault("tinykraft", "tinykraft_celery.transport:Transport")

install(ALIASES)
