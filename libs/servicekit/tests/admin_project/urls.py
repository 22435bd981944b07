"""The default admin site, and one of the project's own."""

from django.contrib import admin
from django.urls import path
from servicekit.inbox.admin import DeadLetterAdmin
from servicekit.inbox.models import DeadLetter

support = admin.AdminSite(name="support")
support.register(DeadLetter, DeadLetterAdmin)
urlpatterns = [path("admin/", admin.site.urls), path("support/", support.urls)]
