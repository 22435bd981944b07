"""Checks that the tables of the console's pages match the output of Kafka's own tools, on tinykraft and on Apache Kafka.

The fixture `board` is the whole running application, and `tool` runs one of Kafka's command line tools. "popular" is one of the
application's consumer groups.
"""

import re

import pytest
import requests
from django.utils.html import strip_tags
from peers.apache_kafka import tool
from running_board import ANSWER_TIMEOUT_SECONDS, RunningBoard
from waiting import wait_until

pytestmark = [
    pytest.mark.ci,
    pytest.mark.usefixtures("kafka_jars"),
    pytest.mark.timeout(600),  # the first test also starts the board
]


def rows(board: RunningBoard, path: str) -> list[list[str]]:
    """Return the cells of a page's table, with the tools' dash for a missing value. It is empty until the console has data."""
    page = requests.get(board.urls["web"] + path, timeout=ANSWER_TIMEOUT_SECONDS).text
    found = re.findall(r"<tr.*?</tr>", page.partition("<tbody")[2].replace("–", "-"))
    return [[strip_tags(cell) for cell in re.findall(r"<t[hd].*?</t[hd]>", row)] for row in found]


def described(board: RunningBoard, name: str, *arguments: str) -> list[list[str]]:
    """Run a tool with --describe, and return the words of each line about an event topic. Their names end in "-topic"."""
    done = tool(name, "--bootstrap-server", board.bootstrap_servers, "--describe", *arguments)
    assert done.returncode == 0, done.stderr
    return [line.split() for line in done.stdout.splitlines() if "-topic" in line]


def test_group_page_matches_kafka_consumer_groups(board: RunningBoard) -> None:
    board.comment(board.post()["id"])

    def is_the_same() -> bool:
        # GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID
        expected = [[f"{line[1]}-{line[2]}", *line[3:8]] for line in described(board, "consumer-groups", "--group", "popular")]
        # The page has two more columns than the tool, at index 4 and at the end, and its numbers have thousands separators.
        shown = [[cell.replace(",", "") for cell in cells[:4] + cells[5:-1]] for cells in rows(board, "/console/groups/popular")]
        print(f"the page: {shown}\nthe tool: {expected}")
        return sorted(shown) == sorted(expected) and any(line[1].isdigit() for line in expected)

    wait_until(is_the_same, "the same positions")


def test_status_and_history_follow_a_group(board: RunningBoard) -> None:
    board.post()

    def has_caught_up() -> bool:
        response = requests.get(f"{board.urls['web']}/v1/console/groups?group=popular", timeout=ANSWER_TIMEOUT_SECONDS)
        groups = response.json().get("items")
        if not groups or not groups[0]["history"]["points"]:
            return False
        committed = sum(partition["committed_offset"] or 0 for partition in groups[0]["partitions"])
        newest = groups[0]["history"]["points"][-1]
        return groups[0]["progress"]["status"] == "caught_up" and newest["log_end_offset"] == committed > 0

    wait_until(has_caught_up, "a history that ends at the group's offsets")
    assert 'data-key="group popular"' in board.page("/console")


def test_topic_page_matches_kafka_topics(board: RunningBoard) -> None:
    def is_the_same() -> bool:
        lines = [line for line in described(board, "topics", "--topic", "article-topic") if "Partition:" in line]
        values = [dict(zip(line[::2], line[1::2], strict=False)) for line in lines]  # The words alternate: "Leader:", "1", …
        expected = [
            [fields["Partition:"], fields["Leader:"], fields["Replicas:"], sorted(fields["Isr:"].split(","))] for fields in values
        ]
        shown = [[*cells[:3], sorted(cells[3].split(","))] for cells in rows(board, "/console/topics/article-topic")]
        print(f"the page: {shown}\nthe tool: {expected}")
        return shown == expected != []

    wait_until(is_the_same, "the same leaders and replicas")
