"""The part of the stored story that needs format 18: a hidden import that a member has taken over, and a writer's own like.

`write_data` tells it to a release, and `test_data` checks it with today's code. Popular forgets a post after a month, so its
periods are not asserted. The story still leaves every kind of its entries in Valkey, for later releases to start on.
"""

import json
from typing import Any

from confluent_kafka import TopicPartition
from promises import moved_in, stored
from promises.club import PASSWORD, WRITER, ask
from promises.stored import Services
from running_board import RunningBoard
from waiting import TIMEOUT_SECONDS, wait_until

Json = dict[str, Any]
ACCOUNT = {"name": "Imre", "password": PASSWORD}
AUTHOR, REASON = "Imre Old", "옛 주소가 있어요"
# Only an upgrade or a republish states `liked_by_writer`, so the story lists its post as the migration does.
RESTATE_LIKES = """
from article.models import PollBackfill
from article.upkeep import poll_backfill
PollBackfill.objects.create(article_id=post)
poll_backfill.publish_batch()
"""
GIVE = f"""
from board_web.accounts.models import User
from board_web.club.importing import giving
from board_web.club.importing.models import Author
giving.give(Author.objects.get(name={AUTHOR!r}), User.objects.get(name={ACCOUNT["name"]!r}), by=User.objects.get(name={WRITER!r}))
"""
# A notification is kept for 90 days, and until then `./board verify` expects it at its decision's time. So a copy outlives it.
OUTLIVE = f"""
from datetime import timedelta
from notification.models import Notification
row = Notification.objects.get(reason={REASON!r})
row.pk, row.cause, row.at = None, row.cause.rstrip("0123456789") + "1", row.at + timedelta(days=36500)
row.save()
"""
# No answer shows who has decided, or when the text changed hands.
READ_HAND_OVER = f"""
from notification.models import Notification
row = Notification.objects.filter(reason={REASON!r}).latest("at")
print(row.staff_id, row.text.writer_id, row.text.handed_over_at.isoformat())
"""


def tell_story(board: RunningBoard, services: Services, staff_token: str) -> Json:
    member = board.ask("web", "POST", "accounts", ACCOUNT).json()
    board_id = ask(board, staff_token, "article", "POST", "boards", {"slug": "attic", "name_ko": "다락", "name_en": "Attic"})[
        "id"
    ]
    post = ask(board, member["token"], "article", "POST", "articles", {"board_id": board_id, "title": "Mine", "content": ""})[
        "id"
    ]
    for token in (member["token"], board.person(18)[1]):
        ask(board, token, "article", "PUT", f"articles/{post}/likes/me")
        ask(board, token, "comment", "POST", "comments", {"article_id": post, "content": "좋아요"})
    services.manage("article", "shell", "--no-imports", "--command", f"post = {post}{RESTATE_LIKES}")

    message = {"id": "attic", "date": "2019-05-04T09:30Z", "author": AUTHOR, "title": "Where I lived"}
    moved_in.import_archive(services, {"board": board_id}, [message])
    (imported,) = {one["id"] for one in board.made("article", "GET", "articles", board_id=board_id)["items"]} - {post}
    ask(board, staff_token, "article", "PUT", f"articles/{imported}/hidden", {"reason": REASON})
    services.manage("web", "shell", "--no-imports", "--command", GIVE)
    wait_until(lambda: decisions(board, member["token"]), "the decision about the imported post")
    services.manage("notification", "shell", "--no-imports", "--command", OUTLIVE)

    staff_id = board.ask("web", "POST", "tokens", {"name": WRITER, "password": PASSWORD}).json()["id"]
    story = {"post": post, "member_id": member["id"], "staff_id": staff_id, "handed_over_at": read_hand_over(services)[2]}
    check(board, services, story)
    return story


def decisions(board: RunningBoard, token: str) -> list[Json]:
    return [one for one in ask(board, token, "notification", "GET", "notifications/all")["items"] if one["kind"] == "decision"]


def read_hand_over(services: Services) -> list[str]:
    return services.manage("notification", "shell", "--no-imports", "--command", READ_HAND_OVER).split()


def restated_likes(board: RunningBoard, post: str) -> list[Json]:
    """The data of the post's `article.likes-counted` events in the log."""
    partitions = [TopicPartition(topic, number, 0) for topic, number in stored.PARTITIONS if topic == "article-topic"]
    with stored.consumer_of_group(board.bootstrap_servers) as consumer:
        count = sum(consumer.get_watermark_offsets(one, TIMEOUT_SECONDS)[1] for one in partitions)
        consumer.assign(partitions)
        events = [json.loads(one.value()) for one in consumer.consume(count, TIMEOUT_SECONDS) if one.key() == post.encode()]
    return [event["data"] for event in events if event["type"] == "article.likes-counted"]


def check(board: RunningBoard, services: Services, story: Json) -> None:
    token = board.ask("web", "POST", "tokens", ACCOUNT).json()["token"]
    # The decision is older than the hand-over, so the member has got it as read.
    assert {(one["reason"], one["read"]) for one in decisions(board, token)} == {(REASON, True)}
    assert read_hand_over(services) == [story["staff_id"], story["member_id"], story["handed_over_at"]]
    if board.bootstrap_servers:  # The dumps of PostgreSQL come without a log.
        likes = restated_likes(board, story["post"])[0]
        assert (likes["like_count"], likes["writer_id"], likes["liked_by_writer"]) == (2, story["member_id"], True)
