"""Tests the Celery transport's URL and options, the masking of secrets, and the topic names derived from queue names.

The URL is `tinykraft://[user:password@]brokers/namespace?options`, where the namespace is the prefix of the topics. A client file
has Kafka client properties. Options of other transports, such as Redis's, are refused if ignoring them would change behaviour,
and otherwise only warned about.
"""

import re

import pytest
from kombu import Connection
from tinykraft_celery.errors import BadOption
from tinykraft_celery.options import Options
from tinykraft_celery.topics import QueueTopics


def test_url_gives_brokers_namespace_and_options():
    options = Options.parse(" tinykraft://a,b:1, [::1]:2/shop/?idle_wait=3&create=No\n", {"idle_wait": 9, "max_deliveries": 4})
    assert options.servers == (("a", 9092), ("b", 1), ("::1", 2))
    assert (options.namespace, options.idle_wait, options.create, options.max_deliveries) == ("shop", 3, False, 4)


def test_user_and_password_may_contain_special_characters():
    options = Options.parse("tinykraft://al%69ce:p@ss:w+rd%2F@host?security.protocol=SASL_SSL")
    assert dict(options.security) == {"sasl.username": "alice", "sasl.password": "p@ss:w+rd/", "security.protocol": "SASL_SSL"}


def test_a_client_file_may_name_the_brokers(tmp_path):
    (tmp_path / "client").write_bytes("\ufeffbootstrap.servers=a:1, b:2\r\nsecurity.protocol=SSL\r\n".encode())
    options = Options.parse(f"tinykraft://?client_file={tmp_path}/client")
    assert (options.servers, options.security) == ((("a", 1), ("b", 2)), (("security.protocol", "SSL"),))


@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("host:9092", "must look like"),
        ("tinykraft://host:99999", "host:port"),
        ("tinykraft://me:secret/x@host", "namespace"),
        ("tinykraft://me:secret?x@host", "unknown option"),
        ("tinykraft://host?idle_wiat=1", "unknown option idle_wiat"),
        ("tinykraft://host?idle_wait=nan", "from 0.05 to 60"),
        ("tinykraft://host?max_deliveries=4.5", "whole number"),
        ("tinykraft://host?create=perhaps", "neither true nor false"),
        ("tinykraft://host?client_file=/no/such/file", "cannot read /no/such/file"),
    ],
)
def test_invalid_url_raises_an_error_that_names_the_mistake_without_the_password(url, words):
    with pytest.raises(BadOption, match=words) as raised:
        Options.parse(url)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"global_keyprefix": "secret"}, r"global_keyprefix \(give each application a namespace"),
        ({"priority_steps": [0, 1], "visibility_timeout": 5}, "priority_steps .*opposite of Redis.*visibility_timeout"),
        ({"region": "eu", "queue_name_prefix": "staging-"}, "region .*queue_name_prefix"),
        ({"kafka_common_config": {"sasl.password": "secret"}}, r"kafka_common_config \(use security.protocol"),
        ({"queue_order_strategy": "random"}, "none of round_robin, priority, sorted"),
    ],
)
def test_a_harmful_option_of_another_transport_is_refused_by_name(options, words):
    with pytest.raises(BadOption, match=words) as raised:
        Options.parse("tinykraft://host", options)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("url", "name", "value"),
    [
        ("tinykraft://host", "visibility_timeout", 3600),
        ("tinykraft://host", "idle_wiat", 1),
        ("tinykraft://host", "queue_name_prefix", ""),
        ("tinykraft://host/staging", "global_keyprefix", "secret"),
        ("tinykraft://host?priorities=false", "priority_steps", [0, 1]),
        ("tinykraft://host?security.protocol=SSL", "kafka_common_config", {"sasl.password": "secret"}),
    ],
)
def test_a_harmless_option_of_another_transport_is_named_in_one_warning(url, name, value, caplog):
    for _ in range(2):
        assert Options.parse(url, {name: value}) == Options.parse(url)
    assert caplog.text.count(f"does not have: {name} (") == 1
    assert "secret" not in caplog.text


def test_a_mistyped_option_gets_a_suggestion(caplog):
    Options.parse("tinykraft://host", {"send_timout": 3})
    assert "send_timout (did you mean send_timeout?)" in caplog.text


def test_the_options_of_kombu_itself_are_accepted():
    options = {"max_retries": 3, "interval_start": 0, "retry_errors": (), "confirm_publish": True, "polling_interval": 1}
    assert Options.parse("tinykraft://host", options) == Options.parse("tinykraft://host")


def test_connection_masks_secrets_and_its_clone_keeps_them():
    connection = Connection("tinykraft://me:hush@a:1?ssl.key.password=hush;tinykraft://me:hush@b:2")
    assert "hush" not in f"{connection.info()} {connection.as_uri()} {connection!r}"
    options = connection.clone().transport._options
    assert options.servers == (("a", 1), ("b", 2))
    assert dict(options.security) == {"sasl.username": "me", "sasl.password": "hush", "ssl.key.password": "hush"}


def test_connection_masks_secrets_in_transport_options():
    given = {"sasl.password": "hush", "idle_wait": 2}
    connection = Connection("tinykraft://a:1", transport_options=given)
    assert "hush" not in str(connection.info()) and given["sasl.password"] == "hush"
    options = connection.clone().transport._options
    assert (dict(options.security), options.idle_wait) == ({"sasl.password": "hush"}, 2)


@pytest.mark.parametrize("connection", [Connection("tinykraft://127.0.0.1", ssl=True), Connection("tinykraft://a:b@127.0.0.1")])
def test_ssl_or_credentials_without_a_security_protocol_are_rejected(connection):
    with pytest.raises(BadOption, match=r"security\.protocol"):
        connection.connect()


def test_every_queue_name_gives_valid_and_distinct_topic_names():
    queues = ["mail", "mail.dead", "a b", "a:b", "a-b", "메일", "편지", "..", "x" * 300, "x" * 301, "\ud800"]
    every = [QueueTopics.of(Options.parse(f"tinykraft://host/{'n' * 64}"), queue) for queue in queues]
    names = [topic.name for topics in every for topic in (*topics.waiting.values(), topics.delayed, topics.dead)]
    assert len(set(names)) == 7 * len(queues)  # Five topics of waiting tasks, one of delayed and one of dead tasks.
    assert all(re.fullmatch(r"[A-Za-z0-9._-]{1,249}", name) for name in names)
