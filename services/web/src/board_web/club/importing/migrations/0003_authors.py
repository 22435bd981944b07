"""Lets an address have several authors, and remembers which authors are being imported or were erased."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("importing", "0002_repairs")]
    operations = [
        migrations.AddField("author", "address_key", models.CharField(max_length=32, default="", db_default="", db_index=True)),
        migrations.AddField("author", "is_importing", models.BooleanField(default=False, db_default=False)),
        migrations.CreateModel(
            "ErasedAuthor",
            [
                ("key", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("address_key", models.CharField(max_length=32, db_index=True)),
            ],
        ),
    ]
