# Prometheus alert rules for the board's services (docs/observability.md), its brokers (docs/metrics.md) and its CronJobs.
# All processes of a service report the same outbox and the same lag, so those rules take the maximum.
groups:
  - name: board
    rules:
      - alert: BoardProcessDown
        # The second part finds the board's processes in a scrape job of any name.
        expr: up{job="board"} == 0 or (up == 0 and on (job, instance) last_over_time(board_source_up[1d]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes. Run `board status`."
      - alert: BoardServiceMissing
        # A service without any pod has no sample, so the rule must name it.
        expr: >-
          absent(board_source_up{service="web", process="server"})
          or absent(board_source_up{service="article", process="server"})
          or absent(board_source_up{service="comment", process="server"})
          or absent(board_source_up{service="popular", process="server"})
          or absent(board_source_up{service="popular", process="jobs"})
          or absent(board_source_up{service="read-view", process="server"})
          or absent(board_source_up{service="read-view", process="jobs"})
          or absent(board_source_up{service="search", process="server"})
          or absent(board_source_up{service="notification", process="server"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} has no {{ $labels.process }} process that Prometheus can scrape. Start one."
      - alert: BoardWorkerMissing
        # Service discovery drops a container that is gone, so `up` does not show it.
        expr: count by (service) (board_source_up{process="server"}) unless on (service) board_source_up{process="worker"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} has no worker, so its events are neither sent nor consumed. Start one."
      - alert: BoardWorkerNotReady
        expr: board_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.process }} process of {{ $labels.service }} is not ready. Its /readyz says why."
      - alert: BoardDependencyDown
        expr: min by (service, source) (board_source_up) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service }} cannot read its {{ $labels.source }}. Check its database and the brokers."
      - alert: BoardRequestsFail
        expr: >-
          sum by (service) (rate(board_http_requests_total{status=~"5.."}[5m]))
          / sum by (service) (rate(board_http_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.service }} fail. See its log."
      - alert: BoardRequestsSlow
        expr: histogram_quantile(0.95, sum by (service, le) (rate(board_http_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.service }} take over a second. Check its CPU and its pool."
      - alert: BoardOutboxStuck
        expr: max by (service) (board_outbox_oldest_age_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Events of {{ $labels.service }} are not sent. Check its worker, the brokers, and `manage.py outbox`."
      - alert: BoardConsumerLagging
        expr: sum by (group) (max by (group, topic, partition) (board_consumer_lag)) > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            The group {{ $labels.group }} is over 1,000 records behind
            {{- range printf "topk(1, board_consumer_lag{group=%q})" $labels.group | query }},
            most of all in {{ .Labels.topic }}-{{ .Labels.partition }}{{ end }}. If `board groups` shows progress, add workers.
      - alert: BoardDeadLetters
        # `increase` misses what a counter had at its first scrape. The second part covers that.
        expr: increase(board_dead_letters_total[1h]) > 0 or (board_dead_letters_total > 0 unless board_dead_letters_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} has given up on an event. Read and replay it in the console."
      - alert: BoardPoolExhausted
        expr: sum by (service, process) (rate(board_db_pool_timeouts_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service }} gets no database connection in time. Check PostgreSQL and BOARD_DB_POOL_SIZE."
      - alert: BoardTasksFail
        expr: >-
          increase(board_tasks_total{outcome="failure"}[1h]) > 0
          or (board_tasks_total{outcome="failure"} unless board_tasks_total offset 1h)
          or increase(board_tasks_total{outcome="retry"}[1h]) > 5
        labels: { severity: warning }
        annotations:
          summary: "The task {{ $labels.task }} fails or keeps retrying. See the log of {{ $labels.service }}."
  - name: brokers
    rules:
      - alert: BrokerDown
        expr: up == 0 and on (job, instance) last_over_time(tinykraft_fsyncs_waiting[1d])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The broker {{ $labels.instance }} does not answer scrapes. Read its log."
      - alert: BrokerFenced
        # This also finds a broker that service discovery has dropped.
        expr: max(kafka_controller_kafkacontroller_fencedbrokercount) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A registered broker does not serve. Start it, or decommission it."
      - alert: BrokerNoController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The quorum has no active controller. Start the nodes that are down."
      - alert: BrokerPartitionsOffline
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: >-
            Partitions have no leader. Start the brokers that are down.
            `tinykraft topics --describe --unavailable-partitions` names the partitions.
      - alert: BrokerPartitionsBelowMinIsr
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: >-
            Partitions of {{ $labels.instance }} refuse writes with acks=all. Start the brokers that are down.
            `tinykraft topics --describe --under-min-isr-partitions` names the partitions.
      - alert: BrokerPartitionsUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Partitions of {{ $labels.instance }} lack a replica. Look for a broker that is down or slow.
            `tinykraft topics --describe --under-replicated-partitions` names the partitions.
      - alert: BrokerUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "A leader was elected from outside the ISR. The log of {{ $labels.instance }} says whether records may be lost."
      - alert: BrokerTransactionHangs
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A transaction on {{ $labels.instance }} holds consumers up. Run `tinykraft transactions find-hanging`."
      - alert: BrokerFollowerLagging
        # A replica that is being added is behind until it has copied its partition.
        expr: >-
          tinykraft_follower_lag_ms > 10000
          unless on (job, instance) kafka_server_replicamanager_reassigningpartitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Broker {{ $labels.follower }} is over 10 s behind {{ $labels.instance }}. Check its disk, its CPU and the network."
      - alert: BrokerOverloaded
        expr: tinykraft_loop_delay_ms{quantile="0.99"} > 500
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.instance }} is over 500 ms late. Give it more CPU, or add brokers."
      - alert: BrokerDiskSlow
        expr: >-
          kafka_log_logflushstats_logflushrateandtimems{quantile="0.99"} > 1000
          or tinykraft_fsyncs_waiting > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The fsyncs of {{ $labels.instance }} are slow. Check its disk."
      - alert: BrokerFilesRunningOut
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) tinykraft_fsyncs_waiting
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has over 80 % of its allowed files open. Look for leaked connections, or raise the limit."
  # These metrics are those of kube-state-metrics. Without it, the rule never fires.
  - name: cronjobs
    rules:
      - alert: BoardCronJobOverdue
        # The chart's schedules are daily. A CronJob that has never succeeded counts from its creation.
        # The last line leaves out the namespaces of other applications.
        expr: >-
          time() - max by (namespace, cronjob) (
            kube_cronjob_status_last_successful_time{cronjob=~".+-(backup|purge)"}
            or kube_cronjob_created{cronjob=~".+-(backup|purge)"}
          ) > 30 * 3600
          unless on (namespace, cronjob) kube_cronjob_spec_suspend == 1
          and on (namespace) kube_cronjob_created{cronjob=~".+-purge"}
        labels: { severity: critical }
        annotations:
          summary: "The CronJob {{ $labels.cronjob }} has not succeeded for 30 hours. Read the log of its last Job."
