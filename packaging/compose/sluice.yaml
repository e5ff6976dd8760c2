# The configuration of all three cores. compose.yaml gives each its name, and with that its address.
node:
  data_dir: /var/lib/sluice
  cookie: "${env:CLUSTER_COOKIE}"

cluster:
  discovery_strategy: static
  static: {seeds: [n1@172.28.83.11, n2@172.28.83.12, n3@172.28.83.13]}
  close_listeners: true

listeners:
  tcp:
    default: {bind: "${node:host}:1883", proxy_protocol: true, proxy_trusted_addresses: [172.28.83.10]}
  ws:
    default: {bind: "${node:host}:8083", proxy_protocol: true, proxy_trusted_addresses: [172.28.83.10]}

authentication:
  - {mechanism: password_based, backend: built_in_database}

# A client may use no topic until a rule of `sluice ctl acl` or the dashboard allows it.
authorization:
  no_match: deny
  sources: [{type: built_in_database}]

dashboard:
  listeners: {http: {bind: "${node:host}:18083"}}
  # Login limits and the audit log use the address that nginx names.
  proxy_trusted_addresses: [172.28.83.10]

rules:
  paths: [rules]
