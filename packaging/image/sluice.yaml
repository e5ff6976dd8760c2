# The container image's configuration. Override keys with SLUICE_… variables, or mount a file over this one.
node:
  data_dir: /var/lib/sluice

listeners:
  tcp: {default: {bind: "0.0.0.0:1883"}}
  ws: {default: {bind: "0.0.0.0:8083"}}

# No client can connect until it has a user: sluice ctl users add NAME -
authentication:
  - {mechanism: password_based, backend: built_in_database}

# No client can publish or subscribe until a rule allows it:
#   sluice ctl acl add all '{permission: allow, topic: "devices/${username}/#"}'
authorization:
  sources: [{type: built_in_database}]

dashboard:
  listeners: {http: {bind: "0.0.0.0:18083"}}

health:
  listen: "0.0.0.0:8090"

rules:
  paths: [/etc/sluice/rules]
