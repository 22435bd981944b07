"""The names of the board's Kafka topics, and their number of partitions."""

ARTICLE_TOPIC = "article-topic"
COMMENT_TOPIC = "comment-topic"
USER_TOPIC = "user-topic"
TOPICS = (ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC)
# The minimum partition count; the variable BOARD_PARTITIONS raises it (ADR 0094). All topics have the same count, so the events
# of one article have the same partition index in each topic.
PARTITIONS = 3
