# For `promtool test rules`. In `values`, `1x9` stands for ten samples, and `_` for a missing one.
rule_files: [../../../deploy/monitoring/group-alerts.yml]
evaluation_interval: 1m
tests:
  - name: one alert lasts through a change of the cause, a healthy scrape and a restart of the monitor, and names the present cause
    interval: 30s
    input_series:
      - { series: 'tinykraft_group_in_trouble{cluster_id="c", group="billing"}', values: 0x9 1x3 0 1x24 stale _ 0x4 1x13 0x30 }
      - { series: 'tinykraft_group_abandoned{cluster_id="c", group="billing"}', values: 0x38 stale _ 0x49 }
      - series: 'tinykraft_group_status_info{cluster_id="c", group="billing", status="caught_up", description="Caught up"}'
        values: 1x9 stale _x3 1 stale
      - series: >-
          tinykraft_group_status_info{cluster_id="c", group="billing", status="stuck", cause="blocked",
          description="Stuck: blocked at a record"}
        values: _x10 1x3 stale 1x8 stale
      - series: >-
          tinykraft_group_status_info{cluster_id="c", group="billing", status="stuck", cause="crash_loop",
          description="Stuck: crash loop"}
        values: _x24 1x14 stale _x6 1x13 stale
      - series: 'tinykraft_group_trouble_info{cluster_id="c", group="billing", topic="orders", partition="2"}'
        values: _x10 1x3 stale 1x8 stale
    alert_rule_test:
      - { eval_time: 7m, alertname: ConsumerGroupInTrouble }
      - eval_time: 10m
        alertname: ConsumerGroupInTrouble
        exp_alerts:
          - exp_labels: &billing { cluster_id: c, group: billing, severity: critical }
            exp_annotations:
              summary: "The consumer group billing is in trouble. Stuck: blocked at a record. Partition: orders-2."
              description: &description "The monitor's page /groups names the partition and the record, in this group's `progress.summary`."
      - eval_time: 16m
        alertname: ConsumerGroupInTrouble
        exp_alerts:
          - exp_labels: *billing
            exp_annotations: { summary: "The consumer group billing is in trouble. Stuck: crash loop.", description: *description }
      - { eval_time: 40m, alertname: ConsumerGroupInTrouble }
    promql_expr_test:
      # It has fired at every evaluation from 10m to 30m.
      - expr: count_over_time(ALERTS{alertname="ConsumerGroupInTrouble", alertstate="firing"}[20m30s])
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="ConsumerGroupInTrouble", alertstate="firing", cluster_id="c", group="billing", severity="critical"}'
            value: 21

  - name: a consumer that has died pages for a day, unlike a healthy group, a short restart, and a group that was always abandoned
    interval: 1m
    input_series:
      - { series: 'tinykraft_group_in_trouble{cluster_id="c", group="died"}', values: 0x4 1x1500 }
      - { series: 'tinykraft_group_abandoned{cluster_id="c", group="died"}', values: 0x14 1x1490 }
      - { series: 'tinykraft_group_in_trouble{cluster_id="c", group="abandoned"}', values: 1x60 }
      - { series: 'tinykraft_group_abandoned{cluster_id="c", group="abandoned"}', values: 1x60 }
      - { series: 'tinykraft_group_in_trouble{cluster_id="c", group="healthy"}', values: 0x60 }
      - { series: 'tinykraft_group_abandoned{cluster_id="c", group="healthy"}', values: 0x60 }
      - { series: 'tinykraft_group_in_trouble{cluster_id="c", group="deployed"}', values: 0x9 1 1 0x48 }
      - { series: 'tinykraft_group_abandoned{cluster_id="c", group="deployed"}', values: 0x60 }
    promql_expr_test:
      - expr: count by (group) (last_over_time(ALERTS{alertname="ConsumerGroupInTrouble", alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: [{ labels: '{group="died"}', value: 1 }]
      - expr: count by (group) (ALERTS{alertname="ConsumerGroupInTrouble", alertstate="firing"})
        eval_time: 23h
        exp_samples: [{ labels: '{group="died"}', value: 1 }]
      - { expr: 'ALERTS{alertname="ConsumerGroupInTrouble"}', eval_time: 25h, exp_samples: [] }

  - name: a group that may have lost a consumer unseen gives a warning, unlike one that was seen to leave a topic
    interval: 1m
    input_series:
      - { series: 'tinykraft_group_status_info{group="busy", status="unknown", cause="unsubscribed"}', values: 1x20 }
      - { series: 'tinykraft_group_status_info{group="hidden", status="no_members", cause="offsets_unseen"}', values: 1x20 }
      - { series: 'tinykraft_group_status_info{group="left", status="no_members", cause="unsubscribed"}', values: 1x20 }
      - { series: tinykraft_groups_denied, values: 2x20 }
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertname=~"ConsumerGroupUnseen|ConsumerGroupsDenied", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="ConsumerGroupUnseen", group="busy"}', value: 1 }
          - { labels: '{alertname="ConsumerGroupUnseen", group="hidden"}', value: 1 }
          - { labels: '{alertname="ConsumerGroupsDenied"}', value: 1 }

  - name: two monitors give one alert, another cluster's group of that name gives none, and the name stays text
    interval: 30s
    input_series:
      - { series: 'tinykraft_group_in_trouble{instance="a", cluster_id="c", group="\"} {{ 1 }} %s \\ 주문"}', values: 1x20 }
      - { series: 'tinykraft_group_in_trouble{instance="b", cluster_id="c", group="\"} {{ 1 }} %s \\ 주문"}', values: 1x20 }
      - { series: 'tinykraft_group_in_trouble{instance="z", cluster_id="d", group="\"} {{ 1 }} %s \\ 주문"}', values: 0x20 }
      - series: 'tinykraft_group_status_info{instance="a", cluster_id="c", group="\"} {{ 1 }} %s \\ 주문", description="No members"}'
        values: 1x20
      - series: 'tinykraft_group_status_info{instance="b", cluster_id="c", group="\"} {{ 1 }} %s \\ 주문", description="No members"}'
        values: 1x20
      - series: 'tinykraft_group_status_info{instance="z", cluster_id="d", group="\"} {{ 1 }} %s \\ 주문", description="Caught up"}'
        values: 1x20
    alert_rule_test:
      - eval_time: 5m
        alertname: ConsumerGroupInTrouble
        exp_alerts:
          - exp_labels: { cluster_id: c, group: '"} {{ 1 }} %s \ 주문', severity: critical }
            exp_annotations:
              summary: 'The consumer group "} {{ 1 }} %s \ 주문 is in trouble. No members.'
              description: *description

  - name: each monitor that cannot watch all groups has one alert
    interval: 1m
    input_series:
      - { series: 'up{instance="well"}', values: 1x30 }
      - { series: 'tinykraft_cluster_up{instance="well"}', values: 1x9 0 1x19 }
      - { series: 'tinykraft_groups_complete{instance="well"}', values: 1x9 0 0 1x18 }
      - { series: 'tinykraft_groups_omitted{instance="well"}', values: 0x30 }
      - { series: 'tinykraft_cluster_up{instance="cut off"}', values: 0x30 }
      - { series: 'tinykraft_groups_complete{instance="cut off"}', values: 0x30 }
      - { series: 'tinykraft_cluster_up{instance="incomplete"}', values: 1x30 }
      - { series: 'tinykraft_groups_complete{instance="incomplete"}', values: 0x30 }
      - { series: 'tinykraft_groups_omitted{instance="crowded"}', values: 7x30 }
      - { series: 'up{instance="down"}', values: 1x5 0x25 }
      - { series: 'tinykraft_cluster_up{instance="down"}', values: 1x5 stale }
      - { series: 'up{instance="another program"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[25m]))
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="ConsumerGroupsUnknown", instance="cut off"}', value: 1 }
          - { labels: '{alertname="ConsumerGroupsIncomplete", instance="incomplete"}', value: 1 }
          - { labels: '{alertname="ConsumerGroupsOmitted", instance="crowded"}', value: 1 }
          - { labels: '{alertname="ConsumerGroupMonitorDown", instance="down"}', value: 1 }

  - name: no monitor was ever scraped
    interval: 1m
    input_series: [{ series: 'up{instance="wrong port"}', values: 0x10 }]
    alert_rule_test:
      - eval_time: 5m
        alertname: ConsumerGroupMonitorDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Prometheus cannot scrape any monitor, so its groups are not watched. Start it." }

  - name: a monitor whose patterns match no group is reported
    interval: 1m
    input_series:
      - { series: 'tinykraft_groups_complete{job="groups", instance="misspelt"}', values: 1x20 }
      - { series: 'tinykraft_groups_complete{job="groups", instance="right"}', values: 1x20 }
      - { series: 'tinykraft_group_in_trouble{job="groups", instance="right", group="billing"}', values: 0x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="ConsumerGroupsAbsent", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="misspelt"}', value: 1 }]
