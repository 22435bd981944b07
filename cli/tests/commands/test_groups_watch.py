"""`./board groups` with a group's name, `--json` and `--watch`, against a real broker."""

import json
from types import SimpleNamespace

import pytest
from board_cli.__main__ import build_parser, main
from board_cli.commands import groups
from board_cli.errors import CliError
from board_cli.running.clients import group_watch
from confluent_kafka import Consumer, Producer, TopicPartition
from tinykraft.testing import BrokerThread

pytestmark = pytest.mark.ci
MARKUP = "[/red]:smile:"


@pytest.fixture(scope="module")
def servers():
    with BrokerThread() as broker:
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        for _ in range(5):
            producer.produce("orders", b"", partition=0)
        assert producer.flush(60) == 0
        for group, offset in ((MARKUP, 2), ("other", 5)):
            consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": group})
            consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
            consumer.close()
        groups.group_positions(broker.bootstrap_servers)  # Waits until the coordinator has loaded all groups.
        yield broker.bootstrap_servers


@pytest.fixture
def run(servers, monkeypatch, capsys):
    monkeypatch.setattr(
        groups, "require_running", lambda data: (SimpleNamespace(bootstrap_servers=servers, services_off=()), None)
    )
    monkeypatch.setattr(group_watch, "REQUEST_TIMEOUT_SECONDS", 60)

    async def two_polls(bootstrap_servers, group_filter):
        polls = group_watch.poll_groups(bootstrap_servers, group_filter=group_filter)
        yield await anext(polls)
        yield await anext(polls)

    def run(*words):
        if "--watch" in words:
            monkeypatch.setattr(groups, "poll_groups", two_polls)
        assert groups.run(build_parser().parse_args(["groups", *words])) == 0
        return capsys.readouterr().out

    return run


def test_one_group_is_printed_with_its_name_unchanged(run):
    _, row = run(MARKUP).splitlines()
    assert row.split()[:6] == [MARKUP, "orders", "0", "2", "5", "3"]


def test_all_groups_are_printed_unless_one_is_named(run):
    assert len(run().splitlines()) == 3


@pytest.mark.parametrize("options", [[], ["--json"], ["--watch"]])
def test_unknown_group_is_refused_with_the_known_ones(run, options):
    with pytest.raises(CliError, match=r"no consumer group 'othre'; choose one of .*other"):
        run("othre", *options)


def test_another_cluster_needs_no_board(servers, run, monkeypatch):
    monkeypatch.delattr(groups, "require_running")
    _, row = run("other", "--bootstrap-server", f"PLAINTEXT://{servers}").splitlines()
    assert row.split()[:6] == ["other", "orders", "0", "5", "5", "0"]
    with pytest.raises(CliError, match="needs --bootstrap-server"):
        run("--command-config", "client.properties")


def test_json_has_status_and_rates(run):
    [group] = json.loads(run(MARKUP, "--json"))["items"]
    assert (group["lag"], group["progress"]["status"], group["progress"]["produced_per_second"]) == (3, "no_members", 0)


@pytest.mark.full
def test_watch_prints_each_poll(run):
    rows = [line.split()[1:] for line in run("--watch").splitlines() if line.startswith(MARKUP)]
    assert rows == [["no", "members", "0", "-", "-", "3", "█"], ["no", "members", "0", "0.0", "0.0", "3", "██"]]
    assert [len(json.loads(line)["items"]) for line in run("--watch", "--json").splitlines()] == [2, 2]


@pytest.mark.full
@pytest.mark.parametrize("options", [[], ["--json"], ["--watch"], ["--check", "--seconds", "1"]])
def test_ignored_group_of_the_board_is_in_no_output(run, options):
    output = run("--ignore", ".*smile.*", *options)
    assert "smile" not in output
    assert "other" in output or "1 of 1 group is healthy" in output


def test_check_tells_a_stopped_board_from_trouble(tmp_path, capsys):
    assert main(["groups", "--check", "--data", str(tmp_path)]) == 3
    output = capsys.readouterr().out
    assert output.startswith("cannot ask: no board is running")
    assert output.endswith(f" up --data {tmp_path}\n")
