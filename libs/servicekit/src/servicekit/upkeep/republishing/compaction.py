"""Asks the cluster whether a topic is compacted, in which case a missing record does not prove that the log was lost."""

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import ConfigResource, ResourceType

from servicekit.consuming.topics import TIMEOUT_SECONDS, Topics


class CompactionAwareTopics(Topics):
    """An admin client that also reads a topic's `cleanup.policy`."""

    def is_compacted(self, topic: str) -> bool:
        """Return False also if this client lacks the ACL DescribeConfigs. Raises KafkaException if the request fails."""
        resource = ConfigResource(ResourceType.TOPIC, topic)
        try:
            with self._admin.use() as admin:
                entries = admin.describe_configs([resource], request_timeout=TIMEOUT_SECONDS)[resource].result()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise
            return False
        return "compact" in entries["cleanup.policy"].value
