"""The names of the events about comments, on comment-topic. The comment service publishes them.

All comments of one article are one aggregate (one versioned unit), `article-comments`, keyed by the article's id. Its version
grows with each created, edited or deleted comment, and every event carries the total number of comments.

When staff hide a comment, consumers get `comment.deleted`. When staff restore it, they get `comment.created` again.
`comment.decided` is an entry of the moderation log: who decided what, and why. Its subject is the decision.
"""

SOURCE = "board/comment"
COMMENTS = "article-comments"
CREATED, UPDATED, DELETED = "comment.created", "comment.updated", "comment.deleted"
DECISION, DECIDED = "decision", "comment.decided"
# Only a republish (which writes the database's current state to Kafka again) sends this. It has the count and the latest time.
COUNTED = "comment.counted"
