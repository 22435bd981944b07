"""The Celery application, for `celery -A board_web` and `manage.py worker`. Its broker is Kafka.

The tasks are in `tasks.py`.
"""

import os

from servicekit.tasks.jobs import get_celery_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "board_web.settings")
app = get_celery_application()
