"""The names of the board's Kafka topics, and their number of partitions."""

ARTICLE_TOPIC = "article-topic"
COMMENT_TOPIC = "comment-topic"
USER_TOPIC = "user-topic"
TOPICS = (ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC)
# The number that every board has at least; BOARD_PARTITIONS raises it (ADR 0094). All topics have the same number, so the events
# of one article are in the partition with the same number in each topic.
PARTITIONS = 3
