"""Removes the setting `keeps_comments`. Its column stays, because 1.4.0 reads it during a rolling upgrade."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("article", "0018_site_origin")]

    operations = [migrations.SeparateDatabaseAndState(state_operations=[migrations.RemoveField("site", "keeps_comments")])]
