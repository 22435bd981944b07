# Servers that the chart does not manage, and the Secrets with their addresses. The test adds the Secrets with certificates.
apiVersion: v1
kind: Service
metadata: { name: stores }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: stores }
---
apiVersion: v1
kind: Pod
metadata: { name: stores, labels: { app: stores } }
spec:
  terminationGracePeriodSeconds: 1
  volumes:
    - { name: settings, configMap: { name: stores } }
    - { name: tls, secret: { secretName: stores-tls } }
  containers:
    - name: kafka
      image: board/test-stores
      imagePullPolicy: Never
      command:
        - sh
        - -ec
        - |
          java kafka.tools.StorageTool format -t Ym9hcmQtZGVtby1jbHVzdA -c /settings/server.properties \
            --add-scram 'SCRAM-SHA-512=[name=board,password=only-for-tests]'
          exec java -Xmx512m -XX:TieredStopAtLevel=1 kafka.Kafka /settings/server.properties
      volumeMounts: [{ name: settings, mountPath: /settings }, { name: tls, mountPath: /tls }]
      resources: { requests: { cpu: 300m } }
      readinessProbe: { tcpSocket: { port: 9092 } }
    - name: postgresql
      image: postgres:17
      env: [{ name: POSTGRES_PASSWORD, value: only-for-tests }, { name: LANG, value: C.UTF-8 }]
      volumeMounts: [{ name: settings, mountPath: /docker-entrypoint-initdb.d }]
      resources: { requests: { cpu: 100m } }
      readinessProbe: { tcpSocket: { port: 5432 } }
    - name: valkey
      image: board/valkey:kubernetes-test
      imagePullPolicy: Never
      command: [valkey-server, --requirepass, only-for-tests, --appendonly, "yes"]
      resources: { requests: { cpu: 100m } }
    - name: minio
      image: board/test-stores
      imagePullPolicy: Never
      command: [sh, -ec, "mkdir -p /buckets/uploads; exec minio server /buckets"]
      env:
        - { name: MINIO_ROOT_USER, value: board }
        - { name: MINIO_ROOT_PASSWORD, value: only-for-tests }
        - { name: MINIO_BROWSER, value: "off" }
        - { name: MINIO_UPDATE, value: "off" }
      resources: { requests: { cpu: 100m } }
      readinessProbe: { httpGet: { path: /minio/health/cluster, port: 9000 }, timeoutSeconds: 10 }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: stores }
data:
  databases.sql: |
    CREATE ROLE board LOGIN PASSWORD 'only-for-tests';
    SELECT format('CREATE DATABASE %I OWNER board', unnest('{web,article,comment,search,notification}'::text[])) \gexec
  server.properties: |
    node.id=1
    process.roles=broker,controller
    controller.quorum.voters=1@127.0.0.1:9093
    controller.listener.names=CONTROLLER
    listeners=SASL_SSL://:9092,CONTROLLER://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9094
    advertised.listeners=SASL_SSL://stores:9092,PLAINTEXT://127.0.0.1:9094
    listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
    sasl.enabled.mechanisms=SCRAM-SHA-512
    listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
    ssl.keystore.type=PEM
    ssl.keystore.location=/tls/broker.pem
    offsets.topic.replication.factor=1
    transaction.state.log.replication.factor=1
    transaction.state.log.min.isr=1
    share.coordinator.state.topic.replication.factor=1
    share.coordinator.state.topic.min.isr=1
    log.retention.check.interval.ms=10000
---
apiVersion: v1
kind: Secret
metadata: { name: databases }
stringData:
  web: postgresql://board:only-for-tests@stores/web
  article: postgresql://board:only-for-tests@stores/article
  comment: postgresql://board:only-for-tests@stores/comment
  search: postgresql://board:only-for-tests@stores/search
  notification: postgresql://board:only-for-tests@stores/notification
---
apiVersion: v1
kind: Secret
metadata: { name: valkey }
stringData: { url: "redis://:only-for-tests@stores:6379/0" }
---
apiVersion: v1
kind: Secret
metadata: { name: s3 }
stringData: { AWS_ACCESS_KEY_ID: board, AWS_SECRET_ACCESS_KEY: only-for-tests }
