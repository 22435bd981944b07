"""The relay, which sends the outbox's rows to Kafka and to Celery, and marks them as sent. `manage.py worker` runs it.

`relay` has the loop, `selection` chooses the next rows, and `delivery` calls Kafka's `produce`.
"""
