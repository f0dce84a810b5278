{{/* A value as text. Helm reads numbers from values files as floats, and would print large ones with an exponent. */}}
{{- define "tidegate.text" -}}
{{- if kindIs "float64" . -}}
{{- toJson . -}}
{{- else if kindIs "slice" . -}}
{{- join "," . -}}
{{- else if kindIs "map" . -}}
{{- fail (printf "expected a string, number, boolean or list, got %s" (toJson .)) -}}
{{- else -}}
{{- . -}}
{{- end -}}
{{- end -}}
