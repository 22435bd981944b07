"""The tables of the index. They have no models: a rebuild replaces them, and a backup leaves them out."""

from django.db import migrations

from search.tables import LIVE


class Migration(migrations.Migration):
    operations = [migrations.RunPython(lambda *_: LIVE.create(), lambda *_: LIVE.drop())]
