"""The Celery application, for `celery -A article` and `manage.py worker`. Its broker is Kafka.

This service has no tasks yet. services/README.md says how to add one.
"""

import os

from servicekit.tasks.jobs import get_celery_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "article.settings")
app = get_celery_application()
