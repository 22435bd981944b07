{{- /* Refuses combinations of values. values.schema.json checks each value by itself. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
  {{- fail "the release's name becomes part of host names: use at most 40 letters, digits and hyphens, and begin with a letter" }}
{{- end }}
{{- if and .Values.ingress.enabled (not (and .Values.publicUrl .Values.proxies)) }}
  {{- fail "ingress.enabled needs publicUrl, such as https://board.example.org, and proxies, the network of the ingress controller" }}
{{- end }}
{{- if and .Values.kafka.external.existingSecret (not .Values.kafka.external.bootstrapServers) }}
  {{- fail "kafka.external.existingSecret needs kafka.external.bootstrapServers" }}
{{- end }}
{{- if and (or .Values.uploads.s3.existingSecret .Values.uploads.s3.endpoint) (not .Values.uploads.s3.url) }}
  {{- fail "uploads.s3 needs its url, such as s3://bucket/prefix" }}
{{- end }}

{{- /* The setup Job migrates while the old pods serve, and only the pods of the previous release can work with the result. */}}
{{- $previousRelease := "1.4.0" }}
{{- with include "board.runningVersion" . }}
  {{- if semverCompare (print "<" $previousRelease) . }}
    {{- $selector := print "--selector app.kubernetes.io/instance=" $.Release.Name }}
    {{- $stop := printf "kubectl --namespace %s delete deployment,statefulset,cronjob %s --cascade=foreground" $.Release.Namespace $selector }}
    {{- fail (printf "the pods of %s cannot run beside the new ones: make a backup, stop them with `%s`, and upgrade again" . $stop) }}
  {{- end }}
{{- end }}

{{- /* Commands and Jobs open up to 12 connections, and PostgreSQL reserves 3. */}}
{{- $connections := add 12 3 }}
{{- range $name, $service := .Values.services }}
  {{- if $service.database }}
    {{- $web := ($service.autoscaling).maxReplicas | default $service.replicas }}
    {{- $workers := ($service.workerAutoscaling).maxReplicas | default $service.workers }}
    {{- /* An empty variable leaves the services' own default. */}}
    {{- $size := include "board.variable" (list $ $name "BOARD_DB_POOL_SIZE" $.Values.postgresql.poolSize) | trim | default "4" }}
    {{- if not (regexMatch "^0*([1-9][0-9]?|100)$" $size) }}
      {{- fail (printf "BOARD_DB_POOL_SIZE of %s is %q, but must be a whole number from 1 to 100" $name $size) }}
    {{- end }}
    {{- /* Each process of a server has a pool of its own. Web has up to two, if a value replaces the chart's entry. */}}
    {{- $entry := include "board.variable" (list $ $name "BOARD_SERVER_PROCESSES" "web=1") | regexFind (printf "(^|[, ])%s=[0-9]+" $name) }}
    {{- $web = mul $web (regexFind "[0-9]+$" $entry | default (eq $name "web" | ternary "2" "1") | atoi) }}
    {{- /* During an upgrade old and new pods overlap. */}}
    {{- $connections = add $connections (mul 2 (add $web $workers (empty $service.jobs | ternary 0 1)) (atoi $size)) }}
  {{- end }}
{{- end }}
{{- if and (not .Values.postgresql.external.existingSecret) (gt $connections (int .Values.postgresql.maxConnections)) }}
  {{- fail (printf "these replicas may open %d connections: raise postgresql.maxConnections, or lower postgresql.poolSize or BOARD_DB_POOL_SIZE" $connections) }}
{{- end }}
