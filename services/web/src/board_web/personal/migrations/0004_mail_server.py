"""The mail server that staff set on a page."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("personal", "0003_mail_failures"),
    ]

    operations = [
        migrations.CreateModel(
            name="MailServer",
            fields=[
                ("id", models.SmallIntegerField(primary_key=True, serialize=False)),
                ("host", models.TextField(default="")),
                ("port", models.IntegerField(default=0)),
                ("encryption", models.TextField(default="")),
                ("username", models.TextField(default="")),
                ("password", models.TextField(default="")),
                ("sender", models.TextField(default="")),
                ("place", models.TextField(default="")),
                ("tested", models.TextField(default="")),
            ],
            options={
                "db_table": "mail_server",
            },
        ),
    ]
