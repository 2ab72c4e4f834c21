{{- /* Takes the votes of servers that will go: (list chart name hooks …), with more arguments for the script. */ -}}
{{- define "grevy.shrink" -}}
{{- $root := index . 0 }}
{{- with $root }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "grevy.fullname" . }}-{{ index $ 1 }}
  {{- include "grevy.metadata" . | nindent 2 }}
  annotations:
    # Afterwards again, because a pod that had just started may have got its vote in between.
    helm.sh/hook: {{ index $ 2 }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: shrink
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "grevy.pullSecrets" . | nindent 6 }}
      {{- range $key := list "nodeSelector" "tolerations" }}
      {{- with index $root.Values $key }}
      {{ $key }}:
        {{- tpl (toYaml .) $root | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- omit .Values.podSecurityContext "enabled" | toYaml | nindent 8 }}
      {{- end }}
      containers:
        - name: shrink
          image: {{ include "grevy.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.containerSecurityContext.enabled }}
          securityContext:
            {{- omit .Values.containerSecurityContext "enabled" | toYaml | nindent 12 }}
          {{- end }}
          {{- with .Values.jobResources }}
          resources:
            {{- tpl (toYaml .) $root | nindent 12 }}
          {{- end }}
          command:
            {{- concat (list "/opt/grevy/libexec/shrink" (toString .Values.replicaCount)) (slice $ 3) | toYaml | nindent 12 }}
          env:
            {{- include "grevy.ensembleEnv" . | nindent 12 }}
{{- end }}
{{- end -}}

{{- if not (or .Values.configuration .Values.existingConfigmap) }}
{{- /* Before the number of pods falls, those that will go lose their votes. Nothing else may stop them. */ -}}
{{- $fullname := include "grevy.fullname" . }}
{{- $old := lookup "apps/v1" "StatefulSet" (include "grevy.namespace" .) $fullname }}
{{- /* Without access to the cluster, nothing is found, and the job is made. A service without a StatefulSet is what the move from another chart leaves. */ -}}
{{- $service := lookup "v1" "Service" (include "grevy.namespace" .) $fullname }}
{{- if and (not $old) (not $service) }}
{{- include "grevy.shrink" (list . "shrink" "pre-upgrade,post-upgrade" "--if-it-has-pods") }}
{{- else if gt (int (dig "spec" "replicas" 0 (default dict $old))) (int .Values.replicaCount) }}
{{- include "grevy.shrink" (list . "shrink" "pre-upgrade,post-upgrade") }}
{{- end }}
---
{{- /* Somebody may later come back to this release from one with more servers. */ -}}
{{- include "grevy.shrink" (list . "roll-back" "pre-rollback,post-rollback" "--if-it-serves") }}
{{- end }}
