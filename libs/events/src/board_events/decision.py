"""The data of `article.decided`, `comment.decided` and `user.decided`. `board_rules.decisions` stores and builds it."""

from typing import Annotated, TypedDict

from board_events.values import Id, Rules, Time

Word = Annotated[str, Rules(pattern="^[a-z_]{1,30}$")]


class Decided(TypedDict):
    """An entry of the moderation log: who decided what, and why."""

    decision_id: Id
    action: Word  # Such as "hide".
    kind: Word  # What `subject_id` identifies: "article", "comment" or "user".
    subject_id: Id
    article_id: Id | None  # The article on whose page the subject is.
    staff_id: Id | None  # None for the operator, who decides on the command line.
    reason: Annotated[str, Rules(max_length=200)]
    created_at: Time
