"""A pytest plugin (entry point `pytest11`) whose `kafka_…` fixtures run tinykraft, a Kafka-compatible broker, for tests.

A broker or cluster starts when a test first asks for it, and lives until the session ends. Each has its own ports and
directories, so that sessions and pytest-xdist workers do not collide. pytest keeps the directories, with the brokers' logs, like
those of `tmp_path`. `mend()` undoes the failures that a test has caused, such as a stopped broker. See docs/testing.md.

Invariant: the plugin never keeps a session from starting. It lives outside the package, imports nothing but pytest until a
fixture is used, and its option and ini setting have the name of the distribution, which no other plugin takes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tinykraft.testing import BrokerProcess, ClientSettings, Cluster, Faults, Security

SETTINGS = "tinykraft_settings"
# The fixture's name is no ini setting. pytest would only warn about it, and the brokers would run without those settings.
WRONG_SETTINGS = "kafka_settings"
REFUSES_WRONG_SETTINGS = pytest.StashKey[bool]()
CLUSTER_BROKERS = 3
# A topic's name has 249 characters at most; the rest is for the number behind the test's name.
NAME_CHARACTERS = 200
# If a test uses several of these fixtures, `kafka_topic`, `kafka_faults` and `kafka_user` act on the first one listed here.
BROKER_FIXTURES = ("kafka_secure_cluster", "kafka_cluster", "kafka_secure_broker", "kafka_broker")
MakeTopic = Callable[..., str]


def pytest_addoption(parser: pytest.Parser) -> None:
    help_text = "settings of the brokers of kafka_broker and kafka_cluster, a line each: name=value"
    parser.addini(SETTINGS, help_text, type="linelist", default=[])
    parser.getgroup("tinykraft", "Kafka brokers for tests").addoption(
        "--tinykraft-setting",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="a setting of the brokers of kafka_broker and kafka_cluster, over those of the ini file",
    )


@pytest.hookimpl(trylast=True)
def pytest_load_initial_conftests(early_config: pytest.Config, parser: pytest.Parser) -> None:
    """Register WRONG_SETTINGS, so that the fixture can read and refuse it, unless another plugin or a conftest.py has it."""
    try:
        early_config.getini(WRONG_SETTINGS)
    except (TypeError, ValueError) as error:
        if "unknown configuration value" in str(error):
            parser.addini(WRONG_SETTINGS, f"refused; use {SETTINGS}", type="linelist", default=[])
            early_config.stash[REFUSES_WRONG_SETTINGS] = True


@pytest.fixture(scope="session")
def kafka_settings(pytestconfig: pytest.Config) -> dict[str, str]:
    """Broker settings that override Kafka's defaults: those of the ini file, then those of --tinykraft-setting.

    Override it in a conftest.py to compute them.
    """
    if REFUSES_WRONG_SETTINGS in pytestconfig.stash and pytestconfig.getini(WRONG_SETTINGS):
        raise pytest.UsageError(f"{WRONG_SETTINGS} is not an ini setting; rename it to {SETTINGS}")
    settings = {}
    for line in [*pytestconfig.getini(SETTINGS), *pytestconfig.getoption("--tinykraft-setting")]:
        name, separator, value = line.partition("=")
        if not separator or not name.strip():
            raise pytest.UsageError(f"{SETTINGS} and --tinykraft-setting take name=value, not {line!r}")
        settings[name.strip()] = value.strip()
    return settings


@pytest.fixture(scope="session")
def kafka_broker(kafka_settings: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[BrokerProcess]:
    """One broker process that all tests of the session share. Each test isolates itself by using its own `kafka_topic`."""
    from tinykraft.testing import BrokerProcess  # noqa: PLC0415 - not in sessions that do not use it

    with BrokerProcess(kafka_settings, tmp_path_factory.mktemp("kafka-broker")) as broker:
        yield broker


@pytest.fixture(scope="session")
def _kafka_cluster_of_the_session(kafka_settings: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    from tinykraft.testing import Cluster  # noqa: PLC0415 - as above

    directory = tmp_path_factory.mktemp("kafka-cluster")
    with Cluster(CLUSTER_BROKERS, kafka_settings, directory, partitionable=True) as cluster:
        yield cluster


@pytest.fixture
def kafka_cluster(_kafka_cluster_of_the_session: Cluster) -> Iterator[Cluster]:
    """Three brokers, started once per session. Failures, such as network partitions, are undone before and after each test."""
    _kafka_cluster_of_the_session.mend()
    yield _kafka_cluster_of_the_session
    _kafka_cluster_of_the_session.mend()


@pytest.fixture(scope="session")
def kafka_security() -> Security:
    """The security of `kafka_secure_…`: SASL_SSL, SCRAM-SHA-512, users alice and bob. A conftest.py may override it."""
    from tinykraft.testing import Security  # noqa: PLC0415 - as above

    return Security()


@pytest.fixture(scope="session")
def kafka_secure_broker(
    kafka_settings: dict[str, str], kafka_security: Security, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[BrokerProcess]:
    """As `kafka_broker`, with the protocol, the users and the ACLs of `kafka_security`."""
    from tinykraft.testing import BrokerProcess  # noqa: PLC0415 - as above

    with BrokerProcess(kafka_settings, tmp_path_factory.mktemp("kafka-secure-broker"), security=kafka_security) as broker:
        yield broker


@pytest.fixture(scope="session")
def _kafka_secure_cluster_of_the_session(
    kafka_settings: dict[str, str], kafka_security: Security, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    from tinykraft.testing import Cluster  # noqa: PLC0415 - as above

    directory = tmp_path_factory.mktemp("kafka-secure-cluster")
    with Cluster(CLUSTER_BROKERS, kafka_settings, directory, partitionable=True, security=kafka_security) as cluster:
        yield cluster


@pytest.fixture
def kafka_secure_cluster(_kafka_secure_cluster_of_the_session: Cluster) -> Iterator[Cluster]:
    """As `kafka_cluster`, with the protocol, the users and the ACLs of `kafka_security`."""
    _kafka_secure_cluster_of_the_session.mend()
    yield _kafka_secure_cluster_of_the_session
    _kafka_secure_cluster_of_the_session.mend()


def _brokers_of(request: pytest.FixtureRequest) -> BrokerProcess | Cluster:
    """Return the test's broker or cluster fixture, by default a single broker. A single broker is restarted if it has ended."""
    from tinykraft.testing import BrokerProcess  # noqa: PLC0415 - as above

    otherwise = "kafka_secure_broker" if "kafka_user" in request.fixturenames else "kafka_broker"
    name = next((name for name in BROKER_FIXTURES if name in request.fixturenames), otherwise)
    target: BrokerProcess | Cluster = request.getfixturevalue(name)
    if isinstance(target, BrokerProcess):  # a conftest.py may have overridden the fixture with another type
        target.mend()
    return target


@pytest.fixture
def kafka_topic(request: pytest.FixtureRequest) -> Iterator[MakeTopic]:
    """`kafka_topic(partitions=1, **settings)` makes a topic of the test's own and gives its name.

    With `name="orders"` it has that name, is empty, and is deleted after the test. It is made on the cluster or the broker
    that the test uses. Settings are Kafka's, with `_` for `.`: `retention_ms=1000`.
    """
    from tinykraft.testing import BrokerProcess, Cluster, topics  # noqa: PLC0415
    from tinykraft_wire.client.security import PLAINTEXT  # noqa: PLC0415 - as above

    target = _brokers_of(request)
    is_ours = isinstance(target, BrokerProcess | Cluster)  # False if a conftest.py has overridden the fixture
    security = target.client().for_tinykraft if is_ours else PLAINTEXT  # the login, in the form for tinykraft's own client
    prefix = re.sub(r"[^a-zA-Z0-9._-]+", "-", request.node.name)[:NAME_CHARACTERS]
    named: list[str] = []

    def make(partitions: int = 1, *, name: str | None = None, **settings: object) -> str:
        if not isinstance(partitions, int):
            raise TypeError(
                f"kafka_topic(partitions=1, **settings) takes a number of partitions, not {partitions!r}; "
                f"it chooses the topic's name itself and returns it, unless you write kafka_topic(name={partitions!r})"
            )
        servers = target.healthiest_servers if isinstance(target, Cluster) else target.bootstrap_servers
        if name is None:
            return topics.create_topic(servers, prefix, partitions, settings, security)
        if name in named:
            raise ValueError(f"this test has made the topic {name!r} already; making it again would delete its records")
        topics.replace_topic(servers, name, partitions, settings, security)
        named.append(name)
        return name

    yield make
    if named and is_ours:
        target.mend()
    for name in named:
        topics.delete_topic(target.bootstrap_servers, name, security)


@pytest.fixture
def kafka_user(request: pytest.FixtureRequest) -> Iterator[Callable[..., ClientSettings]]:
    """`kafka_user("alice", "write topic orders")` gives a user of `kafka_security` more rights, and returns its settings.

    After the test the ACLs are as they were before it.
    """
    target = _brokers_of(request)
    if target.credentials is None:
        raise pytest.UsageError("kafka_user needs kafka_secure_broker or kafka_secure_cluster, in place of the plain ones")
    before = target.acls()

    def settings_of(user: str, *rights: str) -> ClientSettings:
        target.grant(user, *rights)
        return target.client(user)

    yield settings_of
    target.mend()
    after = target.acls()
    target.change_acls(add=before - after, remove=after - before)


@pytest.fixture
def kafka_faults(request: pytest.FixtureRequest) -> Iterator[Faults]:
    """Makes the brokers of `kafka_topic` refuse, delay or drop requests, and lists those that arrive; until the test ends."""
    with _brokers_of(request).faults() as faults:
        yield faults
