"""A team's Django project as in docs/outbox.md and docs/celery.md, with no setting about durability.

It runs as two services, each with its own database and consumer group. The variables SHOP_* configure it.
"""
