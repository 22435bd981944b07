"""Maps former names of this package to their current ones, so that old imports and calls keep working (`tinykraft_wire.aliases`).

A key is "module:name" for a global name, "module:Class.name" for a method, or "module:function(name)" for a parameter.
`upkeep.purging.task.completing_waiting_tasks` is also kept only for released programs.
So are `ACCEPT_SECONDS` and `SILENCE_SECONDS` in `upkeep.republishing`.
"""

ALIASES = {
    "board_cli.clients.people:TIMEOUT_SECONDS": "board_cli.clients.accounts_service:TIMEOUT_SECONDS",
    "board_cli.commands.restore:COMPOSE_COMMAND": "board_cli.deployment.containerized:COMPOSE_RESTORE",
    "board_cli.compose.generator:write": "board_cli.compose.listings:update",
    "board_cli.deployment.containers:is_inside": "board_cli.deployment._retired:is_inside",
    "board_cli.deployment.containers:piped_command": "board_cli.deployment._retired:piped_command",
    "board_cli.deployment.containers:require_offered": "board_cli.deployment._retired:require_offered",
    "board_cli.deployment.containers:require_up": "board_cli.deployment._retired:require_up",
    "board_cli.drills.drill:Drill.__init__(turn)": "lock",
    "board_cli.drills.drill:Drill.tell": "report",
    "board_cli.drills.records:has_open": "board_cli.drills.processes:has_open",
    "board_cli.drills.view:ClusterView.__init__(tell)": "report",
    "board_cli.drills.view:ClusterView.all_brokers_agree(so)": "predicate",
    "board_cli.drills.view:ClusterView.all_say": "all_brokers_agree",
    "board_cli.drills.view:ClusterView.becomes": "poll_until",
    "board_cli.drills.view:ClusterView.poll_until(so)": "predicate",
    "board_cli.drills.view:ClusterView.tell_changes": "report_changes",
    "board_cli.drills.view:has_left": "board_cli.drills.view:has_left_isr",
    "board_cli.drills.view:has_left_isr(look)": "snapshot",
    "board_cli.drills.view:lag_of(look)": "snapshot",
    "board_cli.processes.fork_server:ORDER_BYTES_MAX": "board_cli.processes.fork_server:REQUEST_BYTES_MAX",
    "board_cli.processes.fork_server:Order": "board_cli.processes.fork_server:ForkRequest",
    "board_cli.processes.fork_server:serve(orders)": "requests",
    "board_cli.processes.forks:COPY_SECONDS": "board_cli.processes.forks:FORK_SECONDS",
    "board_cli.processes.forks:FIRST_COPY_SECONDS": "board_cli.processes.forks:FIRST_FORK_SECONDS",
    "board_cli.processes.forks:Forks.settle": "close_startup_servers",
    "board_cli.routes": "servicekit.rest.route_syntax",
    "board_cli.startup.prepare:MANAGE_TIMEOUT_SECONDS": "board_cli.startup.stores:MANAGE_TIMEOUT_SECONDS",
    "board_cli.startup.prepare:make_keys": "board_cli.startup.stores:make_keys",
    "board_cli.startup.prepare:migrate": "board_cli.startup.stores:migrate",
    "board_cli.startup.prepare:name_cluster": "board_cli.startup.stores:name_cluster",
    "board_cli.supervisor.control:Control.interrupt_by(bell)": "wakeup",
    "board_cli.supervisor.http_server:Server.interrupt_by(bell)": "wakeup",
    "board_cli.supervisor.nightly_backups:FREE_BYTES_MIN": "board_cli.upkeep.backups.retention:FREE_BYTES_MIN",
    "board_cli.supervisor.nightly_backups:FREE_SHARE_MIN": "board_cli.upkeep.backups.retention:FREE_SHARE_MIN",
    "board_cli.supervisor.nightly_backups:KEPT": "board_cli.upkeep.backups.retention:KEPT",
    "board_cli.supervisor.nightly_backups:PATTERN": "board_cli.upkeep.backups.retention:PATTERN",
    "board_cli.upkeep.backups.databases:COMPOSE_REMEDIES": "board_cli.deployment.containerized:COMPOSE_REMEDIES",
    "board_cli.upkeep.backups.databases:KUBERNETES_REMEDIES": "board_cli.deployment.containerized:KUBERNETES_REMEDIES",
    "board_cli.upkeep.backups.places:key_directories": "board_cli.deployment._retired:key_directories",
    "board_cli.upkeep.backups.places:layout_of": "board_cli.deployment._retired:layout_of",
    "board_cli.upkeep.backups.places:sync": "board_cli.files:sync",
    "board_cli.upkeep.purging.files:broker_directories": "board_cli.deployment._retired:broker_directories",
    "board_cli.upkeep.uploads:bucket_of": "board_cli.deployment._retired:bucket_of",
}
# Released variables that may still be set, and have no effect (ADR 0148).
IGNORED_VARIABLES = ("BOARD_COMMANDS_TOKEN_FILE",)
