"""Lets an invitation be for one person of a member list."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0010_second_factor")]

    operations = [
        migrations.AddField("invitation", "delivery", models.CharField(max_length=8, default="", db_default="")),
        migrations.AddField("invitation", "email", models.CharField(max_length=254, default="", db_default="")),
        migrations.AddField("invitation", "language", models.CharField(max_length=16, default="", db_default="")),
        migrations.AddField("invitation", "due_at", models.DateTimeField(null=True)),
        migrations.AddField("invitation", "failure", models.TextField(null=True)),
    ]
