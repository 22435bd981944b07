"""Creates the table of second factors, and the counter that ends an account's sessions."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0009_set_up")]

    operations = [
        migrations.AddField("user", "session_generation", models.PositiveIntegerField(default=0, db_default=0)),
        migrations.CreateModel(
            name="SecondFactor",
            fields=[
                ("user", models.OneToOneField("accounts.user", models.CASCADE, primary_key=True, serialize=False)),
                ("secret", models.TextField()),
                ("last_step", models.BigIntegerField()),
                ("recovery_hashes", models.TextField()),
                ("may_download", models.BooleanField(default=False)),
            ],
            options={"db_table": "account_second_factor"},
        ),
    ]
