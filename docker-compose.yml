# The board in containers. Start it, fill it, and open http://127.0.0.1:8000:
#   docker compose up --build --wait
#   docker compose run --rm board seed
#
#   article --> article-topic --+--> popular
#                               |
#   comment --> comment-topic --+--> read-view
#
# `extends` takes a container's details, such as its build, passwords and health check, from deploy/compose/.
# The README there lists the variables. `docker compose config article` prints the result.

# EVERY CLONE ON THIS MACHINE IS THE SAME BOARD, and `down --volumes` in one deletes the data of all.
# To give a clone its own data, images and ports (28000 for 8000, and so on), first put BOARD_NUMBER=2 into its file .env.
name: board${BOARD_NUMBER:-}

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

x-kafka-client: &kafka-client
  KAFKA_BOOTSTRAP_SERVERS: broker-1:19092,broker-2:19092,broker-3:19092

x-conditions:
  - &healthy { condition: service_healthy }
  - &completed { condition: service_completed_successfully }

services:
  # The brokers. With BROKER_IMAGE=apache/kafka:4.3.1 they are Apache Kafka, and nothing else changes.
  broker-1:
    extends: { file: deploy/compose/infrastructure.yml, service: kafka-node }
    image: ${BROKER_IMAGE:-board${BOARD_NUMBER:-}/broker}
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
    extends: { file: deploy/compose/infrastructure.yml, service: kafka-node }
    image: ${BROKER_IMAGE:-board${BOARD_NUMBER:-}/broker}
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
    extends: { file: deploy/compose/infrastructure.yml, service: kafka-node }
    image: ${BROKER_IMAGE:-board${BOARD_NUMBER:-}/broker}
    hostname: broker-3
    environment:
      <<: *kafka-settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-3:19092,EXTERNAL://127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}
    volumes: [broker-3:/var/lib/kafka/data]
    ports:
      - 127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}:9092
      - 127.0.0.1:${BROKER_3_METRICS_PORT:-${BOARD_NUMBER:-}9406}:9404

  # Creates the topics, and exits.
  topics:
    extends: { file: deploy/compose/services.yml, service: topics }
    depends_on: { broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  # A service is one Django project in services/. Each `command` is one of its manage.py.

  # Stores a post and its event in one PostgreSQL transaction (the outbox pattern).
  article:
    extends: { file: deploy/compose/services.yml, service: article }
    command: [web, --host, 0.0.0.0, --port, "8000"]
    environment: *kafka-client
    depends_on: { topics: *completed, article-migrate: *completed }
    ports: ["127.0.0.1:${ARTICLE_PORT:-${BOARD_NUMBER:-}8001}:8000"]

  # Publishes the outbox to article-topic.
  article-worker:
    extends: { file: deploy/compose/services.yml, service: article-worker }
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    environment: *kafka-client

  # Stores comments in the same way, in a database of its own.
  comment:
    extends: { file: deploy/compose/services.yml, service: comment }
    command: [web, --host, 0.0.0.0, --port, "8000"]
    environment: *kafka-client
    depends_on: { topics: *completed, comment-migrate: *completed }
    ports: ["127.0.0.1:${COMMENT_PORT:-${BOARD_NUMBER:-}8002}:8000"]

  # Publishes the outbox to comment-topic.
  comment-worker:
    extends: { file: deploy/compose/services.yml, service: comment-worker }
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    environment: *kafka-client

  # Serves the ranking of popular posts from Valkey.
  popular:
    extends: { file: deploy/compose/services.yml, service: popular }
    command: [web, --host, 0.0.0.0, --port, "8000"]
    environment: *kafka-client
    depends_on: { topics: *completed, valkey: *healthy }
    ports: ["127.0.0.1:${POPULAR_PORT:-${BOARD_NUMBER:-}8003}:8000"]

  # Consumes both topics as the group popular, and updates the ranking.
  popular-worker:
    extends: { file: deploy/compose/services.yml, service: popular-worker }
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    environment: *kafka-client

  # Serves posts and lists with their counts from Valkey (the read model of CQRS).
  read-view:
    extends: { file: deploy/compose/services.yml, service: read-view }
    command: [web, --host, 0.0.0.0, --port, "8000"]
    environment: *kafka-client
    depends_on: { topics: *completed, valkey: *healthy }
    ports: ["127.0.0.1:${READ_VIEW_PORT:-${BOARD_NUMBER:-}8004}:8000"]

  # Consumes both topics as the group read-view, and updates the read model.
  read-view-worker:
    extends: { file: deploy/compose/services.yml, service: read-view-worker }
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    environment: *kafka-client

  # The stores, and the container that gives them and the brokers their scripts.
  postgres: { extends: { file: deploy/compose/infrastructure.yml, service: postgres } }
  valkey: { extends: { file: deploy/compose/infrastructure.yml, service: valkey } }
  board-scripts: { extends: { file: deploy/compose/infrastructure.yml, service: board-scripts } }

  # docker compose run --rm kafka kafka-topics.sh --bootstrap-server broker-1:19092 --list
  kafka: { extends: { file: deploy/compose/infrastructure.yml, service: kafka } }

  # Runs a program of examples/, as you have saved it: docker compose run --rm example read_articles.py
  example:
    extends: { file: deploy/compose/infrastructure.yml, service: example }
    environment: *kafka-client
    volumes: ["./examples:/examples:ro,z"]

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

  # Below: written by `./board compose` from the table [tool.board] of each service's pyproject.toml.
  web-keys: { extends: { file: deploy/compose/services.yml, service: web-keys } }
  web-migrate: { extends: { file: deploy/compose/services.yml, service: web-migrate } }
  web:
    extends: { file: deploy/compose/services.yml, service: web }
    ports: ["${WEB_ADDRESS:-127.0.0.1}:${WEB_PORT:-${BOARD_NUMBER:-}8000}:8000"]
  web-worker: { extends: { file: deploy/compose/services.yml, service: web-worker } }
  article-migrate: { extends: { file: deploy/compose/services.yml, service: article-migrate } }
  comment-migrate: { extends: { file: deploy/compose/services.yml, service: comment-migrate } }
  popular-jobs: { extends: { file: deploy/compose/services.yml, service: popular-jobs } }
  read-view-jobs: { extends: { file: deploy/compose/services.yml, service: read-view-jobs } }
  search-migrate: { extends: { file: deploy/compose/services.yml, service: search-migrate } }
  search:
    extends: { file: deploy/compose/services.yml, service: search }
    ports: ["127.0.0.1:${SEARCH_PORT:-${BOARD_NUMBER:-}8005}:8000"]
  search-worker: { extends: { file: deploy/compose/services.yml, service: search-worker } }
  notification-migrate: { extends: { file: deploy/compose/services.yml, service: notification-migrate } }
  notification:
    extends: { file: deploy/compose/services.yml, service: notification }
    ports: ["127.0.0.1:${NOTIFICATION_PORT:-${BOARD_NUMBER:-}8007}:8000"]
  notification-worker: { extends: { file: deploy/compose/services.yml, service: notification-worker } }
  secrets: { extends: { file: deploy/compose/services.yml, service: secrets } }
  acls: { extends: { file: deploy/compose/services.yml, service: acls } }
  databases: { extends: { file: deploy/compose/services.yml, service: databases } }
  board: { extends: { file: deploy/compose/services.yml, service: board } }
  restore: { extends: { file: deploy/compose/services.yml, service: restore } }
  republish: { extends: { file: deploy/compose/services.yml, service: republish } }
  purge: { extends: { file: deploy/compose/services.yml, service: purge } }
  drills: { extends: { file: deploy/compose/services.yml, service: drills } }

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
