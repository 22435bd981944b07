"""Creates the tables of imported authors and messages."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("accounts", "0009_set_up")]
    author = [
        ("user", models.OneToOneField("accounts.User", models.CASCADE, primary_key=True, serialize=False)),
        ("key", models.CharField(max_length=32, unique=True)),
        ("name", models.CharField(max_length=60)),
        ("member_id", models.BigIntegerField(null=True)),
        ("due_at", models.DateTimeField(null=True)),
    ]
    entry = [
        ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
        ("key", models.CharField(max_length=32, unique=True)),
        ("reference", models.CharField(max_length=32, db_index=True)),
        ("topic", models.CharField(max_length=32, db_index=True)),
        ("text_id", models.BigIntegerField(unique=True)),
        ("article_id", models.BigIntegerField()),
        ("state", models.CharField(max_length=12)),
    ]
    operations = [migrations.CreateModel("Author", author), migrations.CreateModel("Entry", entry)]  # type: ignore[arg-type]
