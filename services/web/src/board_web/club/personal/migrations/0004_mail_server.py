"""Creates the table for the SMTP settings that staff enter on the settings page. It has at most one row."""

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
                ("password", models.TextField(default="")),  # Encrypted with Fernet.
                ("sender", models.TextField(default="")),
                ("place", models.TextField(default="")),  # The deployment that saved the row; a copy of it sends no mail.
                ("tested", models.TextField(default="")),  # A hash of the settings that last sent a test message.
            ],
            options={"db_table": "mail_server"},
        ),
    ]
