"""The Celery application, for `celery -A read_view` and for our own `manage.py jobs`. Its broker is the Kafka cluster.

The tasks are in `tasks.py`, and the setting JOBS has their schedule.
"""

import os

from servicekit.tasks.jobs import get_celery_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "read_view.settings")
app = get_celery_application()
