"""The thumbnails of pictures."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("pictures", "0002_attachments")]

    operations = [
        migrations.CreateModel(
            name="Thumbnail",
            fields=[
                ("picture", models.OneToOneField("pictures.picture", models.CASCADE, primary_key=True, serialize=False)),
                ("content", models.BinaryField()),
            ],
            options={"db_table": "picture_thumbnail"},
        ),
    ]
