"""The pytest plugin: the fixtures `kafka_…`, in every session of an environment that has this distribution
(entry point `pytest11`).

Owns: which brokers a session has and how long they live. A broker and a cluster start when a test first asks for one, with ports
and directories of their own, so that sessions and the workers of pytest-xdist do not meet; pytest keeps the directories, with the
brokers' logs, as it keeps those of `tmp_path`. Documented for users in docs/testing.md.

Invariant: it never keeps a session from starting. It is a module outside of the package, imports nothing but pytest until a
fixture is used, and its option and ini setting have the name of the distribution, which no other plugin takes. Their
aliases `--kafka-setting` and `kafka_settings` yield to a plugin or conftest.py that has the same names.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tinykraft.testing import BrokerProcess, ClientSettings, Cluster, Faults, Security

SETTINGS = "tinykraft_settings"
SETTINGS_ALIAS, OPTION_ALIAS = "kafka_settings", "--kafka-setting"
# The ini names that are ours in this session.
INI_NAMES = pytest.StashKey[list[str]]()
CLUSTER_BROKERS = 3
# A topic's name has 249 characters at most; the rest is for the number behind the test's name.
NAME_CHARACTERS = 200
# A test that has several of these gets its topics, faults and users on the first.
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
    """Add the aliases after all others have added their names, and only those that are free."""
    try:
        early_config.getini(SETTINGS_ALIAS)
    except (TypeError, ValueError) as error:
        if "unknown configuration value" in str(error):
            parser.addini(SETTINGS_ALIAS, f"an alias of {SETTINGS}", type="linelist", default=[])
            early_config.stash[INI_NAMES] = [SETTINGS_ALIAS, SETTINGS]
    try:
        _, unknown = parser.parse_known_and_unknown_args([OPTION_ALIAS, "name=value"])
    except pytest.UsageError:
        return
    if OPTION_ALIAS in unknown:
        parser.getgroup("tinykraft").addoption(
            OPTION_ALIAS, action="append", dest="tinykraft_setting", metavar="NAME=VALUE", help="an alias of --tinykraft-setting"
        )


@pytest.fixture(scope="session")
def kafka_settings(pytestconfig: pytest.Config) -> dict[str, str]:
    """Settings of the brokers, over Kafka's defaults: those of the ini file, then those of --tinykraft-setting.

    Override it in a conftest.py to compute them.
    """
    settings = {}
    lines = [line for name in pytestconfig.stash.get(INI_NAMES, [SETTINGS]) for line in pytestconfig.getini(name)]
    for line in [*lines, *pytestconfig.getoption("--tinykraft-setting")]:
        name, separator, value = line.partition("=")
        if not separator or not name.strip():
            raise pytest.UsageError(f"{SETTINGS} and --tinykraft-setting take name=value, not {line!r}")
        settings[name.strip()] = value.strip()
    return settings


@pytest.fixture(scope="session")
def kafka_broker(kafka_settings: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[BrokerProcess]:
    """One broker for the session, in a process of its own; what tests share is separated by their topics (`kafka_topic`)."""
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
    """Three brokers, started once for the session, whole at the beginning of each test: what the one before broke is mended."""
    _kafka_cluster_of_the_session.mend()
    yield _kafka_cluster_of_the_session
    _kafka_cluster_of_the_session.mend()


@pytest.fixture(scope="session")
def kafka_security() -> Security:
    """Of the secured fixtures: SASL_SSL, SCRAM-SHA-512, alice and bob. Override it in a conftest.py to have production's."""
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
    """The brokers that the test uses, or else one broker. That is started again if a test has ended it."""
    from tinykraft.testing import BrokerProcess  # noqa: PLC0415 - as above

    otherwise = "kafka_secure_broker" if "kafka_user" in request.fixturenames else "kafka_broker"
    name = next((name for name in BROKER_FIXTURES if name in request.fixturenames), otherwise)
    target: BrokerProcess | Cluster = request.getfixturevalue(name)
    if isinstance(target, BrokerProcess):  # a conftest.py may have put something else there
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
    is_ours = isinstance(target, BrokerProcess | Cluster)
    security = target.client().for_tinykraft if is_ours else PLAINTEXT
    prefix = re.sub(r"[^a-zA-Z0-9._-]+", "-", request.node.name)[:NAME_CHARACTERS]
    named: list[str] = []

    def make(partitions: int = 1, *, name: str | None = None, **settings: object) -> str:
        if not isinstance(partitions, int):
            raise TypeError(
                f"kafka_topic(partitions=1, **settings) takes a number of partitions, not {partitions!r}; "
                f"it chooses the topic's name itself and returns it, unless you write kafka_topic(name={partitions!r})"
            )
        if name is None:
            return topics.create_topic(target.bootstrap_servers, prefix, partitions, settings, security)
        if name in named:
            raise ValueError(f"this test has made the topic {name!r} already; making it again would delete its records")
        topics.replace_topic(target.bootstrap_servers, name, partitions, settings, security)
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
