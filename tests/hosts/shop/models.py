"""The rows by which the test sees what was committed and what was handled."""

from django.db import models


class Order(models.Model):
    name = models.CharField(max_length=20)


class Parcel(models.Model):
    """It has no unique constraint, so an order that is handled twice has two parcels."""

    name = models.CharField(max_length=20)
