"""Lets an account change its name, and keeps the former one reserved."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0013_invitation_message")]

    operations = [
        migrations.AddField("user", "renamed_at", models.DateTimeField(null=True)),
        migrations.AddField("user", "has_name_notice", models.BooleanField(default=False, db_default=False)),
        migrations.CreateModel(
            name="FormerName",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("user", models.ForeignKey("accounts.user", on_delete=models.CASCADE, related_name="former_names")),
                ("name", models.CharField(max_length=20)),
                ("folded_name", models.CharField(max_length=200, db_index=True)),
                ("skeleton", models.CharField(max_length=200, db_index=True)),
                ("plain_name", models.CharField(max_length=200, db_index=True)),
                ("reserved_until", models.DateTimeField()),
            ],
            options={"db_table": "account_former_name"},
        ),
    ]
