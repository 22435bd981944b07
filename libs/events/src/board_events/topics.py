"""Topics of the board: names and sizes."""

ARTICLE_TOPIC = "article-topic"
COMMENT_TOPIC = "comment-topic"
USER_TOPIC = "user-topic"
TOPICS = (ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC)
# The same for all topics, so that an article's likes and comments are in partitions of the same number.
PARTITIONS = 3
