# Who forms the cluster. Immutable, so that an upgrade that would change it is refused before it reaches a node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tenure.fullname" . }}-members
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
immutable: true
{{- $members := list }}
{{- range $n := untilStep 1 (int (add1 .Values.initialReplicas)) 1 }}
{{- $members = append $members (printf "n%d=%s-%d.%s:7101" $n (include "tenure.fullname" $) $n (include "tenure.domain" $)) }}
{{- end }}
data:
  TENURE_CLUSTER: {{ include "tenure.clusterName" . | quote }}
  TENURE_MEMBERS: {{ join "," $members | quote }}
---
# A configuration file for each pod that there can be, by its number. It has the node's id, because a pod that has lost its disk gets a new
# one. Pods read it when they start; changing an id restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tenure.fullname" . }}-config
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
{{- $ids := values .Values.nodeIds }}
{{- if ne (len $ids) (len (uniq $ids)) }}
{{- fail "nodeIds gives the same id to two pods" }}
{{- end }}
{{- if and (.Values.nfs).enabled (not (.Values.smb).enabled) }}
{{- fail "nfs.enabled needs smb.enabled" }}
{{- end }}
data:
  {{- range $n := untilStep 1 6 1 }}
  {{ $n }}.toml: |
    node = {{ get $.Values.nodeIds (toString $n) | default (printf "n%d" $n) | quote }}
    {{- with $.Values.config }}
    {{- . | trim | nindent 4 }}
    {{- end }}
    {{- if ($.Values.smb).enabled }}
    [smb]
    listen = {{ printf "%s:4445" $.Values.listenAddress | quote }}
    {{- if $.Values.smb.usersSecret }}
    users = "/etc/tenure/smb/users"
    {{- end }}
    {{- with $.Values.smb.config }}
    {{- . | trim | nindent 4 }}
    {{- end }}
    {{- end }}
    {{- if ($.Values.nfs).enabled }}
    [nfs]
    listen = {{ printf "%s:2049" $.Values.listenAddress | quote }}
    {{- end }}
  {{- end }}
