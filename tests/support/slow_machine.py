"""The warnings that a sound board logs when the machine gives one of its processes no time for some seconds.

No test measures speed, so these fail none. Each says itself that a wait has run out, or can only follow from such a warning or
from one that does fail the test. A refused connection, a reply that is an error, and a traceback are never among them.
"""

import re

from log_problems import Problem

# A warning ends with its cause, so these are the words of the clients for a time-out, whichever feature has met it.
_TIMEOUTS = (
    r"Timeout (reading from|writing to|connecting to)",  # redis-py
    r"\bTimeoutError\b|(Read|Connect)TimeoutError",  # Python and urllib3
    r"[Tt]imed out|_TIMED_OUT",  # librdkafka and sockets
    r"no answer in time|did not respond (in time|within)|no thread was free",
    r"database is locked",  # SQLite has waited for its lock.
)
# Web logs each request that gets no answer with its cause. These are the consequences, which lack the cause.
_AFTER_NO_ANSWER = (r"no answer at [A-Z]+ http", r"has not answered lately")
_LATE_HEARTBEATS = (r"fencing broker \d+: no heartbeat",)
_WARNING = re.compile(rf"WARNING .*({'|'.join((*_TIMEOUTS, *_AFTER_NO_ANSWER, *_LATE_HEARTBEATS))})")
# librdkafka gives some of its time-outs the level of an error.
_LIBRDKAFKA = re.compile(r"(%[34]\||ERROR servicekit\.outbox\.librdkafka).*([Tt]imed out|timeout)")


def is_caused_by_slowness(problem: Problem) -> bool:
    return not problem.has_traceback and any(kind.match(problem.first_line) for kind in (_WARNING, _LIBRDKAFKA))
