{{/* The variables and files that services and commands read. They are part of each pod's spec, so a change replaces the pods. */}}

{{- define "board.passwordsSecret" -}}
{{ .Values.passwords.existingSecret | default (print .Release.Name "-passwords") }}
{{- end }}

{{/* The source of a variable with a generated password. Arguments: root, key. */}}
{{- define "board.password" -}}
{ secretKeyRef: { name: {{ include "board.passwordsSecret" (first .) }}, key: {{ last . }} } }
{{- end }}

{{/* A volume with one password, whose file follows the Secret while the pod runs. Arguments: root, key. */}}
{{- define "board.passwordVolume" -}}
{ name: password, secret: { secretName: {{ include "board.passwordsSecret" (first .) }}, items: [{ key: {{ last . }}, path: {{ last . }} }] } }
{{- end }}

{{/* Arguments: root, the broker's id. */}}
{{- define "board.brokerHost" -}}
{{- $release := (first .).Release -}}
{{ $release.Name }}-broker-{{ last . }}.{{ $release.Name }}-broker.{{ $release.Namespace }}.svc
{{- end }}

{{/* The first three brokers always exist, so that scaling restarts no client. */}}
{{- define "board.bootstrapServers" -}}
{{- range $id := until 3 }}{{ if $id }},{{ end }}{{ include "board.brokerHost" (list $ $id) }}:9092{{ end }}
{{- end }}

{{/* Arguments: root, service, the variable's name. */}}
{{- define "board.databaseUrl" -}}
{{- $ := first . }}
{{- $service := index . 1 }}
{{- if $.Values.postgresql.external.existingSecret -}}
- name: {{ last . }}
  valueFrom: { secretKeyRef: { name: {{ $.Values.postgresql.external.existingSecret }}, key: {{ $service }} } }
{{- else -}}
- name: {{ last . }}_PASSWORD
  valueFrom: {{ include "board.password" (list $ $service) }}
- name: {{ last . }}
  value: postgresql://{{ $service }}:$({{ last . }}_PASSWORD)@{{ $.Release.Name }}-postgresql:5432/{{ $service }}
{{- end }}
{{- end }}

{{- define "board.valkeyUrl" -}}
{{- with .Values.valkey.external.existingSecret -}}
- name: VALKEY_URL
  valueFrom: { secretKeyRef: { name: {{ . }}, key: url } }
{{- else -}}
- name: VALKEY_URL_PASSWORD
  valueFrom: {{ include "board.password" (list $ "valkey") }}
- name: VALKEY_URL
  value: redis://:$(VALKEY_URL_PASSWORD)@{{ $.Release.Name }}-valkey:6379/0
{{- end }}
{{- end }}

{{/*
The names under which a service answers, beside that of publicUrl: this machine's, for `kubectl port-forward`, and its Service's.
With any other name, a page of another site could use the board through DNS rebinding. Arguments: root, service.
*/}}
{{- define "board.allowedHosts" -}}
{{- $release := (first .).Release }}
{{- $hosts := list "127.0.0.1" "localhost" "[::1]" }}
{{- $name := print $release.Name "-" (index . 1) }}
{{- $qualified := print $name "." $release.Namespace }}
{{- concat $hosts (list $name $qualified (print $qualified ".svc") (print $qualified ".svc.cluster.local")) | join "," }}
{{- end }}

{{/* The value that a service gets for a variable. Arguments: root, service, the variable's name, the chart's value. */}}
{{- define "board.variable" -}}
{{- $values := (first .).Values }}
{{- $env := mergeOverwrite (dict (index . 2) (last .)) $values.env ((get $values.services (index . 1)).env | default dict) }}
{{- $value := get $env (index . 2) }}
{{- kindIs "string" $value | ternary $value (toJson $value) }}
{{- end }}

{{/*
`envFrom` and `env`, with each name once. Only web gets the private keys and the uploads.
Arguments: root, service, a dictionary of further defaults, and further entries as YAML, which no value may replace.
*/}}
{{- define "board.env" -}}
{{- $ := first . }}
{{- $service := get $.Values.services (index . 1) }}
{{- $sources := concat $.Values.envFrom ($service.envFrom | default list) }}
{{- $env := dict
  "ALLOWED_HOSTS" (include "board.allowedHosts" .)
  "BOARD_DB_POOL_SIZE" $.Values.postgresql.poolSize
  "BOARD_KAFKA_CONFIG" (and $.Values.kafka.external.existingSecret "/secrets/kafka/client.properties")
  "BOARD_LOCAL_URL" "http://127.0.0.1:8000"
  "BOARD_PROXY" (join "," $.Values.proxies)
  "BOARD_PUBLIC_URL" $.Values.publicUrl
  "KAFKA_BOOTSTRAP_SERVERS" ($.Values.kafka.external.bootstrapServers | default (include "board.bootstrapServers" $))
  "TOKEN_PUBLIC_KEY_FILE" "/keys/public.pem"
}}
{{- range $name, $_ := $.Values.services }}
  {{- $_ := set $env (print (upper $name | replace "-" "_") "_URL") (printf "http://%s-%s:8000" $.Release.Name $name) }}
{{- end }}
{{- if eq (index . 1) "web" }}
  {{- $s3 := $.Values.uploads.s3 }}
  {{- $env = merge $env (dict
    "AWS_DEFAULT_REGION" $s3.region
    "AWS_ENDPOINT_URL" $s3.endpoint
    "BOARD_UPLOADS" ($s3.url | default "/data/uploads")
    "DJANGO_SECRET_KEY_FILE" "/keys/secret"
    "TOKEN_PRIVATE_KEY_FILE" "/keys/private.pem"
  ) }}
  {{- with $s3.existingSecret }}
    {{- $sources = append $sources (dict "secretRef" (dict "name" .)) }}
  {{- end }}
{{- end }}
{{- $env = mergeOverwrite $env (index . 2) $.Values.env ($service.env | default dict) }}
{{- $fixed := print (include "board.valkeyUrl" $) "\n" (last .) | fromYamlArray }}
{{- range $fixed }}
  {{- if toString (get $env .name) }}
    {{- $remedy := "remove it" }}
    {{- if hasSuffix "_PASSWORD" .name }}{{ $remedy = "use passwords.existingSecret" }}
    {{- else if hasSuffix "DATABASE_URL" .name }}{{ $remedy = "use postgresql.external.existingSecret" }}
    {{- else if eq "VALKEY_URL" .name }}{{ $remedy = "use valkey.external.existingSecret" }}
    {{- end }}
    {{- fail (printf "the chart sets %s itself, so no `env` may have it: %s" .name $remedy) }}
  {{- end }}
{{- end }}
{{- with $sources -}}
envFrom: {{ toJson . }}
{{ end -}}
env:
  {{- range $name, $value := $env }}
  {{- if toString $value }}
  - { name: {{ quote $name }}, value: {{ include "board.string" $value }} }
  {{- end }}
  {{- end }}
  {{- toYaml $fixed | nindent 2 }}
{{- end }}

{{/* Arguments of this template and the next: root, service, the list of claims to mount. */}}
{{- define "board.volumeMounts" -}}
{{- $ := first . -}}
volumeMounts:
  - { name: tmp, mountPath: /tmp }
  {{- /* The keys are mounted one by one, because a backup would copy the hidden directories of a Secret's volume too. */}}
  {{- range eq (index . 1) "web" | ternary (list "public.pem" "private.pem" "secret") (list "public.pem") }}
  - { name: keys, mountPath: /keys/{{ . }}, subPath: {{ . }}, readOnly: true }
  {{- end }}
  {{- if $.Values.kafka.external.existingSecret }}
  - { name: kafka, mountPath: /secrets/kafka, readOnly: true }
  {{- end }}
  {{- range last . }}
  - { name: {{ . }}, mountPath: /{{ . }} }
  {{- end }}
  {{- range $.Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "board.volumes" -}}
{{- $ := first . -}}
volumes:
  - { name: tmp, emptyDir: {} }
  - name: keys
    secret:
      secretName: {{ $.Values.keys.existingSecret | default (print $.Release.Name "-keys") }}
      items:
        {{- range eq (index . 1) "web" | ternary (list "public.pem" "private.pem" "secret") (list "public.pem") }}
        - { key: {{ . }}, path: {{ . }} }
        {{- end }}
  {{- with $.Values.kafka.external.existingSecret }}
  - { name: kafka, secret: { secretName: {{ . }} } }
  {{- end }}
  {{- range last . }}
  - { name: {{ . }}, persistentVolumeClaim: { claimName: {{ $.Release.Name }}-{{ . }} } }
  {{- end }}
  {{- range $.Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/*
The template of a pod that runs the board's commands, with every service's database. The caller may append to its spec.
Arguments: root, component, the list of claims to mount, the command.
*/}}
{{- define "board.commandPod" -}}
{{- $ := first . }}
{{- $component := index . 1 }}
{{- $claims := index . 2 }}
{{- $fixed := toYaml (list (dict "name" "BOARD_IN_KUBERNETES" "value" $.Release.Name) (dict "name" "BOARD_DATA" "value" "/data")) }}
{{- range $name, $service := $.Values.services }}
  {{- /* Before an upgrade, the password of a service that it adds does not exist yet. */}}
  {{- if and $service.database (ne $component "before-upgrade") }}
    {{- $fixed = print $fixed "\n" (include "board.databaseUrl" (list $ $name (print (upper $name | replace "-" "_") "_DATABASE_URL"))) }}
  {{- end }}
{{- end -}}
metadata:
  annotations: {{- include "board.podAnnotations" (list $ (dict "usesSecrets" true)) | indent 4 }}
  labels:
    {{- include "board.selector" . | nindent 4 }}
    {{- if $claims }}
    board/data: {{ $.Release.Name | quote }}
    {{- end }}
spec:
  {{- include "board.pod" (list $ 1000) | nindent 2 }}
  {{- if $claims }}
  {{- include "board.dataAffinity" $ | nindent 2 }}
  {{- end }}
  {{- include "board.volumes" (list $ "web" $claims) | nindent 2 }}
  containers:
    - name: {{ $component }}
      {{- include "board.container" (list $ "web") | nindent 6 }}
      command: {{- toYaml (last .) | nindent 8 }}
      resources: {{ toJson $.Values.workerResources }}
      {{- include "board.volumeMounts" (list $ "web" $claims) | nindent 6 }}
      {{- include "board.env" (list $ "web" (dict "BOARD_PARTITIONS" $.Values.partitions) $fixed) | nindent 6 }}
{{- end }}
