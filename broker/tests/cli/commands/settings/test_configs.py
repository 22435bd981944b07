"""Tests `tinykraft configs` against a real broker. The expected output is that of kafka-configs.sh."""

from pathlib import Path

import pytest
from tinykraft.cli.commands.settings.configs import parse_added
from tinykraft.cli.failures import UsageError

from ...conftest import Fresh, MakeTopic, Run


def test_the_settings_of_a_topic_are_set_shown_and_deleted(run: Run, make_topic: MakeTopic) -> None:
    topic = make_topic()
    done = run("configs", "--alter", "--topic", topic, "--add-config", "retention.ms=60000, cleanup.policy=[compact,delete]")
    assert done.lines == [f"Completed updating config for topic {topic}."]
    assert run("configs", "--alter", "--topic", topic, "--delete-config", "retention.ms").status == 0
    assert run("configs", "--describe", "--entity-type", "topics", "--entity-name", topic).lines == [
        f"Dynamic configs for topic {topic} are:",
        "cleanup.policy=compact,delete sensitive=false "
        "synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, DEFAULT_CONFIG:log.cleanup.policy=delete}",
    ]
    assert "segment.bytes=" in run("configs", "--describe", "--topic", topic, "--all").out
    assert run("configs", "--describe", "--topic", "none").lines == [
        "The topic 'none' doesn't exist and doesn't have dynamic config."
    ]


def test_a_group_has_settings_before_it_has_members(run: Run, fresh: Fresh) -> None:
    group = fresh("작업")  # Korean for "work": a name may be non-ASCII.
    assert run("configs", "--describe", "--group", group).lines == [
        f"The group '{group}' doesn't exist and doesn't have dynamic config."
    ]
    done = run("configs", "--alter", "--group", group, "--add-config", "share.record.lock.duration.ms=20000")
    assert done.lines == [f"Completed updating config for group {group}."]
    assert run("configs", "--describe", "--group", group).lines == [
        f"Dynamic configs for group {group} are:",
        "share.record.lock.duration.ms=20000 sensitive=false synonyms={DYNAMIC_GROUP_CONFIG:share.record.lock.duration.ms=20000, "
        "DEFAULT_CONFIG:group.share.record.lock.duration.ms=30000}",
    ]
    assert f"Dynamic configs for group {group} are:" in run("configs", "--describe", "--entity-type", "groups").lines
    refused = run("configs", "--alter", "--group", group, "--add-config", "share.record.lock.duration.ms=2000")
    assert "must be greater than or equal to group.share.min.record.lock.duration.ms, which is 15000" in refused.err


def test_broker_settings_and_defaults_are_altered_and_passwords_stay_hidden(run: Run) -> None:
    assert run("configs", "--alter", "--broker-defaults", "--add-config", "max.connections=90000").lines == [
        "Completed updating default config for brokers in the cluster."
    ]
    lines = run("configs", "--describe", "--entity-type", "brokers").lines
    assert (
        run("configs", "--alter", "--entity-type", "brokers", "--entity-default", "--delete-config", "max.connections").status
        == 0
    )
    assert lines[0] == "Dynamic configs for broker 1 are:"
    defaults = lines[lines.index("Default configs for brokers in the cluster are:") :]
    assert any(line.startswith("max.connections=90000 ") for line in defaults)
    assert "sasl.jaas.config=null sensitive=true" in run("configs", "--describe", "--broker", "1", "--all").out


def test_user_gets_two_scram_credentials_and_one_is_deleted(run: Run, fresh: Fresh, tmp_path: Path) -> None:
    user = fresh("민지")  # A Korean first name.
    both = "SCRAM-SHA-256=[iterations=8192,password=a,b],SCRAM-SHA-512=[password=c]"
    assert run("configs", "--alter", "--user", user, "--add-config", both).lines == [
        f"Completed updating config for user {user}."
    ]
    described = f"SCRAM credential configs for user-principal '{user}' are "
    assert (
        f"{described}SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=4096"
        in run("configs", "--describe", "--entity-type", "users").lines
    )
    file = tmp_path / "user.properties"
    file.write_text("SCRAM-SHA-512=[password=d,iterations=5000]\n")
    assert (
        run("configs", "--alter", "--user", user, "--delete-config", "SCRAM-SHA-256", "--add-config-file", str(file)).status == 0
    )
    assert run("configs", "--describe", "--user", user).lines == [f"{described}SCRAM-SHA-512=iterations=5000"]
    again = run("configs", "--alter", "--user", user, "--delete-config", "SCRAM-SHA-256")
    assert (again.status, "does not exist" in again.err) == (1, True)


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("--alter --user u", "--alter needs --add-config"),
        ("--describe", "one --entity-type is needed"),
        ("--describe --topic t --user u", "one --entity-type is needed"),
        ("--describe --broker one", "the name of a broker is its id"),
        ("--alter --entity-type users --add-config a=1", "--alter needs --entity-name"),
        ("--alter --user-defaults --add-config SCRAM-SHA-256=[password=s3cret]", "belongs to one user"),
        ("--alter --user u --add-config SCRAM-SHA-1=[password=s3cret]", "not one of SCRAM-SHA-256, SCRAM-SHA-512"),
        ("--alter --user u --add-config SCRAM-SHA-256=[password=s3cret],producer_byte_rate=1", "cannot be altered together"),
        ("--alter --user u --add-config SCRAM-SHA-256=[password=s3cret,iterations=1]", "from 4096 to 16384"),
        ("--alter --user u --add-config SCRAM-SHA-256=[password=s3cret,iteration=8192]", "only name, password"),
        ("--alter --user u --add-config SCRAM-SHA-256=[password=s3cret", "key=value pairs"),
        ("--alter --user u --add-config password=s3cret", "must be a number"),
    ],
)
def test_invalid_input_is_reported_without_showing_the_password(run: Run, arguments: str, words: str) -> None:
    done = run("configs", *arguments.split())
    assert (done.status, done.out) == (1, "")
    assert words in done.err
    assert "s3cret" not in done.err


def test_brackets_group_a_value_up_to_the_next_key() -> None:
    assert parse_added("a=1,b=[x,y],c=,d=[p]q,r],e=k=v,") == {"a": "1", "b": "x,y", "c": "", "d": "p]q,r", "e": "k=v"}
    with pytest.raises(UsageError, match="brackets"):
        parse_added("cleanup.policy=compact,delete")
