"""Tests `tinykraft log-dirs` against a real broker, node 1, with the fixtures of `cli/conftest.py`."""

import json

from ...conftest import MakeTopic, Run


def test_sizes_of_the_listed_topics_are_printed_as_json(run: Run, make_topic: MakeTopic) -> None:
    written, empty, _unlisted = make_topic(), make_topic(), make_topic()
    assert run("console-producer", "--topic", written, stdin=b"a record\n").status == 0
    done = run("log-dirs", "--describe", "--broker-list", "1", "--topic-list", f"{written},{empty}")
    (broker,) = json.loads(done.lines[-1])["brokers"]
    has_data = {replica["partition"]: replica["size"] > 0 for replica in broker["logDirs"][0]["partitions"]}
    assert broker["broker"] == 1 and has_data == {f"{written}-0": True, f"{empty}-0": False}


def test_a_broker_that_is_not_running_is_refused(run: Run) -> None:
    done = run("log-dirs", "--describe", "--broker-list", "1,7")
    assert done.status == 1 and "broker 7 is not running; the running ones are 1" in done.err
