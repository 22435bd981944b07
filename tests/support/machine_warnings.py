"""The warnings that a sound board logs because of the machine: it is slow, or it is set up for tests and not for a server.

No test measures speed, so a warning that a wait has run out fails none. A refused connection, a reply that is an error, and a
traceback are never the machine's fault.
"""

import re

from log_problems import Problem

# A warning ends with its cause, so these are the clients' words for a time-out, whichever feature has met it.
_TIMEOUTS = (
    r"Timeout (reading from|writing to|connecting to)",  # redis-py
    r"\b(Read|Connect)?TimeoutError\b",  # Python and urllib3
    r"[Tt]imed out|_TIMED_OUT|within the time-out",  # librdkafka and sockets
    r"database is locked",  # SQLite has waited for its lock.
    r"no database connection within",  # PostgreSQL's pool; a refused connection has a warning of its own.
    r"no (answer|response) in time|did not respond (in time|within)|has not answered (within|for)|no thread was free",
    r"does not answer within|(is|are) slow to|the (leader|coordinator) of \S+ does not answer",
    r"Stopping before the brokers have confirmed every task|did not stop within",
    r"client did not (read for|finish a request within)|waiting for an active controller",
)
# A worker or a broker has not yet done what another process waits for.
_LAG = (
    r"mail waits for the notification worker|has not examined the log yet|there is no snapshot|try again soon",
    r"Coordinator load in progress",
)
# A process has missed its heartbeats or the renewal of a lease, and so its partitions or its role have gone to another.
_EXPIRED_SESSIONS = (
    r"fencing broker \d+: no heartbeat",
    r"NOT_(LEADER|COORDINATOR|CONTROLLER|ENOUGH_REPLICAS)|COORDINATOR_(LOAD_IN_PROGRESS|NOT_AVAILABLE)",
    r"the projection has another position",
    r"not committed: .*(UNKNOWN_MEMBER_ID|_MEMBER_EPOCH|ILLEGAL_GENERATION|REBALANCE_IN_PROGRESS|ASSIGNMENT_LOST)",
    r"the article service does not say who may read what",
)
# These lack their cause, but follow a warning that has it and is judged by itself: `no answer: CAUSE` or `answered 503: CAUSE`.
_CONSEQUENCES = (
    r"no answer at [A-Z]+ http|has not answered lately|\b503 at (\w+ )?http",
    r"the boards are not known yet|raised Unavailable, will retry",
)
_PATTERNS = (
    rf"WARNING .*({'|'.join((*_TIMEOUTS, *_LAG, *_EXPIRED_SESSIONS, *_CONSEQUENCES))})",
    # librdkafka gives some of its time-outs the level of an error.
    r"(%[34]\||(WARNING|ERROR) servicekit\.outbox\.librdkafka).*([Tt]imed out|REQTMOUT|SESSTMOUT|MAXPOLL|load in progress)",
    r"board: [\w -]+ is not ready:",  # The supervisor says this of a start that takes over 30 seconds.
    r"WARNING WARNING.*(overcommit|somaxconn|Transparent Huge Pages)",  # Valkey's advice on the kernel's settings.
    r"\S.*: SecurityWarning: You're running the worker with superuser privileges",  # Celery's, because CI runs as root.
)


def is_caused_by_machine(problem: Problem) -> bool:
    return not problem.has_traceback and any(re.match(pattern, problem.first_line) for pattern in _PATTERNS)
