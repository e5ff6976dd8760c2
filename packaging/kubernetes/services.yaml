# Nodes find the cores by this name. Cores that wait for each other are not ready yet, so those are published too.
apiVersion: v1
kind: Service
metadata:
  name: sluice-cores
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: core}
  ports:
    - {name: cluster, port: 5370}
---
# Gives each replicant its name.
apiVersion: v1
kind: Service
metadata:
  name: sluice-replicants
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: replicant}
  ports:
    - {name: cluster, port: 5370}
---
# Clients reach every ready node. This Service and the next have no TLS, so they stay inside the Kubernetes cluster.
apiVersion: v1
kind: Service
metadata:
  name: sluice
spec:
  selector: {app.kubernetes.io/name: sluice}
  ports:
    - {name: mqtt, port: 1883}
    - {name: websocket, port: 8083}
---
apiVersion: v1
kind: Service
metadata:
  name: sluice-dashboard
spec:
  selector: {app.kubernetes.io/name: sluice, app.kubernetes.io/component: core}
  sessionAffinity: ClientIP
  ports:
    - {name: dashboard, port: 18083}
