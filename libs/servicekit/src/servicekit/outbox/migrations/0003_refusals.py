"""Adds to the outbox, for an event that Kafka refuses, the name of the error (`refusal`) and the time of the next try."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_outbox", "0002_idempotency_keys")]
    operations = [
        migrations.AddField("outboxevent", "refusal", models.CharField(max_length=64, default="", db_default="")),
        migrations.AddField("outboxevent", "retry_at", models.DateTimeField(null=True)),
        migrations.AddIndex(
            "outboxevent",
            models.Index(fields=["topic", "key"], name="outbox_refused", condition=models.Q(retry_at__isnull=False)),
        ),
    ]
