# Prometheus alert rules for consumer groups (docs/monitor.md). They need Prometheus 2.42 or newer, and a scrape interval of at
# most 30 seconds. Several monitors may watch one cluster: a group's alert is merged by the cluster's id.
groups:
  - name: consumer-groups
    rules:
      - alert: ConsumerGroupInTrouble
        # The average keeps a single healthy scrape from restarting the wait of `for`.
        # The monitor forgets a dead consumer after ten minutes, and when it restarts. So the second part asks Prometheus
        # whether the group has been abandoned all day.
        expr: >-
          max by (cluster_id, group) (avg_over_time(tinykraft_group_in_trouble[2m])) > 0.5
          unless min by (cluster_id, group) (min_over_time(tinykraft_group_abandoned[1d])) == 1
        for: 2m
        # A monitor that has restarted needs a few minutes to see the trouble again.
        keep_firing_for: 5m
        labels: { severity: critical }
        annotations:
          # The cause is no label, because each change of a label ends the alert and starts another.
          # The queries find the status and the partition that were most frequent while the group was in trouble.
          summary: >-
            {{- $group := printf "{cluster_id=%q, group=%q}" $labels.cluster_id $labels.group -}}
            {{- $troubles := printf "tinykraft_group_status_info%s and ignoring (status, cause, description) tinykraft_group_in_trouble%s == 1" $group $group -}}
            The consumer group {{ $labels.group }} is in trouble.
            {{- range printf "topk(1, count_over_time((%s)[2m:5s]))" $troubles | query }} {{ .Labels.description }}.{{ end }}
            {{- range printf "topk(1, count_over_time(tinykraft_group_trouble_info%s[2m]))" $group | query }}
            Partition: {{ .Labels.topic }}-{{ .Labels.partition }}.{{ end }}
          description: "The monitor's page /groups names the partition and the record, in this group's `progress.summary`."
      - alert: ConsumerGroupUnseen
        # Neither cause is trouble, but with each a consumer may have died unseen.
        expr: >-
          max by (cluster_id, group) (
            tinykraft_group_status_info{cause="offsets_unseen"} or tinykraft_group_status_info{status="unknown", cause="unsubscribed"}
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The consumer group {{ $labels.group }} may have lost a consumer. The monitor's page /groups says why."
      - alert: ConsumerGroupsUnknown
        expr: tinykraft_cluster_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot ask its Kafka cluster, so no group is watched. Its log says why."
      - alert: ConsumerGroupsIncomplete
        expr: tinykraft_groups_complete == 0 unless tinykraft_cluster_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A coordinator does not list its groups to {{ $labels.instance }}, so some are not watched. Its log says why."
      - alert: ConsumerGroupsOmitted
        expr: tinykraft_groups_omitted > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no series for {{ $value }} groups. Choose fewer with --include or --ignore."
      - alert: ConsumerGroupsDenied
        expr: tinykraft_groups_denied > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} may not describe {{ $value }} groups. Grant Describe on them, or use --ignore."
      - alert: ConsumerGroupsAbsent
        expr: tinykraft_groups_complete == 1 unless on (job, instance) tinykraft_group_in_trouble
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} watches no group. Check its --include and --ignore, and its permission to describe groups."
      - alert: ConsumerGroupMonitorDown
        # The first part finds one of several monitors in a scrape job of any name, and the second one that was never scraped.
        expr: (up == 0 and on (job, instance) last_over_time(tinykraft_cluster_up[1d])) or on () absent(tinykraft_cluster_up)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape {{ or $labels.instance \"any monitor\" }}, so its groups are not watched. Start it."
