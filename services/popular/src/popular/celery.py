"""The Celery application, for `celery -A popular` and for our own `manage.py jobs`. Its broker is the Kafka cluster.

The tasks are in `tasks.py`, and the setting JOBS has their schedule.
"""

import os

from servicekit.tasks.jobs import get_celery_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "popular.settings")
app = get_celery_application()
