# Who forms the cluster. Immutable, so that an upgrade that would change it is refused before it reaches a node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tenure.fullname" . }}-members
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
immutable: true
data:
  TENURE_CLUSTER: {{ include "tenure.clusterName" . | quote }}
  TENURE_MEMBERS: {{ include "tenure.members" . | quote }}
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
    {{- include "tenure.config" (list $ $n) | nindent 4 }}
  {{- end }}
