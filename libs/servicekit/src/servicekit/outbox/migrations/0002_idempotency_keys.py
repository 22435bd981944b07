"""Creates the table of `Idempotency-Key` headers, with which a repeated POST returns the object that the first one created."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_outbox", "0001_initial")]
    operations = [
        migrations.CreateModel(
            name="IdempotencyKey",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("caller_id", models.BigIntegerField()),
                ("key", models.CharField(max_length=255)),
                ("digest", models.CharField(max_length=64)),  # A hash of the request's data.
                ("created_id", models.BigIntegerField()),  # The id of the created object.
                ("created_at", models.DateTimeField(auto_now_add=True)),
            ],
            options={
                "db_table": "idempotency_key",
                "indexes": [models.Index(fields=["created_at"], name="idempotency_key_age")],
                "constraints": [models.UniqueConstraint(fields=("caller_id", "key"), name="idempotency_key_of_caller")],
            },
        ),
    ]
