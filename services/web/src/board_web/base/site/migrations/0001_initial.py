"""Creates the single-row table of the site's settings: its name, its tagline and its rules for members."""

from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    operations = [
        migrations.CreateModel(
            name="Site",
            fields=[
                ("id", models.SmallIntegerField(default=1, primary_key=True, serialize=False)),
                ("name", models.CharField(default="board", max_length=40)),
                ("tagline", models.CharField(default="", max_length=200)),
                ("rules", models.TextField(default="")),
            ],
            options={"db_table": "site"},
        ),
    ]
