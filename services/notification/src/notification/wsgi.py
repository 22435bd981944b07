"""The WSGI application, for `manage.py web`, `manage.py runserver` and `gunicorn notification.wsgi`."""

import os

from servicekit.rest.wsgi import get_wsgi_application

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "notification.settings")
application = get_wsgi_application()
