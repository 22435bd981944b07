"""Lets an invitation be for one person of a member list."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0010_second_factor")]

    operations = [
        migrations.AddField("invitation", name, models.CharField(max_length=length, default="", db_default=""))
        for name, length in (("delivery", 8), ("email", 254), ("language", 16))
    ]
