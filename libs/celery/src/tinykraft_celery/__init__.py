"""tinykraft-celery: a Celery transport on Kafka's share groups. Importing it lets kombu read URLs that begin with `tinykraft://`."""

from kombu.transport import TRANSPORT_ALIASES

TRANSPORT_ALIASES.setdefault("tinykraft", "tinykraft_celery.transport:Transport")
