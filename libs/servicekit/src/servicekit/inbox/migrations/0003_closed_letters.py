"""Creates the table of dead letters (failed events) that were replayed or dropped. `digest` hashes a letter's place in Kafka."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0002_topic_ids_and_sources")]
    operations = [
        migrations.CreateModel(
            name="ClosedLetter",
            fields=[
                ("digest", models.CharField(max_length=64, primary_key=True, serialize=False)),
                ("closed_at", models.DateTimeField(auto_now_add=True)),
            ],
            options={"db_table": "closed_letter"},
        ),
    ]
