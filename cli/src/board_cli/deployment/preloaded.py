"""The modules that a fork server imports once, before it forks the services or the brokers, so that those share the memory.

A module belongs here only if importing it reads no Django setting, starts no thread, and opens nothing; a test checks that. This
rules out models. The code below services/ is left out, so that a restarted process has your edits.
"""

_SERVICEKIT = (
    *("apps", "projections.apps", "db.apps", "ids.apps", "outbox.apps", "service.apps", "upkeep.erasing.apps"),
    *("projections.comparing", "projections.projecting", "consuming.runner", "db.plain_sql", "db.pruning", "db.sqlite_lock"),
    *("service.management.commands.all_in_one", "management.commands.worker"),
    *("outbox.changes", "outbox.waking", "rest.neighbours"),
    *("rest.pagination", "rest.service_key", "runtime.command_line", "runtime.logs", "worker.periodic", "config.public_url"),
    *("consuming.groups", "tasks.jobs", "telemetry.registry", "telemetry.tasks"),
    *("consuming.marks", "outbox.version_notes", "outbox.watermarks", "rest.etags"),
)
MODULES = (
    "django.contrib.admindocs.views",  # for the REST framework
    "django.contrib.auth",
    "django.core.management.commands.migrate",
    "django.core.wsgi",
    "servicekit.db.sqlite.base",
    "django.db.models.sql.compiler",
    "django.middleware.common",
    "django.test",  # for drf-spectacular
    "django.core.paginator",
    "rest_framework.serializers",
    "drf_spectacular.utils",
    "billiard.pool",
    "celery.apps.worker",
    "celery.app.amqp",
    "celery.app.control",
    "celery.backends.base",
    "celery.beat",
    "celery.worker.consumer",
    "celery.worker.components",
    "celery.worker.strategy",
    "celery.events.dispatcher",
    "celery.fixups.django",
    "tinykraft_celery.transport",
    "tinykraft_wire.client.unread_records",
    "tinykraft_wire.client.offers",
    "tinykraft_wire.client.rights",
    "confluent_kafka.admin",
    "encodings.idna",  # for every connection to a host name
    "http.server",
    "jwt",
    "prometheus_client",
    "redis",
    "urllib3",
    *("uvicorn.lifespan.off", "uvicorn.loops.auto", "uvicorn.loops.uvloop"),
    *("celery.app.events", "celery.contrib.django.task", "celery.worker.autoscale", "celery.worker.consumer.delayed_delivery"),
    *("django.db.backends.dummy.base", "django.middleware.security", "django.utils.translation.reloader", "encodings.utf_8_sig"),
    "pkgutil",  # for running manage.py
    "servicekit.config.preloading:import_rest_framework",
    "servicekit.config.preloading:initialize_openssl",
    *(f"servicekit.{name}" for name in _SERVICEKIT),
    *("board_events.catalog", "board_events.fields", "board_rules.excerpts", "board_rules.masks", "board_rules.mentions"),
    *("board_rules.reading.lag", "board_rules.reading.lease", "board_rules.reading.routes", "board_rules.text_limits"),
)
# For web's own fork server, which has set up Django and ends after startup. Web's server and worker both need these.
WEB_MODULES = (
    *("board_web.accounts.admission", "board_web.club.importing.claims", "board_web.forum.mail.approval_mail"),
    *("board_web.accounts.resetting", "board_web.accounts.second_factor", "board_web.accounts.services"),
    *(
        "board_web.kafka.console.offsets.recorder",
        "board_web.kafka.console.snapshots",
        "board_web.shared.live.changes",
        "board_web.shared.live.feed",
    ),
    *("board_web.forum.moderation.removals", "board_web.forum.moderation.reports", "board_web.club.personal.export_files"),
)
# For the brokers' fork server. A broker imports a handler at its first request, and each of the board's brokers needs these.
_HANDLERS = (
    *("api_versions", "consumer_group_heartbeat", "describe_cluster", "describe_configs", "describe_topic_partitions", "fetch"),
    *("find_coordinator", "init_producer_id", "list_offsets", "metadata", "offset_commit", "produce", "share_fetch"),
    *("share_group_heartbeat", "vote"),
)
BROKER_MODULES = (
    *("tinykraft.cli.main", "tinykraft.cli.commands.node.start", "tinykraft.node.monitor", "tinykraft.node.share_state"),
    *("tinykraft.group.consumer.conversion", "tinykraft.group.share.membership", "tinykraft.share.manager"),
    *(f"tinykraft.server.handlers.{name}" for name in _HANDLERS),
)
