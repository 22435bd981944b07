"""Events of the comment service, on comment-topic. Owned by that service.

The aggregate is all comments of one article (`article-comments`): its version grows with each created, changed or
deleted comment, and every event carries the absolute count.

A comment that staff hide is `comment.deleted` to its readers, and `comment.created` again when it is restored.
`comment.decided` is a row of the log of decisions: who decided what, and why. Its subject is the decision.
"""

SOURCE = "board/comment"
COMMENTS = "article-comments"
CREATED, UPDATED, DELETED = "comment.created", "comment.updated", "comment.deleted"
DECISION, DECIDED = "decision", "comment.decided"
# Published by a republish only: how many comments there are, and when the newest was written, even if it is deleted.
COUNTED = "comment.counted"
