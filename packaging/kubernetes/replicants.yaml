# Replicants add connections and get their rules from the cores. Each has a volume for the rows that it buffers itself.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sluice-replicant
spec:
  replicas: 1
  serviceName: sluice-replicants
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: replicant}
  template:
    metadata:
      labels: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: replicant}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # Service links would add SLUICE_… variables, which are configuration keys.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: replicant}
      containers:
        - name: sluice
          image: sluice
          imagePullPolicy: IfNotPresent
          # Variables for ${env:…} in rule files. Cores and replicants need the same ones.
          envFrom: [{secretRef: {name: sluice-env, optional: true}}]
          env:
            - {name: CLUSTER_COOKIE, valueFrom: {secretKeyRef: {name: sluice-cookie, key: cookie}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: SLUICE_NODE__NAME, value: "$(POD)@$(POD).sluice-replicants"}
            - {name: SLUICE_NODE__ROLE, value: replicant}
            - {name: SLUICE_RULES__SOURCE, value: cluster}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: cluster, containerPort: 5370}
            - {name: websocket, containerPort: 8083}
            - {name: health, containerPort: 8090}
            - {name: dashboard, containerPort: 18083}
          startupProbe: {httpGet: {path: /healthz, port: health}, periodSeconds: 2, failureThreshold: 150}
          livenessProbe: {httpGet: {path: /healthz, port: health}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 2}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            # The default bounds of queues and retained messages follow this limit.
            limits: {memory: 1Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sluice}
            - {name: config, mountPath: /etc/sluice/sluice.yaml, subPath: sluice.yaml, readOnly: true}
      volumes:
        - {name: config, configMap: {name: sluice-config}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}
