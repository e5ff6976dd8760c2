# A chat's topic is chats/AGENT/CUSTOMER.
version: 2

archive:
  history:
    trigger: "chats/+/+"
    retention: {max_age: 7d}
    stream: {max_age: 7d}

connectors:
  http:
    desk: {url: "http://127.0.0.1:${env:WEBHOOK_PORT:-11885}"}

actions:
  http:
    messages: {connector: desk, parameters: {path: /messages}, sign: {secret: "${env:WEBHOOK_SECRET}"}}
    missed: {connector: desk, parameters: {path: /missed}, sign: {secret: "${env:WEBHOOK_SECRET}"}}
    presence: {connector: desk, parameters: {path: /presence}, sign: {secret: "${env:WEBHOOK_SECRET}"}}

test_defaults:  # Only the tests use this value; run.sh creates the real one.
  env: {WEBHOOK_SECRET: whsec_b25seSBmb3IgdGhlIHRlc3RzIGJlbG93}

rules:
  messages:
    sql: SELECT payload.id, topic(2) AS agent, payload.customer, payload.text, payload.sent_at FROM "chats/+/+"
    actions: ["http:messages"]
    tests:
      - input: {topic: chats/mei/张伟, payload: {id: m1, customer: 张伟, text: 你好, sent_at: 1767225600000}}
        expect: {output: {id: m1, agent: mei, customer: 张伟, text: 你好, sent_at: 1767225600000}}

  # A message is queued if its agent is offline. If the agent has no session, it is only in the history.
  missed:
    sql: |
      SELECT payload.id, topic(2) AS agent FROM "$events/message_queued", "$events/message_dropped"
      WHERE topic =~ 'chats/+/+' AND (event = 'message.queued' OR reason = 'no_subscribers')
    actions: ["http:missed"]
    tests:
      - name: the agent is offline
        input: {event: message_queued, topic: chats/mei/张伟, payload: {id: m1}}
        expect: {output: {id: m1, agent: mei}}
      - name: the agent has never signed in
        input: {event: message_dropped, reason: no_subscribers, topic: chats/sam/张伟, payload: {id: m2}}
        expect: {output: {id: m2, agent: sam}}

  presence:
    sql: |
      SELECT username AS agent, event = 'client.connected' AS online, connected_at
      FROM "$events/client_connected", "$events/client_disconnected" WHERE username != 'backend'
    actions: ["http:presence"]
    tests:
      - name: an agent leaves
        input: {event: client_disconnected, username: mei, connected_at: 1767225600000}
        expect: {output: {agent: mei, online: false, connected_at: 1767225600000}}
      - name: the back end is not an agent
        input: {event: client_connected, username: backend}
        expect: {matched: false}
