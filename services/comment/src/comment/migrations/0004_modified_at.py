"""Adds `modified_at`, the time of the last edit, to comments."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0003_last_comment_at")]
    operations = [migrations.AddField(model_name="comment", name="modified_at", field=models.DateTimeField(null=True))]
