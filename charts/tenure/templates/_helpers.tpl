{{/* Room is left for what Kubernetes appends: names of services and labels have 63 characters. */}}
{{- define "tenure.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- else if contains $name .Release.Name -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $name | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end }}

{{- define "tenure.clusterName" -}}
{{- default (include "tenure.fullname" .) .Values.clusterName -}}
{{- end }}

{{/* Labels of everything that belongs to the release. */}}
{{- define "tenure.releaseLabels" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Labels of the nodes' pods alone: the pod of `helm test` has others, or services would send SMB servers to it. */}}
{{- define "tenure.nodeLabels" -}}
{{ include "tenure.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "tenure.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{ include "tenure.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "tenure.image" -}}
{{- with .Values.image -}}
{{- if .digest -}}
{{ .repository }}@{{ .digest }}
{{- else -}}
{{ .repository }}:{{ default $.Chart.AppVersion .tag }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* What follows the name of a pod in its DNS name. */}}
{{- define "tenure.domain" -}}
{{ include "tenure.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tenure.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "tenure.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end }}

{{- define "tenure.nodesSecret" -}}
{{- default (printf "%s-nodes" (include "tenure.fullname" .)) .Values.tls.secretName -}}
{{- end }}

{{- define "tenure.operatorSecret" -}}
{{- default (printf "%s-operator" (include "tenure.fullname" .)) .Values.tls.operatorSecretName -}}
{{- end }}

{{/* A text or a record as one line of TOML, which reads JSON's values. toToml would write the id 1 as 1.0. */}}
{{- define "tenure.toml" -}}
{{- if kindIs "map" . -}}
{{- $keys := list -}}
{{- range $key, $value := . -}}
{{- $keys = append $keys (printf "%s = %s" $key (toJson $value)) -}}
{{- end -}}
{{ printf "{%s}" (join ", " $keys) }}
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end }}

{{/* The first members, as TENURE_MEMBERS takes them. */}}
{{- define "tenure.members" -}}
{{- $members := list }}
{{- range $n := untilStep 1 (int (add1 .Values.initialReplicas)) 1 }}
{{- $members = append $members (printf "n%d=%s-%d.%s:7101" $n (include "tenure.fullname" $) $n (include "tenure.domain" $)) }}
{{- end }}
{{- join "," $members }}
{{- end }}

{{/* The variables that are the same for all nodes. */}}
{{- define "tenure.nodeVariables" -}}
{{- $fullname := include "tenure.fullname" . -}}
{{- $operators := list -}}
{{- /* All that there may ever be: a change is for the leader, whichever it is. */ -}}
{{- range $n := untilStep 1 6 1 -}}
{{- $operators = append $operators (printf "%s-%d.%s:7103" $fullname $n (include "tenure.domain" $)) -}}
{{- end -}}
- name: TENURE_LISTEN
  value: {{ printf "%s:7101" .Values.listenAddress | quote }}
- name: TENURE_HTTP_LISTEN
  value: {{ printf "%s:7102" .Values.listenAddress | quote }}
# Probes and Prometheus come from elsewhere.
- name: TENURE_HTTP_PLAINTEXT
  value: "true"
- name: TENURE_ADMIN_LISTEN
  value: {{ printf "%s:7103" .Values.listenAddress | quote }}
# Not the volume's own top, where file systems put a folder of theirs.
- name: TENURE_DATA
  value: /var/lib/tenure/data
# For commands in the pod.
- name: TENURE_ENDPOINTS
  value: {{ join "," $operators | quote }}
- name: TENURE_LOG_FORMAT
  value: {{ .Values.log.format }}
- name: TENURE_LOG_FILTER
  value: {{ .Values.log.filter | quote }}
{{- if eq .Values.tls.mode "none" }}
- name: TENURE_PLAINTEXT
  value: "true"
{{- else }}
- name: TENURE_TLS
  value: /etc/tenure/tls
{{- end }}
{{- end }}

{{/* The configuration file of a pod. It takes the chart's context and the number of the pod. */}}
{{- define "tenure.config" -}}
{{- $values := (first .).Values -}}
{{- $n := last . -}}
node = {{ get $values.nodeIds (toString $n) | default (printf "n%d" $n) | quote }}
{{- with $values.config }}
{{ trim . }}
{{- end }}
{{- if ($values.smb).enabled }}
[smb]
listen = {{ printf "%s:4445" $values.listenAddress | quote }}
{{- if $values.smb.usersSecret }}
users = "/etc/tenure/smb/users"
{{- end }}
{{- with $values.smb.config }}
{{ trim . }}
{{- end }}
{{- end }}
{{- if ($values.nfs).enabled }}
[nfs]
listen = {{ printf "%s:2049" $values.listenAddress | quote }}
{{- if $values.nfs.version3 }}
translated = true
{{- end }}
{{- with $values.nfs.config }}
{{ trim . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The further ports of NFS 3, as a list in YAML. */}}
{{- define "tenure.nfs3Ports" -}}
{{- if and (.Values.nfs).enabled .Values.nfs.version3 }}
- {name: portmap, port: 111, protocol: TCP}
- {name: portmap-udp, port: 111, protocol: UDP}
- {name: nsm, port: 2049, protocol: UDP}
{{- end }}
{{- end }}

{{/* The settings of the pod of a Job. */}}
{{- define "tenure.hookPod" -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ $key }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
