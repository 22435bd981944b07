# Prometheus alert rules for the board's services (docs/observability.md).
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
          summary: "The group {{ $labels.group }} is over 1,000 records behind. If `board groups` shows progress, add workers."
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
