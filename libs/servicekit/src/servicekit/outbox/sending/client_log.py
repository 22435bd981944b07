"""Passes the log lines of the relay's producers to `logging`, because librdkafka would write them to stderr in its own format."""

import logging
from collections.abc import Mapping
from typing import Any

log = logging.getLogger("servicekit.outbox.librdkafka")
# Every pipelining producer gets this warning, and an operator can do nothing about it (ADR 0197).
_EXPECTED_WARNING = "enable.gapless.guarantee is experimental"
log.addFilter(lambda record: _EXPECTED_WARNING not in record.getMessage())


def with_logger(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return a producer's settings with a logger, unless they have one or ask for librdkafka's debug output.

    The client queues its lines for a logger until it is polled, which an idle relay does not do. Debug output would pile up.
    """
    return dict(settings) if settings.get("debug") else {"logger": log, **settings}
