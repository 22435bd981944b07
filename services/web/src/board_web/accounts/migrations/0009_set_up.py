"""The link that creates the first staff account."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0008_names_in_any_script")]

    operations = [
        migrations.CreateModel(
            name="SetUp",
            fields=[
                ("only", models.PositiveSmallIntegerField(default=1, primary_key=True, serialize=False)),
                ("digest", models.CharField(max_length=64)),
                ("expires_at", models.DateTimeField()),
            ],
            options={"db_table": "account_set_up"},
        ),
    ]
