{{- $name := .Release.Name }}
# Names of the nodes, for each other and for operators: also of those that are not ready yet.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: device, port: 7400}
    - {name: admin, port: 7500}
    - {name: peer, port: 7600}
    {{- if .Values.statusListener }}
    - {name: status, port: 7700}
    {{- end }}
---
# Where devices ask: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-devices
spec:
  selector: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: device, port: 7400}
{{- if (.Values.console).enabled }}
---
# It includes pods that are not ready, because the console is needed most when there is no majority.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-console
spec:
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
  ports:
    - {name: console, port: 7800}
{{- end }}
---
# Never two nodes at once.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: tidegate, app.kubernetes.io/instance: {{ $name }}}
