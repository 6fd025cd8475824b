{{- $fullname := include "tenure.fullname" . -}}
{{- /* An upgrade with --reuse-values has no value smb. */ -}}
{{- $smb := ternary .Values.smb dict ((.Values.smb).enabled | default false) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
spec:
  serviceName: {{ $fullname }}-headless
  replicas: {{ .Values.replicas }}
  # As node ids do.
  ordinals:
    start: 1
  # No node is ready before a majority runs, so pods cannot wait for each other.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml .Values.persistentVolumeClaimRetentionPolicy | nindent 4 }}
  selector:
    matchLabels:
      {{- include "tenure.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "tenure.nodeLabels" . | nindent 8 }}
      annotations:
        # Nodes are restarted when this changes; nothing here may depend on replicas or nodeIds.
        checksum/config: {{ print .Values.config ($smb.config | default "") ((.Values.nfs).config | default "") | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "tenure.serviceAccountName" . }}
      automountServiceAccountToken: false
      # The variables of a service named tenure would look like the configuration's.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- $context := deepCopy .Values.podSecurityContext }}
        {{- if include "tenure.nfs3Ports" . }}
        {{- /* A node that is not root could not open port 111 otherwise. */}}
        {{- $low := dict "name" "net.ipv4.ip_unprivileged_port_start" "value" "111" }}
        {{- $_ := set $context "sysctls" (append ($context.sysctls | default list) $low) }}
        {{- end }}
        {{- toYaml $context | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $selector := dict "labelSelector" (dict "matchLabels" (include "tenure.nodeLabels" $ | fromYaml)) }}
        {{- range . }}
        - {{- merge (deepCopy .) $selector | toYaml | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: tenure
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [tenure, serve]
          envFrom:
            - configMapRef:
                name: {{ $fullname }}-members
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: TENURE_CONFIG
              value: /etc/tenure/config/$(POD_INDEX).toml
            - name: TENURE_ADVERTISE
              value: $(POD_NAME).{{ include "tenure.domain" . }}:7101
            {{- include "tenure.nodeVariables" . | nindent 12 }}
          ports:
            - name: grpc
              containerPort: 7101
              protocol: TCP
            - name: http
              containerPort: 7102
              protocol: TCP
            - name: admin
              containerPort: 7103
              protocol: TCP
            {{- if $smb }}
            - name: smb
              containerPort: 4445
              protocol: TCP
            {{- end }}
            {{- if (.Values.nfs).enabled }}
            - name: nfs
              containerPort: 2049
              protocol: TCP
            {{- end }}
            {{- range include "tenure.nfs3Ports" . | fromYamlArray }}
            - name: {{ .name }}
              containerPort: {{ .port }}
              protocol: {{ .protocol }}
            {{- end }}
          # A node reads its log when it starts, which takes longer the more is in it.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An election takes less than a second; it must not take every node out of the service at once.
          readinessProbe:
            httpGet:
              path: /readyz{{ if $smb }}/shares?need=most{{ end }}
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [tenure, node, drain, --endpoint, "127.0.0.1:7103"]
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/tenure
            - name: config
              mountPath: /etc/tenure/config
              readOnly: true
            {{- if ne .Values.tls.mode "none" }}
            - name: tls
              mountPath: /etc/tenure/tls
              readOnly: true
            - name: operator
              mountPath: /etc/tenure/operator
              readOnly: true
            {{- end }}
            {{- if $smb }}
            - name: tmp
              mountPath: /tmp
            {{- end }}
            {{- if (.Values.fence).cephSecret }}
            - name: ceph
              mountPath: /etc/ceph
              readOnly: true
            {{- end }}
            {{- if $smb.usersSecret }}
            - name: users
              mountPath: /etc/tenure/smb
              readOnly: true
            {{- end }}
            {{- range $n, $claim := $smb.claims }}
            - name: share-{{ $n }}
              mountPath: /shares/{{ $claim }}
            {{- end }}
      volumes:
        {{- if $smb }}
        # The node keeps the tickets of its domain account here.
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 16Mi
        {{- end }}
        {{- with (.Values.fence).cephSecret }}
        - name: ceph
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with $smb.usersSecret }}
        - name: users
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- range $n, $claim := $smb.claims }}
        - name: share-{{ $n }}
          persistentVolumeClaim:
            claimName: {{ $claim | quote }}
        {{- end }}
        - name: config
          configMap:
            name: {{ $fullname }}-config
        {{- if ne .Values.tls.mode "none" }}
        - name: tls
          secret:
            secretName: {{ include "tenure.nodesSecret" . }}
            defaultMode: 0440
        - name: operator
          secret:
            secretName: {{ include "tenure.operatorSecret" . }}
            defaultMode: 0440
            optional: true
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          {{- include "tenure.nodeLabels" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
