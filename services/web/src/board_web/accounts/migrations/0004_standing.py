"""Adds suspensions, token revocations, the sign-up mode and invitations."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0003_skeleton"),
    ]

    operations = [
        migrations.CreateModel(
            name="Revocation",
            fields=[
                ("user_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("generation", models.PositiveIntegerField()),  # The user's tokens with a lower number are revoked.
                ("revoked_at", models.DateTimeField()),
            ],
            options={
                "db_table": "account_revocation",
            },
        ),
        migrations.CreateModel(
            name="SignUpMode",
            fields=[
                ("only", models.PositiveSmallIntegerField(default=1, primary_key=True, serialize=False)),  # Always 1: one row.
                ("mode", models.CharField(max_length=20)),  # "open", "invitation" or "closed".
            ],
            options={
                "db_table": "account_sign_up_mode",
            },
        ),
        migrations.AddField(
            model_name="user",
            name="suspended_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="user",
            name="suspended_reason",
            field=models.CharField(db_default="", default="", max_length=200),
        ),
        migrations.AddField(
            model_name="user",
            name="suspended_until",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="user",
            name="token_generation",  # Every token carries this number. Incrementing it revokes them.
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
        migrations.AlterField(
            model_name="firststaff",  # Records who became staff by signing up first. The row now outlives that account.
            name="user",
            field=models.OneToOneField(null=True, on_delete=django.db.models.deletion.SET_NULL, to=settings.AUTH_USER_MODEL),
        ),
        migrations.CreateModel(
            name="Invitation",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("digest", models.CharField(max_length=64, unique=True)),  # The SHA-256 of the code in the invitation's link.
                ("note", models.CharField(max_length=60)),
                ("makes_staff", models.BooleanField(default=False)),
                ("expires_at", models.DateTimeField()),
                (
                    "created_by",
                    models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, to=settings.AUTH_USER_MODEL),
                ),
            ],
            options={
                "db_table": "account_invitation",
            },
        ),
    ]
