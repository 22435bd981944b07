# For `promtool test rules`. Each case lists all alerts that fire, apart from the labels that it leaves out with `by`.
rule_files: [../../../deploy/monitoring/alerts.yml]
evaluation_interval: 5m
tests:
  - name: a service is gone
    interval: 1m
    input_series:
      - { series: 'board_source_up{service="search", process="server"}', values: 1x5 stale }
      - { series: 'board_source_up{service="search", process="worker"}', values: 1x5 stale }
      - { series: 'board_source_up{service="web", process="server"}', values: 1x30 }
      - { series: 'board_source_up{service="web", process="worker"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname, service) (ALERTS{alertstate="firing", service=~"search|web"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="BoardServiceMissing", service="search"}', value: 1 }]

  - name: the alert of a lagging group names its worst partition
    interval: 1m
    input_series:
      - { series: 'board_consumer_lag{group="search", topic="article-topic", partition="0"}', values: 300x30 }
      - { series: 'board_consumer_lag{group="search", topic="article-topic", partition="1"}', values: 900x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: BoardConsumerLagging
        exp_alerts:
          - exp_labels: { group: search, severity: warning }
            exp_annotations:
              summary: >-
                The group search is over 1,000 records behind, most of all in article-topic-1.
                If `board groups` shows progress, add workers.

  - name: one broker has every fault, one is well, and one is down
    interval: 1m
    input_series:
      - { series: 'kafka_controller_kafkacontroller_fencedbrokercount{instance="bad"}', values: 1x30 }
      - { series: 'kafka_controller_kafkacontroller_activecontrollercount{instance="bad"}', values: 0x30 }
      - { series: 'kafka_controller_kafkacontroller_offlinepartitionscount{instance="bad"}', values: 2x30 }
      - { series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="bad"}', values: 0x10 1x20 }
      - { series: 'kafka_server_replicamanager_underminisrpartitioncount{instance="bad"}', values: 1x30 }
      - { series: 'kafka_server_replicamanager_underreplicatedpartitions{instance="bad"}', values: 1x30 }
      - { series: 'kafka_server_replicamanager_partitionswithlatetransactionscount{instance="bad"}', values: 1x30 }
      - { series: 'tinykraft_follower_lag_ms{instance="bad", follower="1"}', values: 20000x30 }
      - { series: 'tinykraft_loop_delay_ms{instance="bad", quantile="0.99"}', values: 900x30 }
      - { series: 'kafka_log_logflushstats_logflushrateandtimems{instance="bad", quantile="0.99"}', values: 2000x30 }
      - { series: 'tinykraft_fsyncs_waiting{instance="bad"}', values: 0x30 }
      - { series: 'process_open_fds{instance="bad"}', values: 900x30 }
      - { series: 'process_max_fds{instance="bad"}', values: 1024x30 }
      - { series: 'up{instance="well"}', values: 1x30 }
      - { series: 'tinykraft_fsyncs_waiting{instance="well"}', values: 2x30 }
      - { series: 'kafka_server_replicamanager_underreplicatedpartitions{instance="well"}', values: 0x30 }
      - { series: 'kafka_server_replicamanager_reassigningpartitions{instance="well"}', values: 1x30 }
      - { series: 'tinykraft_follower_lag_ms{instance="well", follower="3"}', values: 20000x30 }
      - { series: 'up{instance="down"}', values: 1x5 0x25 }
      - { series: 'tinykraft_fsyncs_waiting{instance="down"}', values: 0x5 stale }
      - { series: 'up{instance="another program"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname=~"Broker.*"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="BrokerDown", instance="down"}', value: 1 }
          - { labels: '{alertname="BrokerFenced"}', value: 1 }
          - { labels: '{alertname="BrokerNoController"}', value: 1 }
          - { labels: '{alertname="BrokerPartitionsOffline"}', value: 1 }
          - { labels: '{alertname="BrokerPartitionsBelowMinIsr", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerPartitionsUnderReplicated", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerUncleanElection", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerTransactionHangs", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerFollowerLagging", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerOverloaded", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerDiskSlow", instance="bad"}', value: 1 }
          - { labels: '{alertname="BrokerFilesRunningOut", instance="bad"}', value: 1 }

  - name: backups fail, have never succeeded, are suspended, or belong to another application
    interval: 5m
    input_series:
      - { series: 'kube_cronjob_created{namespace="a", cronjob="board-backup"}', values: 0x400 }
      - { series: 'kube_cronjob_status_last_successful_time{namespace="a", cronjob="board-backup"}', values: 60x400 }
      - { series: 'kube_cronjob_created{namespace="a", cronjob="board-purge"}', values: 0x400 }
      - { series: 'kube_cronjob_status_last_successful_time{namespace="a", cronjob="board-purge"}', values: 0x288 86400x112 }
      - { series: 'kube_cronjob_created{namespace="b", cronjob="club-backup"}', values: 0x400 }
      - { series: 'kube_cronjob_created{namespace="b", cronjob="club-purge"}', values: 0x400 }
      - { series: 'kube_cronjob_spec_suspend{namespace="b", cronjob="club-purge"}', values: 1x400 }
      - { series: 'kube_cronjob_created{namespace="c", cronjob="etcd-backup"}', values: 0x400 }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BoardCronJobOverdue"}', eval_time: 29h, exp_samples: [] }
      - expr: count by (cronjob) (ALERTS{alertstate="firing", alertname="BoardCronJobOverdue"})
        eval_time: 31h
        exp_samples: [{ labels: '{cronjob="board-backup"}', value: 1 }, { labels: '{cronjob="club-backup"}', value: 1 }]
