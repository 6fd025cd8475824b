{{- if or .Values.catalog .Values.catalogSecret }}
{{- $fullname := include "tenure.fullname" . }}
{{- /* An upgrade with --reuse-values has no value catalogJob. */}}
{{- $job := .Values.catalogJob | default dict }}
{{- $tls := ne .Values.tls.mode "none" }}
{{- if and .Values.catalogSecret (not $tls) }}
{{- fail "catalogSecret needs TLS: a cluster with tls.mode none takes no passwords" }}
{{- end }}
{{- $endpoints := list }}
{{- range $n := untilStep 1 (int (add1 .Values.replicas)) 1 }}
{{- $endpoints = append $endpoints (printf "%s-%d.%s:7103" $fullname $n (include "tenure.domain" $)) }}
{{- end -}}
# Only the job reads it, so a change restarts no node. It has no table headers, so the secret's document can follow it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-catalog
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
data:
  catalog.toml: |
    # The value `catalog` of the release {{ .Release.Name }}.
    {{- range $kind, $records := .Values.catalog }}
    {{- if kindIs "slice" $records }}
    {{ $kind }} = [
      {{- range $records }}
      {{ include "tenure.toml" . }},
      {{- end }}
    ]
    {{- else }}
    {{ $kind }} = {{ include "tenure.toml" $records }}
    {{- end }}
    {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $fullname }}-catalog
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
    app.kubernetes.io/component: catalog
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    # It stays until the next run, because its log has the differences or the refusal.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  # The script repeats by itself. Only a pod that was killed gets a successor.
  backoffLimit: 3
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes:
          operator: In
          values: [1]
        # The schema of Kubernetes 1.28 requires it.
        onPodConditions: []
  template:
    metadata:
      labels:
        {{- include "tenure.labels" . | nindent 8 }}
        app.kubernetes.io/component: catalog
    spec:
      serviceAccountName: {{ include "tenure.serviceAccountName" . }}
      {{- include "tenure.hookPod" . | nindent 6 }}
      containers:
        - name: apply
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # One change for both documents: the users alone would leave their groups, and lose their shares until the second change.
          # Refusals are repeated too: the rule level rises, and a new claim is mounted, only when the last node has restarted.
          command:
            - sh
            - -c
            - |
              trap 'exit 143' TERM
              end=$(($(date +%s) + {{ $job.retrySeconds | default 240 | int }}))
              until cat "$@" | tenure apply -{{ if or .Release.IsInstall $job.acceptRisks }} --yes{{ end }}; do
                [ "$(date +%s)" -lt "$end" ] || exit 1
                sleep 3
              done
            - apply
            - /etc/tenure/catalog/catalog.toml
            {{- if .Values.catalogSecret }}
            - /etc/tenure/secret/catalog.toml
            {{- end }}
          env:
            - name: TENURE_ENDPOINTS
              value: {{ join "," $endpoints | quote }}
            {{- if $tls }}
            - name: TENURE_TLS
              value: /etc/tenure/operator
            {{- end }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          {{- with $job.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: catalog
              mountPath: /etc/tenure/catalog
              readOnly: true
            {{- if .Values.catalogSecret }}
            - name: secret
              mountPath: /etc/tenure/secret
              readOnly: true
            {{- end }}
            {{- if $tls }}
            - name: operator
              mountPath: /etc/tenure/operator
              readOnly: true
            {{- end }}
      volumes:
        - name: catalog
          configMap:
            name: {{ $fullname }}-catalog
        {{- with .Values.catalogSecret }}
        - name: secret
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
            # Without this key the pod does not start, so it never applies half of the catalog.
            items:
              - key: catalog.toml
                path: catalog.toml
        {{- end }}
        {{- if $tls }}
        - name: operator
          secret:
            secretName: {{ include "tenure.operatorSecret" . }}
            defaultMode: 0440
        {{- end }}
{{- end }}
