"""The names of the board's Kafka topics, and their number of partitions."""

ARTICLE_TOPIC = "article-topic"
COMMENT_TOPIC = "comment-topic"
USER_TOPIC = "user-topic"
TOPICS = (ARTICLE_TOPIC, COMMENT_TOPIC, USER_TOPIC)
# All topics have the same number, so the events of one article are in the partition with the same number in each topic.
PARTITIONS = 3
