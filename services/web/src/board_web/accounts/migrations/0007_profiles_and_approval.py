"""Adds member profiles, the approval of new accounts by staff (`is_waiting` until then), and invitations for several people."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("accounts", "0006_sign_up_variable"),)

    operations = (
        migrations.AddField("user", "is_waiting", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("user", "invitation_note", models.CharField(max_length=60, default="", db_default="")),
        migrations.AddField("signupmode", "needs_approval", models.BooleanField(default=False, db_default=False)),
        migrations.AddField("invitation", "uses_left", models.PositiveIntegerField(default=1, db_default=1)),
        migrations.CreateModel(
            name="Profile",
            fields=[
                ("user", models.OneToOneField(on_delete=models.CASCADE, primary_key=True, serialize=False, to="accounts.user")),
                ("about", models.CharField(default="", max_length=300)),
                ("picture", models.BinaryField(default=b"")),
                ("picture_hash", models.CharField(default="", max_length=16)),  # Part of the picture's URL, to bypass caches.
            ],
            options={"db_table": "account_profile"},
        ),
    )
