"""Lets an app stay logged in."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0014_former_names")]

    operations = [
        migrations.CreateModel(
            name="RefreshToken",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("user", models.ForeignKey("accounts.user", on_delete=models.CASCADE, related_name="refresh_tokens")),
                ("digest", models.CharField(max_length=64, unique=True)),
                ("generation", models.PositiveIntegerField()),
                ("app_name", models.CharField(max_length=60)),
                ("created_at", models.DateTimeField()),
                ("last_used_at", models.DateTimeField()),
            ],
            options={"db_table": "account_refresh_token"},
        ),
    ]
