"""What each drill's commands for Kafka's tools must print, wherever they run."""

import re
import subprocess

FIVE_POSTS = "(post \\d\n){5}"
EVERY_PARTITION = r"my-posts:0:[1-9].*my-posts:1:[1-9].*my-posts:2:[1-9]"
# What each block's standard output must contain, with runs of blanks reduced to one. A dot matches a line end too.
SHOWN = {
    "one-post": "first post",
    "one-comment": r"my-comments:\d:0.*my-comments:\d:1",
    "six-posts": EVERY_PARTITION,
    "likes-in-turn": ".*".join(f"a like {number}" for number in range(1, 6)),
    "deleted-post": "post-1 created.*post-1 deleted",
    "popular-stops": f"LAG.*{FIVE_POSTS}.*LAG",
    "popular-is-killed": "post 1\npost 2\n.*LAG.*post 3\npost 4\npost 5\n$",
    "one-group-stops": f"{FIVE_POSTS}.*my-read-view my-posts.*{FIVE_POSTS}",
    "four-consumers": r"my-four [^\n]* 0 ?\n.*my-new [^\n]*consumer 0 ",
    "coordinator-dies": r"\((\d)\) .*\((?!\1)\d\) ",
    "one-address": EVERY_PARTITION,
    "three-copies": r'("broker":\d.*?"size":[1-9].*?){3}',
    "leader-dies": r"Partition: 0 Leader: (\d).*Partition: 0 Leader: (?!\1)\d",
    "controller-dies": r"LeaderId: (\d).*LeaderId: (?!\1)\d",
    "rolling-restart": r"(Partition: 2 Leader: \d.*){2}",
    "acks": r"acks=all: 30 records sent[^\n]* \d{4,}\.00 ms max latency",
    "no-majority": "^1 records sent.*^0 records sent.*^1 records sent",
    "follower-falls-behind": r"^30 records sent[^\n]* \d{4,}\.00 ms max latency.*Replicas: 1,2,3 Isr: [12],[12] ",
    "busy-and-broken": r"^500000 records sent.*my-acks:0:500\d{3}$",
    "worker-dies": "Ongoing.*read_uncommitted\n0\n.*read_committed\n3 records sent.*read_committed\n0\n1\n2\n$",
    "task-is-interrupted": "Delivery:1 task.*Delivery:2 task",
    "new-broker": "Replicas: 1,2 .*Successfully started.*Replicas: 3,2",
    "move-to-kafka": "node",
    "move-back": "node",
}


def check_output(name: str, done: "subprocess.CompletedProcess[str]") -> None:
    shown = re.sub("[ \t]+", " ", done.stdout)
    assert re.search(SHOWN[name], shown, re.DOTALL | re.MULTILINE), f"{name}:\n{shown}{done.stderr}"
