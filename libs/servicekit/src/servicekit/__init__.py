"""A transactional outbox and inbox for Django over Kafka, and the infrastructure that the board's services share.

The public API: what `servicekit.outbox`, `servicekit.inbox`, `servicekit.consuming` and `servicekit.envelope` list in `__all__`.
"""

from tinykraft_wire.aliases import install

from servicekit._aliases import ALIASES

install(ALIASES)
