# The guide is docs/kubernetes.md. The requests fit a trial on one node with two cores; raise them for real traffic.
# To change a `storage.size` later, see "Grow a volume" there.

# A parent chart may name this value in the `condition` of its dependency. The chart itself ignores it.
enabled: true

# The images of `docker compose build`: REPOSITORY/web:TAG, REPOSITORY/broker:TAG, and so on.
image:
  repository: board
  # By default the chart's version.
  tag: ""
  # By default Never for the repository `board`, because docker.io/board is not ours, and otherwise IfNotPresent.
  pullPolicy: ""
  pullSecrets: []

# The address under which people reach the board, such as https://board.example.org.
publicUrl: ""
# The addresses or networks from which the ingress controller connects. The board trusts their X-Forwarded-* headers.
proxies: []
# The partitions of each event topic, and so the most workers of a service that can share the work. It can only be raised.
partitions: 3
# Keeps the services stopped and the databases empty, for `board restore`.
restoring: false

# `replicas` counts web processes, and `workers` the processes that relay and consume events. `database` and `jobs` repeat the
# service's pyproject.toml. A service may also have `resources`, `workerResources`, `env`, `envFrom`, and `autoscaling` or
# `workerAutoscaling`, such as { minReplicas: 2, maxReplicas: 6, targetCPUUtilizationPercentage: 70 }.
services:
  web: { replicas: 2, workers: 1, database: true }
  article: { replicas: 1, workers: 1, database: true }
  comment: { replicas: 1, workers: 1, database: true }
  popular: { replicas: 1, workers: 1, jobs: true }
  read-view: { replicas: 1, workers: 1, jobs: true }
  search: { replicas: 1, workers: 1, database: true }
  notification: { replicas: 1, workers: 1, database: true }

# The default for web processes.
resources:
  requests: { cpu: 40m, memory: 128Mi }
# The default for workers, and the resources of Jobs and of the commands' pod.
workerResources:
  requests: { cpu: 10m, memory: 96Mi }

# These four apply to services, Jobs and commands. The variables are listed in docs/commands.md.
env: {}
envFrom: []
extraVolumes: []
extraVolumeMounts: []

# For all pods but those of PostgreSQL and Valkey. A change restarts the services, the commands' pod and the brokers.
podAnnotations: {}
nodeSelector: {}
tolerations: []
# An existing service account for the pods, such as one with a cloud identity for S3. Its API token is not mounted.
serviceAccount:
  name: ""

# The chart generates both Secrets once, unless you name your own.
keys:
  # A Secret with private.pem, public.pem and secret, as in the directory `keys` of a backup.
  existingSecret: ""
passwords:
  # A Secret with postgres, valkey, and a key for each service with a database. Use only letters and digits.
  existingSecret: ""

kafka:
  # At least 3. The first three brokers are also the controllers.
  replicas: 3
  # The bytes per second that a broker may copy after `replicas` has changed.
  throttle: 20000000
  # Broker settings by Kafka's names.
  config:
    auto.create.topics.enable: false
    default.replication.factor: 3
    min.insync.replicas: 2
    # Fsync before acknowledging. This is our broker's default, but not Apache Kafka's.
    log.flush.interval.messages: 1
    offsets.topic.replication.factor: 3
    transaction.state.log.replication.factor: 3
    transaction.state.log.min.isr: 2
    share.coordinator.state.topic.replication.factor: 3
    share.coordinator.state.topic.min.isr: 2
    share.coordinator.state.topic.num.partitions: 3
    group.initial.rebalance.delay.ms: 0
    # The partitions of a killed worker wait this long for another; Kafka's default is 45 s.
    group.consumer.session.timeout.ms: 10000
    group.consumer.min.session.timeout.ms: 10000
    group.consumer.heartbeat.interval.ms: 2000
    group.consumer.min.heartbeat.interval.ms: 2000
    group.consumer.assignment.interval.ms: 0
    # A purge waits for this check.
    log.retention.check.interval.ms: 10000
  storage: { size: 10Gi, className: "" }
  resources:
    requests: { cpu: 50m, memory: 128Mi }
  external:
    # HOST:PORT, with commas between. If it is set, the chart runs no brokers.
    bootstrapServers: ""
    # For TLS and SASL, a Secret with client.properties and the files that it names. It is mounted at /secrets/kafka.
    existingSecret: ""

postgresql:
  image: postgres:17
  # The most connections that one process opens.
  poolSize: 4
  maxConnections: 300
  storage: { size: 10Gi, className: "" }
  resources:
    requests: { cpu: 100m, memory: 256Mi }
  external:
    # A Secret with a URL for each service with a database, under the service's name. If it is set, the chart runs no PostgreSQL.
    existingSecret: ""

valkey:
  maxmemory: 1gb
  storage: { size: 5Gi, className: "" }
  resources:
    requests: { cpu: 50m, memory: 128Mi }
  external:
    # A Secret with the key `url`: redis://, rediss:// or redis+sentinel://. If it is set, the chart runs no Valkey.
    existingSecret: ""

uploads:
  s3:
    # s3://BUCKET/PREFIX. Without it, the uploads are on the volume `data`.
    url: ""
    endpoint: ""
    region: ""
    # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    existingSecret: ""

# The volume of the uploads, and of the commands' locks and records. With ReadWriteOnce, the pods that mount it share one node.
data:
  accessMode: ReadWriteOnce
  storage: { size: 10Gi, className: "" }

# The schedules are in the time zone of the cluster. A suspended CronJob can still be started by hand.
purge:
  schedule: "0 19 * * *"
  suspend: false
backup:
  schedule: "0 21 * * *"
  suspend: false
  # How many backups stay on their volume.
  keep: 7
  storage: { size: 20Gi, className: "" }

# It needs `publicUrl`, which gives the host, and `proxies`.
ingress:
  enabled: false
  className: ""
  # An access log would contain secret links. For other controllers and for error logs, see docs/kubernetes.md.
  annotations: { nginx.ingress.kubernetes.io/enable-access-log: "false" }
  tlsSecret: ""

# The brokers have no logins, so only the pods of this release may reach them.
networkPolicy:
  enabled: true
  # The peers that may reach web and the services' own APIs, such as the ingress controller. If it is empty, everybody may reach web alone.
  httpFrom: []
  # The peers that may scrape the metrics. If it is empty, nobody may.
  metricsFrom: []
