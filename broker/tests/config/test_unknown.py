"""Tests of unknown setting names: they give a warning, but a misspelt security setting stops the broker from starting.

Values contain "s3cret" to check that no message shows them.
"""

import warnings

import pytest
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.sources import SHIPPED, combine, foreign
from tinykraft.config.unknown import show_ignored

SECURED = SHIPPED | {
    "listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:SSL",
    "sasl.enabled.mechanisms": "OAUTHBEARER",
}


def startup_warnings(source: str, name: str, text: str, base: dict[str, str] = SECURED) -> list[str]:
    """Return the warnings of a broker that gets one more setting from this source."""
    file = "\n".join(f"{key}={value}" for key, value in (base | ({name: text} if source == "file" else {})).items())
    environment = {f"KAFKA_{name.upper().replace('.', '_')}": text} if source == "variable" else {}
    config = BrokerConfig(combine(file, environment, [f"{name}={text}"] if source == "override" else []))
    return [*foreign(environment), *config.without_effect()]


@pytest.mark.parametrize("source", ["file", "variable", "override"])
@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("log.retenton.ms", "did you mean log.retention.ms?"),
        ("log.cleaner.thread", "did you mean log.cleaner.threads?"),
        ("listener.name.plaintext.ssl.key.pass", "did you mean ssl.key.password?"),
        ("super.user", "did you mean super.users?"),
        ("offsets.topic.min.isr", "ignored"),
        ("zookeeper.ssl.truststore.location", "ignored"),
        ("cruise.control.metrics.reporter.ssl.truststore.location", "ignored"),
        ("security.protocol", "ignored"),
        ("sasl.mechanism", "ignored"),
    ],
)
def test_an_unknown_name_gives_a_warning_without_its_value(source: str, name: str, advice: str) -> None:
    (line,) = startup_warnings(source, name, "SSL-s3cret")
    assert (name in line, advice in line, "s3cret" in line) == (True, True, False)


@pytest.mark.parametrize("source", ["file", "override"])
@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("ssl.client.aut", "ssl.client.auth"),
        ("listener", "listeners"),
        ("listner.name.plaintext.ssl.client.auth", "ssl.client.auth"),
        ("sasl.oauthbearer.expected.audiences", "sasl.oauthbearer.expected.audience"),
        ("oauth.jwks.uri", "sasl.oauthbearer.jwks.endpoint.url"),
    ],
)
def test_misspelt_security_setting_stops_the_start_unless_it_is_a_variable(source: str, name: str, meant: str) -> None:
    with pytest.raises(ConfigError, match=f"^{name} .*did you mean {meant}") as refusal:
        startup_warnings(source, name, "SSL-s3cret")
    assert "s3cret" not in str(refusal.value)
    (line,) = startup_warnings("variable", name, "SSL-s3cret")
    assert (f"did you mean {meant}?" in line, "INSECURE" in line, "s3cret" in line) == (True, True, False)


@pytest.mark.parametrize("source", ["file", "variable", "override"])
def test_misspelt_authorizer_always_stops_the_start(source: str) -> None:
    with pytest.raises(ConfigError, match=r"^authorizer\.class .*did you mean authorizer\.class\.name"):
        startup_warnings(source, "authorizer.class", "x")


@pytest.mark.parametrize("source", ["file", "variable", "override"])
def test_misspelt_security_setting_of_one_listener_always_stops_the_start(source: str) -> None:
    with pytest.raises(ConfigError, match=r"^listener\.name\.plaintext.*did you mean ssl\.client\.auth") as refusal:
        startup_warnings(source, "listener.name.plaintext.ssl.client.aut", "SSL-s3cret")
    assert "s3cret" not in str(refusal.value)


@pytest.mark.parametrize("name", ["ssl.truststore.locaton", "sasl.oauthbearer.method", "listener"])
def test_misspelling_that_weakens_no_security_only_warns(name: str) -> None:
    assert name in startup_warnings("file", name, "x", SHIPPED)[0]


@pytest.mark.parametrize(
    "name",
    [
        "confluent.metrics.reporter.ssl.truststore.location",
        "confluent.oauth.groups.claim.name",
        "consumer.ssl.truststore.location",
        "create.cluster.link.policy.class.name",
        "enable.sasl.oauthbearer.unsecure.jwt",
        "listener.name.plaintext.sasl.mechanism",
        "listeners.https.ssl.client.auth",
        "producer.sasl.oauthbearer.token.endpoint.url",
        "rsm.config.ssl.truststore.location",
        "sasl.oauthbearer.config",
        "ssl.ca.location",
        "ssl.truststore.credentials",
        "ssl.truststore.filename",
    ],
)
def test_setting_of_another_program_is_not_taken_for_a_misspelling(name: str) -> None:
    assert name in startup_warnings("file", name, "SASL_SSL")[0]


@pytest.mark.parametrize(("count", "suggestions"), [(2, 2), (20, 0)])
def test_suggestions_are_skipped_when_many_dynamic_settings_are_unknown(
    caplog: pytest.LogCaptureFixture, count: int, suggestions: int
) -> None:
    # `changed_by` applies settings that were changed at run time.
    BrokerConfig(SHIPPED).changed_by({f"log.retention.{count}.{number}": "1" for number in range(count)})
    assert (caplog.text.count("is not a setting"), caplog.text.count("did you mean")) == (count, suggestions)


def test_stray_line_of_a_private_key_is_not_shown() -> None:
    (line,) = startup_warnings("file", "MIIEvQIBADANBgkqhkiG9w0BAQ", "=")
    assert "MIIE" not in line


def test_a_python_warning_is_shown_even_where_warnings_are_errors() -> None:
    with warnings.catch_warnings(record=True, action="error") as shown:
        show_ignored(["num.partition", "num.partitions", "broker.id"])
    assert [str(warning.message).rpartition("; ")[2] for warning in shown] == ["did you mean num.partitions?"]
