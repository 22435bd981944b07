"""Creates the table of the pictures that members have uploaded. The files themselves are in Django's storage."""

from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = [migrations.swappable_dependency(settings.AUTH_USER_MODEL)]

    operations = [
        migrations.CreateModel(
            name="Picture",
            fields=[
                ("id", models.CharField(max_length=24, primary_key=True, serialize=False)),
                ("width", models.PositiveIntegerField()),
                ("height", models.PositiveIntegerField()),
                ("ending", models.CharField(max_length=4)),  # The file extension.
                ("stored_bytes", models.PositiveIntegerField()),  # What the files count towards the owner's quota.
                ("created_at", models.DateTimeField()),
                ("seen_at", models.DateTimeField(null=True)),  # When it was last found in a post or comment; null if never.
                ("owner", models.ForeignKey(on_delete=models.CASCADE, related_name="+", to=settings.AUTH_USER_MODEL)),
            ],
            options={"db_table": "picture"},
        ),
    ]
