{{- $name := .Release.Name }}
{{- $domain := printf "%s.%s.svc" $name .Release.Namespace }}
{{- $count := int .Values.replicas }}
{{- if ne (toString $count) (include "tidegate.text" .Values.replicas) }}{{ fail (printf "replicas must be a whole number, got %v" .Values.replicas) }}{{ end }}
{{- if not .Values.tlsSecret }}{{ fail "tlsSecret must name a secret with tls.crt, tls.key and ca.crt: see docs/reference/kubernetes.md" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
spec:
  serviceName: {{ $name }}
  replicas: {{ $count }}
  # They wait for each other: the first one would never become ready alone.
  podManagementPolicy: Parallel
  {{- with .Values.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
      containers:
        - name: node
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command:
            - /bin/sh
            - -c
            - |
              {{- .Files.Get "files/start.sh" | trim | nindent 14 }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: TIDEGATE_NODE_DATA_DIR, value: /data/node}
            - {name: TIDEGATE_CLUSTER_NAME, value: {{ include "tidegate.text" .Values.clusterName | quote }}}
            - name: TIDEGATE_CLUSTER_BOOTSTRAP
              value: "{{ range $i := until $count }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $domain }}:7600{{ end }}"
            - {name: TIDEGATE_LISTEN_DEVICE, value: "0.0.0.0:7400"}
            - {name: TIDEGATE_LISTEN_ADMIN, value: "0.0.0.0:7500"}
            - {name: TIDEGATE_LISTEN_PEER, value: "0.0.0.0:7600"}
            - {name: TIDEGATE_ADVERTISE_DEVICE, value: "$(POD).{{ $domain }}:7400"}
            - {name: TIDEGATE_ADVERTISE_ADMIN, value: "$(POD).{{ $domain }}:7500"}
            - {name: TIDEGATE_ADVERTISE_PEER, value: "$(POD).{{ $domain }}:7600"}
            # For the command line under `kubectl exec`.
            - {name: TIDEGATE_ENDPOINT, value: "https://$(POD).{{ $domain }}:7500"}
            {{- $listeners := list "DEVICE" "ADMIN" "PEER" }}
            {{- if .Values.statusListener }}
            {{- $listeners = append $listeners "STATUS" }}
            - {name: TIDEGATE_LISTEN_STATUS, value: "0.0.0.0:7700"}
            {{- end }}
            {{- if (.Values.console).enabled }}
            {{- $listeners = append $listeners "CONSOLE" }}
            - {name: TIDEGATE_LISTEN_CONSOLE, value: "0.0.0.0:7800"}
            {{- with .Values.console.url }}
            - {name: TIDEGATE_CONSOLE_URL, value: {{ . | quote }}}
            {{- end }}
            {{- end }}
            {{- range $listener := $listeners }}
            - {name: TIDEGATE_TLS_{{ $listener }}_CERT, value: /tls/tls.crt}
            - {name: TIDEGATE_TLS_{{ $listener }}_KEY, value: /tls/tls.key}
            {{- end }}
            - {name: TIDEGATE_TLS_PEER_CA, value: /tls/ca.crt}
            - {name: TIDEGATE_CA, value: /tls/ca.crt}
            {{- range $key, $value := .Values.settings }}
            {{- if not (kindIs "invalid" $value) }}
            - {name: {{ $key }}, value: {{ include "tidegate.text" $value | quote }}}
            {{- end }}
            {{- end }}
          ports:
            - {name: device, containerPort: 7400}
            - {name: admin, containerPort: 7500}
            - {name: peer, containerPort: 7600}
            {{- if .Values.statusListener }}
            - {name: status, containerPort: 7700}
            {{- end }}
            {{- if (.Values.console).enabled }}
            - {name: console, containerPort: 7800}
            {{- end }}
          readinessProbe:
            httpGet: {path: /readyz, port: device, scheme: HTTPS}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: device, scheme: HTTPS}
            initialDelaySeconds: 30
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- if .Values.configSecret }}
            - {name: config, mountPath: /config, readOnly: true}
            {{- end }}
      volumes:
        {{- range $volume, $secret := dict "tls" .Values.tlsSecret "config" .Values.configSecret }}
        {{- if $secret }}
        - name: {{ $volume }}
          secret: {secretName: {{ $secret | quote }}, defaultMode: 0440}
        {{- end }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ include "tidegate.text" .Values.storage.size | quote }}}}
