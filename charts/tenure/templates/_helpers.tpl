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
