# The board in containers. Start it, fill it, and open http://127.0.0.1:8000:
#   docker compose up --build --wait
#   docker compose run --rm board seed
# With BOARD_EXTRAS=0, only the core runs, without search and notification.
# This needs Compose 2.26 or newer, but not 2.32.0 or 2.32.1, which silently ignore the start order (`depends_on`).
#
#   article --> article-topic --+--> popular
#                               |
#   comment --> comment-topic --+--> read-view
#
# `extends` takes a container's details, such as its environment and its logging, from deploy/compose/.
# docs/compose.md lists the variables. `docker compose config article` prints the result.

# Each clone has its own data and images, because the project is named after its path: /home/ann/board gives board-in-homeannboard.
# To run two clones at once, give one other ports (28000 for 8000, and so on) with BOARD_NUMBER=2 in its file .env.
# Compose 2.26.0 reads this line twice, and the second time accepts only the name that it has made of it the first time.
name: ${COMPOSE_PROJECT_NAME:-board${BOARD_NUMBER:-}-in-${PWD:-an-unknown-directory}}

# KAFKA_MIN_INSYNC_REPLICAS is Kafka's setting min.insync.replicas, and so on.
x-kafka-settings: &kafka-settings
  CLUSTER_ID: Ym9hcmQtZGVtby1jbHVzdA
  # Each node stores partitions, and votes on the cluster's metadata (KRaft).
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker-1:29093,2@broker-2:29093,3@broker-3:29093
  # Containers connect to PLAINTEXT, and programs on your machine to EXTERNAL. A client is then told the advertised
  # addresses of that listener, and must be able to reach them. So inside a container, use broker-1:19092.
  KAFKA_LISTENERS: PLAINTEXT://:19092,EXTERNAL://:9092,CONTROLLER://:29093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  # Every partition has a replica on each broker, and a write needs two of them. So any one broker may fail.
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "3"
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "3"
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "2"
  # Fsync before acknowledging, since a power cut hits all three brokers. This is our broker's default, but not Apache Kafka's.
  KAFKA_LOG_FLUSH_INTERVAL_MESSAGES: "1"

x-kafka-client: &kafka-client
  KAFKA_BOOTSTRAP_SERVERS: broker-1:19092,broker-2:19092,broker-3:19092

x-conditions:
  - &healthy { condition: service_healthy }
  - &started { condition: service_started }
  - &completed { condition: service_completed_successfully }
  # Brokers and Valkey read their passwords only when they start.
  - &after-secrets { secrets: { condition: service_healthy, restart: true } }

# deploy/compose/scripts/probe.sh explains the long timeout.
x-health: &health { interval: 3s, timeout: 65m, retries: 40, start_period: 60s }

# `<<: *server` copies these keys into a container (a YAML merge key). A service's `command` is one of its manage.py.
x-roles:
  - &broker
    extends: { file: deploy/compose/infrastructure.yml, service: "broker${BROKER_IMAGE:+-from-a-registry}" }
    image: ${BROKER_IMAGE:-board/broker:${COMPOSE_PROJECT_NAME}}
    depends_on: *after-secrets
  - &server
    extends: { file: deploy/compose/base.yml, service: service }
    command: [web, --host, 0.0.0.0, --port, "8000"]
    healthcheck: { <<: *health, test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/readyz.sh, "8000"] }
    restart: unless-stopped
    stop_grace_period: 15s
  - &worker
    <<: *server
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    healthcheck: { <<: *health, test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/worker-health.sh, "8010"] }
    init: true # The health check kills a frozen worker, which it could not do to the container's first process.

services:
  # The brokers. With BROKER_IMAGE=apache/kafka:4.3.1 they are Apache Kafka, and nothing else changes.
  broker-1:
    <<: *broker
    hostname: broker-1
    environment:
      <<: *kafka-settings
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-1:19092,EXTERNAL://127.0.0.1:${BROKER_PORT:-${BOARD_NUMBER:-}9092}
    volumes: [broker-1:/var/lib/kafka/data]
    ports:
      - 127.0.0.1:${BROKER_PORT:-${BOARD_NUMBER:-}9092}:9092
      - 127.0.0.1:${BROKER_METRICS_PORT:-${BOARD_NUMBER:-}9404}:9404

  broker-2:
    <<: *broker
    hostname: broker-2
    environment:
      <<: *kafka-settings
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-2:19092,EXTERNAL://127.0.0.1:${BROKER_2_PORT:-${BOARD_NUMBER:-}9093}
    volumes: [broker-2:/var/lib/kafka/data]
    ports:
      - 127.0.0.1:${BROKER_2_PORT:-${BOARD_NUMBER:-}9093}:9092
      - 127.0.0.1:${BROKER_2_METRICS_PORT:-${BOARD_NUMBER:-}9405}:9404

  broker-3:
    <<: *broker
    hostname: broker-3
    environment:
      <<: *kafka-settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-3:19092,EXTERNAL://127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}
    volumes: [broker-3:/var/lib/kafka/data]
    ports:
      - 127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}:9092
      - 127.0.0.1:${BROKER_3_METRICS_PORT:-${BOARD_NUMBER:-}9406}:9404

  # A service is one Django project in services/, and one image. All wait for `topics`, which creates the topics and exits.

  # Stores a post and its event in one PostgreSQL transaction (the outbox pattern).
  article:
    <<: *server
    image: board/article:${COMPOSE_PROJECT_NAME}
    environment: &article-environment
      <<: *kafka-client
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes: &article-volumes [public-keys:/keys/public:ro, article-client:/secrets:ro, article-password:/passwords/article:ro]
    depends_on: &article-needs { topics: *completed, article-migrate: *completed, valkey: *healthy, web-keys: *completed }
    ports: ["127.0.0.1:${ARTICLE_PORT:-${BOARD_NUMBER:-}8001}:8000"]

  # Publishes the outbox to article-topic.
  article-worker:
    <<: *worker
    image: board/article:${COMPOSE_PROJECT_NAME}
    environment: *article-environment
    volumes: *article-volumes
    depends_on: *article-needs

  # Stores comments in the same way, in a database of its own.
  comment:
    <<: *server
    image: board/comment:${COMPOSE_PROJECT_NAME}
    environment: &comment-environment
      <<: *kafka-client
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes: &comment-volumes [public-keys:/keys/public:ro, comment-client:/secrets:ro, comment-password:/passwords/comment:ro]
    depends_on: &comment-needs { topics: *completed, comment-migrate: *completed, valkey: *healthy, web-keys: *completed }
    ports: ["127.0.0.1:${COMMENT_PORT:-${BOARD_NUMBER:-}8002}:8000"]

  # Publishes the outbox to comment-topic.
  comment-worker:
    <<: *worker
    image: board/comment:${COMPOSE_PROJECT_NAME}
    environment: *comment-environment
    volumes: *comment-volumes
    depends_on: *comment-needs

  # Serves the ranking of popular posts from Valkey.
  popular:
    <<: *server
    image: board/popular:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: popular }, tags: ["board${BOARD_NUMBER:-}/popular:1.4.0"] }
    # Drills (failure experiments) stop this service through a parent process.
    entrypoint: &below-a-parent [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    environment: *kafka-client
    volumes: &popular-volumes [public-keys:/keys/public:ro, popular-client:/secrets:ro, drill-key:/drill-key:ro]
    depends_on: { topics: *completed, valkey: *healthy, web-keys: *completed }
    ports: ["127.0.0.1:${POPULAR_PORT:-${BOARD_NUMBER:-}8003}:8000"]

  # Consumes both topics as the group popular, and updates the ranking.
  popular-worker:
    <<: *worker
    image: board/popular:${COMPOSE_PROJECT_NAME}
    entrypoint: *below-a-parent
    environment: *kafka-client
    volumes: *popular-volumes
    depends_on: { topics: *completed, valkey: *healthy, web-keys: *completed, popular: *started }

  # Serves posts and lists with their counts from Valkey (the read model of CQRS).
  read-view:
    <<: *server
    image: board/read-view:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: read-view }, tags: ["board${BOARD_NUMBER:-}/read-view:1.4.0"] }
    environment: *kafka-client
    volumes: [public-keys:/keys/public:ro, read-view-client:/secrets:ro]
    depends_on: { topics: *completed, valkey: *healthy, web-keys: *completed }
    ports: ["127.0.0.1:${READ_VIEW_PORT:-${BOARD_NUMBER:-}8004}:8000"]

  # Consumes both topics as the group read-view, and updates the read model.
  read-view-worker:
    <<: *worker
    image: board/read-view:${COMPOSE_PROJECT_NAME}
    entrypoint: *below-a-parent
    environment: *kafka-client
    volumes: [public-keys:/keys/public:ro, read-view-client:/secrets:ro, drill-key:/drill-key:ro]
    depends_on: { topics: *completed, valkey: *healthy, web-keys: *completed, read-view: *started }

  # The stores, and the container that gives them and the brokers their scripts.
  postgres:
    extends: { file: deploy/compose/infrastructure.yml, service: postgres }
    depends_on: { board-scripts: *completed }
  valkey:
    extends: { file: deploy/compose/infrastructure.yml, service: valkey }
    depends_on: *after-secrets
  board-scripts:
    extends: { file: deploy/compose/infrastructure.yml, service: board-scripts }
    depends_on: &own-board { clone-check: *completed }

  # Stops the start if the project is not this clone's board. `docker compose logs clone-check` then says what to do.
  clone-check:
    extends: { file: deploy/compose/infrastructure.yml, service: clone-check }
    volumes: [clone:/board, "./deploy:/clone/deploy:ro,z", "./deploy/compose/projects:/clone/projects:z"]

  # docker compose run --rm kafka kafka-topics.sh --bootstrap-server broker-1:19092 --list
  kafka:
    extends: { file: deploy/compose/infrastructure.yml, service: kafka }
    profiles: [commands]
    depends_on: *own-board

  # Runs a program of examples/, as you have saved it: docker compose run --rm example read_articles.py
  example:
    extends: { file: deploy/compose/infrastructure.yml, service: example }
    profiles: [commands]
    environment: *kafka-client
    volumes: ["./examples:/examples:ro,z"]
    depends_on: *own-board

  # The broker that the drill new-broker adds and removes again. At all other times this container runs no broker.
  broker-4:
    extends: { file: deploy/compose/infrastructure.yml, service: spare-node }
    hostname: broker-4
    environment:
      <<: *kafka-settings
      KAFKA_NODE_ID: "4"
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-4:19092
      KAFKA_LOG_DIRS: /var/lib/kafka/data/log
    volumes: [broker-4:/var/lib/kafka/data]
    depends_on: *after-secrets

  # Below: written by `./board compose` from the table [tool.board] of each service's pyproject.toml.

  web-keys:
    extends: { file: deploy/compose/base.yml, service: service }
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/keys.sh]
    image: board/web:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: web }, tags: ["board${BOARD_NUMBER:-}/web:1.4.0"] }
    environment: &pages-environment
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
      # Only web and the commands get the keys that sign tokens and cookies, and the login for a bucket in BOARD_UPLOADS.
      TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
      DJANGO_SECRET_KEY_FILE: /keys/private/secret
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_ENDPOINT_URL:
      AWS_DEFAULT_REGION:
      AWS_REQUEST_CHECKSUM_CALCULATION:
      AWS_RESPONSE_CHECKSUM_VALIDATION:
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
      - ledger:/data/ledger
    depends_on: { secrets: *healthy }

  web-migrate:
    extends: { file: deploy/compose/base.yml, service: service }
    command: [migrate, --no-input]
    image: board/web:${COMPOSE_PROJECT_NAME}
    environment:
      <<: *pages-environment
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
    depends_on: { secrets: *healthy, databases: *completed, web-keys: *completed }

  web:
    <<: *server
    image: board/web:${COMPOSE_PROJECT_NAME}
    environment:
      <<: *pages-environment
      BOARD_COMPOSE_EXTRAS: ${BOARD_EXTRAS:-1}
      # The mail server's address has a password, so no other service gets it.
      BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
      BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}
      # The pages start drills through the container `drills`. It writes the token only while drills are on.
      BOARD_CONTROL_URL: http://drills:8016
      BOARD_CONTROL_TOKEN_FILE: /data/run/control-token
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }
    ports: ["${WEB_ADDRESS:-127.0.0.1}:${WEB_PORT:-${BOARD_NUMBER:-}8000}:8000"]

  web-worker:
    <<: *worker
    image: board/web:${COMPOSE_PROJECT_NAME}
    environment:
      <<: *pages-environment
      BOARD_COMPOSE_EXTRAS: ${BOARD_EXTRAS:-1}
      # The mail server's address has a password, so no other service gets it.
      BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
      BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}
      # The pages start drills through the container `drills`. It writes the token only while drills are on.
      BOARD_CONTROL_URL: http://drills:8016
      BOARD_CONTROL_TOKEN_FILE: /data/run/control-token
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  article-migrate:
    extends: { file: deploy/compose/base.yml, service: service }
    command: [migrate, --no-input]
    image: board/article:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: article }, tags: ["board${BOARD_NUMBER:-}/article:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - article-client:/secrets:ro
      - article-password:/passwords/article:ro
    depends_on: { secrets: *healthy, databases: *completed }

  comment-migrate:
    extends: { file: deploy/compose/base.yml, service: service }
    command: [migrate, --no-input]
    image: board/comment:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: comment }, tags: ["board${BOARD_NUMBER:-}/comment:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - comment-client:/secrets:ro
      - comment-password:/passwords/comment:ro
    depends_on: { secrets: *healthy, databases: *completed }

  popular-jobs:
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]
    image: board/popular:${COMPOSE_PROJECT_NAME}
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started, republish: *completed }

  read-view-jobs:
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]
    image: board/read-view:${COMPOSE_PROJECT_NAME}
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started, republish: *completed }

  search-migrate:
    extends: { file: deploy/compose/base.yml, service: service }
    command: [migrate, --no-input]
    image: board/search:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: search }, tags: ["board${BOARD_NUMBER:-}/search:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { secrets: *healthy, databases: *completed }

  search:
    <<: *server
    image: board/search:${COMPOSE_PROJECT_NAME}
    deploy: { replicas: "${BOARD_EXTRAS:-1}" }
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }
    ports: ["127.0.0.1:${SEARCH_PORT:-${BOARD_NUMBER:-}8005}:8000"]

  search-worker:
    <<: *worker
    image: board/search:${COMPOSE_PROJECT_NAME}
    deploy: { replicas: "${BOARD_EXTRAS:-1}" }
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }

  notification-migrate:
    extends: { file: deploy/compose/base.yml, service: service }
    command: [migrate, --no-input]
    image: board/notification:${COMPOSE_PROJECT_NAME}
    build: { context: ., target: service, args: { MEMBER: notification }, tags: ["board${BOARD_NUMBER:-}/notification:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { secrets: *healthy, databases: *completed }

  notification:
    <<: *server
    image: board/notification:${COMPOSE_PROJECT_NAME}
    deploy: { replicas: "${BOARD_EXTRAS:-1}" }
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }
    ports: ["127.0.0.1:${NOTIFICATION_PORT:-${BOARD_NUMBER:-}8007}:8000"]

  notification-worker:
    <<: *worker
    image: board/notification:${COMPOSE_PROJECT_NAME}
    deploy: { replicas: "${BOARD_EXTRAS:-1}" }
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }

  # Writes the certificates and passwords into a volume for each recipient. Brokers and Valkey are replaced together with this
  # container, so it has no service's code, and knows only the built-in services.
  secrets:
    extends: { file: deploy/compose/base.yml, service: ours }
    build: { context: ., target: secrets }
    image: board/secrets:${COMPOSE_PROJECT_NAME}
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/secrets.sh]
    init: true
    restart: unless-stopped
    environment:
      BOARD_SECURE: ${BOARD_SECURE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
    volumes:
      - private-keys:/keys/private
      - authority-secrets:/secrets/authority
      - brokers-secrets:/secrets/brokers
      - valkey-secrets:/secrets/valkey
      - admin-secrets:/secrets/admin
      - web-client:/secrets/services/web
      - article-client:/secrets/services/article
      - comment-client:/secrets/services/comment
      - popular-client:/secrets/services/popular
      - read-view-client:/secrets/services/read-view
      - search-client:/secrets/services/search
      - notification-client:/secrets/services/notification
    depends_on: { board-scripts: *completed }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /tmp/written]

  # Sets the ACLs, and writes the logins of added services into their volumes.
  acls: &kafka-setup
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/topics:${COMPOSE_PROJECT_NAME}
    # Only root can write into a new volume.
    user: root
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/acls.sh]
    environment:
      BOARD_COMMAND: docker compose run --rm board
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes:
      - admin-secrets:/secrets:ro
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  # Creates the topics, and exits.
  topics:
    <<: *kafka-setup
    build: { context: ., target: topics }
    entrypoint: [python3, -m, board_cli.compose.topics]
    command: []
    depends_on: { acls: *completed, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  databases:
    extends: { file: deploy/compose/base.yml, service: logged }
    image: postgres:17
    entrypoint: [sh, -ec]
    command: [sh /run/postgresql/scripts/databases.sh web article comment search notification]
    environment: { PGHOST: /run/postgresql, PGUSER: board, PGDATABASE: postgres }
    volumes:
      # The image declares a volume here. Without a mount, each new container would leave an anonymous volume behind.
      - { type: tmpfs, target: /var/lib/postgresql/data }
      - postgres-socket:/run/postgresql
      - web-password:/passwords/web
      - article-password:/passwords/article
      - comment-password:/passwords/comment
      - search-password:/passwords/search
      - notification-password:/passwords/notification
    depends_on: { postgres: *healthy }

  # Runs the commands of ./board. Its profile keeps `up` from starting it. It depends on no server, because `run` would then
  # start a broker that was stopped on purpose, and replace containers when the shell lacks their original ports.
  board:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    environment: &commands-environment
      BOARD_IN_COMPOSE: "1"
      BOARD_COMMAND: docker compose run --rm board
      BOARD_COMPOSE_EXTRAS: ${BOARD_EXTRAS:-1}
      # Only web and the commands get the keys that sign tokens and cookies, and the login for a bucket in BOARD_UPLOADS.
      TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
      DJANGO_SECRET_KEY_FILE: /keys/private/secret
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_ENDPOINT_URL:
      AWS_DEFAULT_REGION:
      AWS_REQUEST_CHECKSUM_CALCULATION:
      AWS_RESPONSE_CHECKSUM_VALIDATION:
    volumes: &commands-volumes
      - data:/data
      - ledger:/data/ledger
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      - drill-key:/drill-key
      - broker-1:/brokers/broker-1:ro
      - broker-2:/brokers/broker-2:ro
      - broker-3:/brokers/broker-3:ro
      - broker-4:/brokers/broker-4
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro
    depends_on: *own-board

  # Unlike `board`, it may write the keys. It needs databases that nothing has migrated.
  restore:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    environment: *commands-environment
    volumes:
      - data:/data
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro
    depends_on: { databases: *completed }

  # Sends restored data to Kafka. `up --wait` fails if a container exits that nothing depends on, so the jobs depend on this one.
  republish:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/republish.sh]
    environment: *commands-environment
    volumes:
      - data:/data
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro
    depends_on:
      web: *started
      web-worker: *started
      article: *started
      article-worker: *started
      comment: *started
      comment-worker: *started
      popular: *started
      popular-worker: *started
      read-view: *started
      read-view-worker: *started
      search: *started
      search-worker: *started
      notification: *started
      notification-worker: *started

  # Periodically erases deleted data from all files, and makes the nightly backups.
  purge:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    environment:
      <<: *commands-environment
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -s, /data/purge/schedule.json]

  # Runs the drills (failure experiments) that the pages start. Where drills are off, it only sleeps.
  drills:
    extends: { file: deploy/compose/base.yml, service: service }
    image: board/web:${COMPOSE_PROJECT_NAME}
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    environment: *commands-environment
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /dev/shm/ready]

volumes:
  web-password:
  article-password:
  comment-password:
  search-password:
  notification-password:
  authority-secrets:
  brokers-secrets:
  valkey-secrets:
  admin-secrets:
  web-client:
  article-client:
  comment-client:
  popular-client:
  read-view-client:
  search-client:
  notification-client:
  # Above: written by `./board compose`.
  broker-1:
  broker-2:
  broker-3:
  broker-4:
  # The path of the clone that this board belongs to.
  clone:
  # The digest of the running drill's key, which the parent processes check.
  drill-key:
  public-keys:
  private-keys:
  postgres:
  postgres-socket:
  valkey:
  # The commands' data directory: uploads, and how far a restore has come.
  data:
  # What `load` was promised, for `verify`.
  ledger:
