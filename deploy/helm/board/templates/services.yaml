{{- /* Each service has a Deployment of web processes behind a Service, one of workers, and perhaps one for its periodic jobs. */}}
{{- range $name, $service := .Values.services }}
---
apiVersion: v1
kind: Service
metadata: {{- include "board.metadata" (list $ $name) | nindent 2 }}
spec:
  selector: {{- include "board.selector" (list $ $name) | nindent 4 }}
  ports: [{ name: http, port: 8000, targetPort: http }]

{{- $claims := and (eq $name "web") (not $.Values.uploads.s3.url) | ternary (list "data") list }}
{{- range $role := compact (list "web" "worker" (and $service.jobs "jobs")) }}
{{- $isWeb := eq $role "web" }}
{{- $component := $isWeb | ternary $name (print $name "-" $role) }}
{{- $port := $isWeb | ternary "http" "health" }}
{{- $replicas := get (dict "web" $service.replicas "worker" $service.workers "jobs" 1) $role }}
{{- $autoscaling := get (dict "web" $service.autoscaling "worker" $service.workerAutoscaling) $role }}
{{- $resources := $isWeb | ternary ($service.resources | default $.Values.resources) ($service.workerResources | default $.Values.workerResources) }}
{{- $defaults := dict "BOARD_METRICS" ":9100" "BOARD_DRAIN_SECONDS" ($isWeb | ternary 10 "") }}
{{- if eq $component "web" }}
  {{- /* Web grows by replicas here, and the requests of memory are those of one process. */}}
  {{- $defaults = set $defaults "BOARD_SERVER_PROCESSES" "web=1" }}
  {{- /* For the page about the board's health. */}}
  {{- $defaults = merge $defaults (dict "BOARD_IN_KUBERNETES" $.Release.Name "BOARD_DATA" (empty $claims | ternary "" "/data")) }}
{{- end }}
{{- $metricsPort := include "board.variable" (list $ $name "BOARD_METRICS" $defaults.BOARD_METRICS) | regexFind "[0-9]+$" }}
{{- $drainSeconds := include "board.variable" (list $ $name "BOARD_DRAIN_SECONDS" $defaults.BOARD_DRAIN_SECONDS) | float64 }}
{{- if not $.Values.restoring }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "board.metadata" (list $ $component) | nindent 2 }}
spec:
  {{- if not $autoscaling }}
  replicas: {{ $replicas }}
  {{- end }}
  revisionHistoryLimit: 2
  strategy:
    rollingUpdate: { maxSurge: 25%, maxUnavailable: 0 }
  selector:
    matchLabels: {{- include "board.selector" (list $ $component) | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "board.selector" (list $ $component) | nindent 8 }}
        {{- if $claims }}
        board/data: {{ $.Release.Name | quote }}
        {{- end }}
      annotations: {{- include "board.podAnnotations" (list $ (dict "metricsPort" $metricsPort "usesSecrets" true)) | indent 8 }}
    spec:
      {{- include "board.pod" (list $ 1000) | nindent 6 }}
      {{- include "board.spread" (list $ $component) | nindent 6 }}
      {{- if $claims }}
      {{- include "board.dataAffinity" $ | nindent 6 }}
      {{- end }}
      {{- include "board.volumes" (list $ $name $claims) | nindent 6 }}
      terminationGracePeriodSeconds: {{ max 45 (add 35 (ceil $drainSeconds)) }}
      {{- $container := list
        (include "board.container" (list $ $name))
        (print "resources: " (toJson $resources))
        (include "board.volumeMounts" (list $ $name $claims))
        (include "board.env" (list $ $name $defaults (empty $service.database | ternary "" (include "board.databaseUrl" (list $ $name "DATABASE_URL")))))
        | join "\n"
      }}
      {{- if or $service.database (not $isWeb) }}
      initContainers:
        {{- /* Web processes do not wait for the topics, because they work while Kafka is down. */}}
        - name: wait-for-setup
          args: [wait_for_setup{{ if not $isWeb }}, --topic, article-topic{{ end }}]
          {{- $container | nindent 10 }}
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- $container | nindent 10 }}
          {{- if $isWeb }}
          args: [web, --host, 0.0.0.0, --port, "8000"]
          {{- /* New connections arrive until every node has learnt that the pod is ending. */}}
          lifecycle:
            preStop: { exec: { command: [sleep, "5"] } }
          {{- else }}
          args: [{{ $role }}, --health-host, 0.0.0.0, --health-port, "8010"]
          {{- end }}
          ports:
            - { name: {{ $port }}, containerPort: {{ $isWeb | ternary 8000 8010 }} }
            {{- with $metricsPort }}
            - { name: metrics, containerPort: {{ . }} }
            {{- end }}
          {{- /* By default the kubelet asks for the pod's IP address, which is not among the allowed hosts. */}}
          {{- $target := printf "port: %s, httpHeaders: [{ name: Host, value: localhost }]" $port }}
          startupProbe: { httpGet: { path: /livez, {{ $target }} }, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 100 }
          readinessProbe: { httpGet: { path: /readyz, {{ $target }} }, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6 }
          livenessProbe: { httpGet: { path: /livez, {{ $target }} }, periodSeconds: 30, timeoutSeconds: 20, failureThreshold: 4 }
{{- if or $autoscaling (gt (int $replicas) 1) }}
---
{{ include "board.disruptionBudget" (list $ $component) }}
{{- end }}
{{- with $autoscaling }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "board.metadata" (list $ $component) | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ $.Release.Name }}-{{ $component }} }
  minReplicas: {{ .minReplicas | default (max 1 $replicas) }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: {{ .targetCPUUtilizationPercentage | default 70 }} }
{{- end }}
{{- end }}
{{- end }}
{{- end }}
