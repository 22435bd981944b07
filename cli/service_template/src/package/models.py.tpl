"""The service's own table. After a change, run ./board makemigrations $name."""

from django.db import models


class Article(models.Model):
    id = models.BigIntegerField(primary_key=True)
    version = models.BigIntegerField()
    words = models.IntegerField(null=True)  # None if the article is deleted or hidden.
