# The configuration of cores and replicants. The pods' variables add the name and the role.
node:
  data_dir: /var/lib/sluice
  cookie: "${env:CLUSTER_COOKIE}"

cluster:
  listen: "0.0.0.0:5370"
  discovery_strategy: dns
  dns: {name: sluice-cores}
  expected_cores: 3
  close_listeners: true

# These have no TLS, so services.yaml keeps them inside the Kubernetes cluster.
listeners:
  tcp: {default: {bind: "0.0.0.0:1883"}}
  ws: {default: {bind: "0.0.0.0:8083"}}

authentication:
  - {mechanism: password_based, backend: built_in_database}

# A client may use no topic until a rule of `sluice ctl acl` or the dashboard allows it.
authorization:
  no_match: deny
  sources: [{type: built_in_database}]

dashboard:
  listeners: {http: {bind: "0.0.0.0:18083"}}

health: {listen: "0.0.0.0:8090"}
prometheus: {listen: "0.0.0.0:8090"}

rules:
  paths: [rules]
