{{/* What all objects and pods have in common. A template with several arguments takes a list that begins with the root context. */}}

{{/* Arguments: root, component. */}}
{{- define "board.selector" -}}
app.kubernetes.io/name: board
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* The version that this release runs now. It is empty if the board is new or stopped, or if Helm cannot read the cluster. */}}
{{- define "board.runningVersion" -}}
{{ lookup "apps/v1" "Deployment" .Release.Namespace (print .Release.Name "-web") | dig "metadata" "labels" "app.kubernetes.io/version" "" }}
{{- end }}

{{/* An object's name and labels. Arguments: root, component, and the end of the name if that is not the component. */}}
{{- define "board.metadata" -}}
{{- $ := first . -}}
name: {{ $.Release.Name }}-{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "board.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
{{- end }}

{{/*
A new chart replaces the pods even if their tag stays, because its setup Job may migrate with a newer image of that tag.
Arguments: root, and a dictionary that may have the `metricsPort`, and `usesSecrets` for a pod that a changed Secret replaces.
*/}}
{{- define "board.podAnnotations" -}}
{{- $ := first . }}
{{- $annotations := dict "board/version" $.Chart.AppVersion }}
{{- with (last .).metricsPort }}
  {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" .) }}
{{- end }}
{{- if and (last .).usesSecrets (include "board.readsCluster" $) }}
  {{- $_ := set $annotations "board/secrets" (toJson $.secrets | sha256sum | trunc 16) }}
{{- end }}
{{- range $name, $value := mergeOverwrite $annotations $.Values.podAnnotations }}
{{ quote $name }}: {{ include "board.string" $value }}
{{- end }}
{{- end }}

{{/* A scalar as a quoted string. `quote` alone would write a large number of a values file as 2e+07. */}}
{{- define "board.string" -}}
{{ kindIs "string" . | ternary . (toJson .) | quote }}
{{- end }}

{{/* Arguments: root, user id. */}}
{{- define "board.pod" -}}
{{- $ := first . -}}
automountServiceAccountToken: false
{{- with $.Values.serviceAccount.name }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- /* Service links would add variables that begin with BOARD_ or KAFKA_, depending on the names in the namespace. */}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: {{ last . }}
  runAsGroup: {{ last . }}
  fsGroup: {{ last . }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- range $field, $value := dict "imagePullSecrets" $.Values.image.pullSecrets "nodeSelector" $.Values.nodeSelector "tolerations" $.Values.tolerations }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "board.restricted" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* A container of one of our images. Arguments: root, the image's name. */}}
{{- define "board.container" -}}
{{- $image := (first .).Values.image -}}
image: {{ $image.repository }}/{{ last . }}:{{ $image.tag | default (first .).Chart.AppVersion }}
imagePullPolicy: {{ $image.pullPolicy | default (eq $image.repository "board" | ternary "Never" "IfNotPresent") }}
{{ include "board.restricted" . }}
{{- end }}

{{/* Prefers different nodes for the replicas. Arguments: root, component. */}}
{{- define "board.spread" -}}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "board.selector" . | nindent 8 }}
{{- end }}

{{/* Only one node can mount a ReadWriteOnce volume, so the pods with the label board/data follow the first of them. */}}
{{- define "board.dataAffinity" -}}
{{- if eq .Values.data.accessMode "ReadWriteOnce" -}}
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: { board/data: {{ .Release.Name | quote }} }
{{- end }}
{{- end }}

{{/* The spec of a volume claim. Arguments: a value `storage`, the access mode. */}}
{{- define "board.claim" -}}
accessModes: [{{ last . }}]
resources:
  requests: { storage: {{ (first .).size }} }
{{- with (first .).className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* Arguments: root, component. */}}
{{- define "board.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "board.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "board.selector" . | nindent 6 }}
{{- end }}
