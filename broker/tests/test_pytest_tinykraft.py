"""Tests tinykraft's pytest plugin, which gives tests Kafka brokers and topics, by running inner pytest sessions.

The code in the strings is the inner sessions' tests. They run in file order, so an earlier one can break the session's shared
broker or cluster and a later one can check that the plugin repaired it. The plugin's options and the manual's examples are tested
too.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
from interrupting import is_running

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.timeout(400)
MANUAL = Path(__file__).resolve().parents[2] / "docs/testing.md"
# Matches a ```python or ```ini block of the manual, whose first line is a comment with the example's file name.
EXAMPLE = re.compile(r"^```(?:python|ini)\n# (\S+)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
TIMEOUT_S = 100
# An inner test file. It writes its broker's pid, port and directory to the file named by the variable TOLD.
TESTS_THAT_USE_A_BROKER = """
import json, os
from pathlib import Path
from tinykraft.testing import BrokerProcess, Cluster

def test_one(kafka_broker, kafka_topic):
    assert isinstance(kafka_broker, BrokerProcess) and kafka_broker.running
    first, second = kafka_topic(), kafka_topic(partitions=2, retention_ms=1000)
    assert first != second and first.startswith("test_one-")
    Path(os.environ["TOLD"]).write_text(json.dumps([kafka_broker.pid, kafka_broker.port, str(kafka_broker.directory)]))

def test_two(kafka_broker):
    assert kafka_broker.pid == json.loads(Path(os.environ["TOLD"]).read_text())[0]
"""


@pytest.fixture(autouse=True)
def without_slow_plugins(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable other plugins, because loading them takes most of a short session's time."""
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p no:schemathesis -p no:hypothesispytest -p no:django")


def run(pytester: pytest.Pytester, *arguments: str) -> pytest.RunResult:
    return pytester.runpytest_subprocess("-p", "no:randomly", *arguments, timeout=TIMEOUT_S)


@pytest.mark.full
def test_session_without_its_fixtures_does_not_import_the_broker(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import sys

        def test_nothing_is_loaded(pytestconfig):
            assert pytestconfig.pluginmanager.has_plugin("tinykraft")
            assert not {"tinykraft", "tinykraft_wire", "uvloop", "crc32c", "cramjam"} & set(sys.modules)
        """
    )
    run(pytester).assert_outcomes(passed=1)


@pytest.mark.full
def test_concurrent_sessions_have_separate_brokers(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    pytester.makepyfile(test_uses=TESTS_THAT_USE_A_BROKER)
    sessions = []
    for worker in ("gw0", "gw1"):
        monkeypatch.setenv("TOLD", str(pytester.path / f"{worker}.json"))
        command = [sys.executable, "-m", "pytest", "-p", "no:randomly", f"--basetemp={pytester.path / worker}", "-q"]
        sessions.append(subprocess.Popen(command, cwd=pytester.path, stdout=subprocess.PIPE, text=True))
    for session in sessions:
        output, _ = session.communicate(timeout=TIMEOUT_S)
        assert session.returncode == 0, output
    first, second = (json.loads((pytester.path / f"{worker}.json").read_text()) for worker in ("gw0", "gw1"))
    assert all(value != other for value, other in zip(first, second, strict=True))
    for worker, (pid, _, directory) in (("gw0", first), ("gw1", second)):
        assert Path(directory).is_relative_to(pytester.path / worker)
        assert (Path(directory) / "broker.log").exists()
        assert not is_running(pid), "the broker outlived its session"


@pytest.mark.full
def test_broken_cluster_is_repaired_for_the_next_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        from confluent_kafka import Producer

        def begin(cluster, topic):
            producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "the same"})
            producer.init_transactions(60)
            producer.begin_transaction()
            producer.produce(topic, b"x")
            assert producer.flush(60) == 0
            return producer

        def test_it_is_broken(kafka_cluster, kafka_topic):
            topic = kafka_topic()
            assert kafka_cluster.isr_of(topic, 0) == [1, 2, 3]
            begin(kafka_cluster, topic)
            kafka_cluster.kill(1)
            kafka_cluster.pause(2)
            kafka_cluster.fill_disk(3)
            kafka_cluster.cut(2, 3)

        def test_it_is_whole(kafka_cluster, kafka_topic):
            assert all(broker.running for broker in kafka_cluster.brokers.values())
            assert kafka_cluster.isr_of(kafka_topic(), 0) == [1, 2, 3]
            begin(kafka_cluster, kafka_topic()).commit_transaction(60)
        """
    )
    run(pytester).assert_outcomes(passed=2)


@pytest.mark.full
def test_topic_is_created_while_the_first_broker_is_cut_off(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_it(kafka_cluster, kafka_topic):
            kafka_cluster.partition([1], [2, 3])
            for name in (None, "orders"):
                assert {2, 3} <= set(kafka_cluster.isr_of(kafka_topic(name=name), 0))
        """
    )
    run(pytester).assert_outcomes(passed=1)


@pytest.mark.full
def test_killed_broker_is_restarted_for_the_next_topic(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_it_is_killed(kafka_broker):
            kafka_broker.fill_disk()
            kafka_broker.kill()

        def test_it_serves(kafka_broker, kafka_topic):
            assert kafka_topic()
        """
    )
    run(pytester).assert_outcomes(passed=2)


@pytest.mark.full
def test_a_named_topic_and_faults_end_with_their_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import pytest
        from confluent_kafka import Producer

        def offset_of_a_new_record(broker):
            producer, offsets = Producer({"bootstrap.servers": broker.bootstrap_servers}), []
            producer.produce("orders", b"x", on_delivery=lambda error, message: offsets.append(error or message.offset()))
            producer.flush(60)
            return offsets[0]

        def test_a_client_has_made_it(kafka_broker):
            assert offset_of_a_new_record(kafka_broker) == 0

        def test_it_is_empty(kafka_broker, kafka_topic, kafka_faults):
            assert kafka_topic(name="orders") == "orders"
            assert offset_of_a_new_record(kafka_broker) == 0
            with pytest.raises(ValueError, match="already"):
                kafka_topic(name="orders")
            kafka_faults.fail("Produce", "INVALID_RECORD", None)
            kafka_broker.kill()

        def test_it_is_gone(kafka_broker):
            assert not Producer({"bootstrap.servers": kafka_broker.bootstrap_servers}).list_topics(timeout=60).topics
            assert offset_of_a_new_record(kafka_broker) == 0
        """
    )
    run(pytester).assert_outcomes(passed=3)


@pytest.mark.full
def test_secured_cluster_supports_failures_and_rights_end_with_their_test(pytester: pytest.Pytester) -> None:
    pytester.makeconftest(
        """
        import pytest
        from tinykraft.testing import Security

        @pytest.fixture(scope="session")
        def kafka_security():
            return Security(users={"shop": "describe topic orders", "guest": ""})
        """
    )
    pytester.makepyfile(
        """
        from confluent_kafka import KafkaError, Producer

        def send(settings):
            producer, errors = Producer(settings.confluent_kafka), []
            producer.produce("orders", b"x", on_delivery=lambda error, _: errors.append(error))
            producer.flush(60)
            return errors[0]

        def test_it_is_broken(kafka_secure_cluster, kafka_topic, kafka_user, kafka_faults):
            cluster = kafka_secure_cluster
            kafka_topic(name="orders")
            shop = kafka_user("shop", "write topic orders")
            fault = kafka_faults.fail("Produce", "NOT_ENOUGH_REPLICAS")
            assert send(shop) is None and fault.hits == 1
            assert {request.principal for request in kafka_faults.requests()} == {"User:shop"}
            assert {cluster.controller_id(), cluster.transaction_coordinator_of("t")} <= {1, 2, 3}
            cluster.kill(cluster.leader_of("orders", 0))
            assert send(shop) is None
            cluster.partition([1], [2, 3])

        def test_it_is_whole(kafka_secure_cluster, kafka_topic):
            assert kafka_secure_cluster.isr_of(kafka_topic(name="orders"), 0) == [1, 2, 3]
            assert len(kafka_secure_cluster.acls()) == 1
            assert send(kafka_secure_cluster.client("shop")).code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
        """
    )
    run(pytester).assert_outcomes(passed=2)


@pytest.mark.full
def test_a_name_instead_of_a_number_of_partitions_is_refused(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("def test_topic(kafka_topic):\n    kafka_topic('orders')")
    result = run(pytester)
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*TypeError: kafka_topic(*) takes a number of partitions, not 'orders'*"])


@pytest.mark.full
def test_settings_come_from_the_ini_file_and_the_command_line(pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\ntinykraft_settings =\n    num.partitions=3\n    message.max.bytes = 2000\n")
    pytester.makepyfile(
        "def test_settings(kafka_settings):\n    assert kafka_settings == {'num.partitions': '5', 'message.max.bytes': '2000'}"
    )
    run(pytester, "--tinykraft-setting", "num.partitions=5").assert_outcomes(passed=1)
    wrong = run(pytester, "--tinykraft-setting", "num.partitions")
    wrong.assert_outcomes(errors=1)
    wrong.stdout.fnmatch_lines(["*--tinykraft-setting take name=value, not 'num.partitions'*"])


@pytest.mark.full
def test_the_name_of_the_fixture_is_refused_as_an_ini_setting_and_as_an_option(pytester: pytest.Pytester) -> None:
    pytester.makeini("[pytest]\nkafka_settings = num.partitions=3\n")
    pytester.makepyfile("def test_broker(kafka_broker):\n    pass\ndef test_other():\n    pass")
    result = run(pytester)
    result.assert_outcomes(errors=1, passed=1)
    result.stdout.fnmatch_lines(["*kafka_settings is not an ini setting; rename it to tinykraft_settings*"])
    run(pytester, "--kafka-setting=num.partitions=3").stderr.fnmatch_lines(["*unrecognized arguments: --kafka-setting=*"])


@pytest.mark.full
def test_plugin_ignores_a_projects_own_ini_setting_named_like_the_fixture(pytester: pytest.Pytester) -> None:
    pytester.makeconftest("def pytest_addoption(parser):\n    parser.addini('kafka_settings', '', type='linelist')")
    pytester.makeini("[pytest]\nkafka_settings =\n    acks all\n    linger=5")
    pytester.makepyfile("def test_own(kafka_settings):\n    assert kafka_settings == {}")
    run(pytester).assert_outcomes(passed=1)


@pytest.mark.full
def test_plugin_can_be_disabled(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("def test_uses(kafka_broker):\n    pass")
    result = run(pytester, "-p", "no:tinykraft")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*fixture 'kafka_broker' not found*"])


@pytest.mark.full
def test_examples_in_the_manual_run_unchanged(pytester: pytest.Pytester) -> None:
    examples = dict(EXAMPLE.findall(MANUAL.read_text("utf-8")))
    assert len(examples) == MANUAL.read_text("utf-8").count("```") // 2
    for name, text in examples.items():
        (pytester.path / name).write_text(text, "utf-8")
    with_two_cases = sum("parametrize" in text for text in examples.values())  # Each parametrized example has two cases.
    run(pytester).assert_outcomes(passed=sum(name.startswith("test_") for name in examples) + with_two_cases)
    for name in examples:
        if name.endswith(".py") and not name.startswith("test_"):
            command = [sys.executable, name]
            done = subprocess.run(command, cwd=pytester.path, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
            assert done.returncode == 0, f"{name}:\n{done.stderr}"
