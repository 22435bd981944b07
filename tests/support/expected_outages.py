"""What a board logs during each kind of outage. A test that causes one calls its function; `kill` and `stopped` do so for it.

The patterns name the cause, such as a refused connection to Valkey, and not the features that report it. So another error
of the same feature still fails the test, as does any traceback. The time-outs of a pause are in `machine_warnings`.
"""

import re

from confluent_kafka import KafkaError
from log_guard import Expectation, expect
from servicekit.runtime.outages import is_kafka_outage

_MISSING_SERVICE = Expectation(
    "*",
    r"(no answer|the origin does not answer): (NewConnectionError|ProtocolError)"
    r"|answered 502: the service \S+ does not answer( \[|$)"
    r"|answered 503: (the \S+ service does not respond, and it is not known|neither the article service nor read-view says)",
)
# Processes start and stop side by side, so one may find another missing. This excuses only the lines of `up` and `down`.
START_AND_STOP = (
    _MISSING_SERVICE,
    Expectation("broker*", r"fencing broker \d+: its connections have ended"),
    Expectation("postgres", r"the database system is (starting up|shutting down|not yet accepting)|due to administrator command"),
)


def expect_outage(name: str) -> None:
    """Expect what is logged while the process with this name, such as `web worker`, is stopped, killed or paused."""
    expect("supervisor", rf"^board: {name} (died \(killed by SIGKILL\)|is frozen;)")
    if name.startswith("broker"):
        expect_broker_outage()
    elif name == "valkey":
        expect_valkey_outage()
    elif not name.endswith(("worker", "jobs")):
        expect_service_outage()


def expect_broker_outage() -> None:
    expect("broker*", r"fencing broker \d+: its connections have ended|^WARNING resuming .* from the most")
    expect("broker*", r"is already registered; waiting|broker epoch \d+ is stale|truncated \d+ bytes after offset")
    expect("*", r"Connect to \S+ failed|Disconnected|brokers are down")
    expect("*", r"Failed to resolve 'broker-")  # Under Compose, the name of a stopped container is unknown.
    # If librdkafka forgets a coordinator while it connects to it, the TLS handshake has no host name, and fails.
    expect("*", r"GroupCoordinator: .*SSL routines::(ssl3 ext invalid servername|uninitialized)")
    # redis-py has a full stop before these words.
    expect("*", r"(?<!\. )(Connection refused|Connection reset by peer|Broken pipe|Connect call failed)")
    expect("*", _kafka_outages())
    expect("*", r"_TRANSPORT|transport failure|_ALL_BROKERS_DOWN|_WAIT_COORD|Failed to acquire idempotence PID")
    expect("*", r"Broker: (Not leader|Not coordinator|Leader not available|Coordinator|Not enough in-sync)")
    expect("*", r"keeps trying: .*(has no leader|the cluster is starting|closed the connection)")
    expect("web*", r"a part of the page is missing: .*(does not answer|no broker)|the queue \S+ cannot be counted")


def _kafka_outages() -> str:
    """Return a pattern for librdkafka's texts of the errors that the services take for an outage."""
    errors = (KafkaError(code) for name, code in vars(KafkaError).items() if name.isupper())
    return "|".join(re.escape(error.str()) for error in errors if is_kafka_outage(error))


def expect_valkey_outage() -> None:
    expect("*", r"Error \d+ (connecting to|while writing to socket)|Connection closed by server|Error while reading from")
    expect("*", r"is loading the dataset in memory|network:(Connection|BusyLoading)Error")  # The second is redis-py's `repr`.
    # A process that has not read the service key before the outage cannot send or check it. The job that needs it runs again.
    expect("web*", r"runs again in .*(401: Authentication credentials were not provided|the service key is not the one)")


def expect_full_valkey() -> None:
    expect("*", r"command not allowed when used memory|OutOfMemoryError|valkey is full|Valkey refuses writes|of its maxmemory")
    expect("valkey", r"the new maxmemory value set via CONFIG SET")


def expect_service_outage() -> None:
    expect(_MISSING_SERVICE.process, _MISSING_SERVICE.pattern)


def expect_drill() -> None:
    """Drills kill, pause and add brokers, and stop popular's worker, which is a part of `popular` in low-memory mode."""
    expect_broker_outage()
    expect_service_outage()
    expect("broker*", r"\(tinykraft\.risks\)$")  # They also create topics with risky settings, such as one replica.


def expect_change_of_brokers() -> None:
    """`./board brokers` restarts the processes in turn. Until then, a broker that was alone has its old settings."""
    expect_broker_outage()
    expect_service_outage()
    expect("broker", r"name none of the other voters")


def expect_new_apache_kafka() -> None:
    """Apache Kafka creates its share state topic when the first member joins, which is slow on a busy machine."""
    expect("*", "the group gives out no partition")


def expect_mail_outage() -> None:
    expect("web*", r"was not sent through .*; check scheme, host and port")


def expect_repairs() -> None:
    """The periodic comparison finds that a projection differs from its origin."""
    for service in ("popular*", "read-view*"):
        expect(service, r"comparing: repaired: ")


def expect_lost_data() -> None:
    """The log, a database or Valkey is empty or older than the others."""
    expect("*", r"(Run|then run) `\S*board republish|has lost its database")
    expect("*", r"worker is repairing it|the repair of the log has not ended")
    # A broker that has lost a running producer's last records refuses its next one. The relay then makes a new producer.
    expect("*", r"failed due to sequence desynchronization", traceback=True)
    expect("*", r"is read from its beginning|records of \S+ are lost|was replaced, or this is another|everything is read again")
    expect("*", r"has changed below the position|may still have events that the log has lost")
    expect("*", r"offset reset .*Offset out of range")
    expect_repairs()


def expect_damaged_log() -> None:
    expect("broker*", r"truncated \d+ bytes after offset|failed to read .*other partitions are not affected")
