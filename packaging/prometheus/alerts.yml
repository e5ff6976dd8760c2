# Alert rules for Sluice's /metrics page. They expect a scrape job named "sluice": docs/guide/monitoring.md.
groups:
  - name: sluice
    rules:
      - alert: SluiceDown
        expr: up{job="sluice"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."

      - alert: SluiceClusterNodeDown
        expr: sluice_cluster_nodes_stopped > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} of its peers. Run: sluice ctl cluster status"

      - alert: SluiceAlarmActive
        expr: sluice_alarms_active > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has an active alarm. Run: sluice ctl alarms activated"

      - alert: SluiceStorageFailing
        expr: >-
          increase(sluice_messages_storage_refused_total[5m]) > 0
          or increase(sluice_messages_storage_lost_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses or loses messages that it has to store. Check its disk."

      - alert: SluiceSessionQueueFull
        expr: increase(sluice_delivery_dropped_queue_full_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops messages for slow or offline subscribers. Run: sluice ctl clients list"

      - alert: SluiceQueueFilling
        expr: sluice_queue_full_in_seconds < 3 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The queue of {{ $labels.kind }} {{ $labels.id }} will be full within three days. Run: sluice ctl queues list"

      - alert: SluiceSinkFailing
        expr: increase(sluice_action_dropped_total[5m]) > 0 or increase(sluice_action_failed_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Rows for {{ $labels.id }} on {{ $labels.instance }} were dropped or refused. Run: sluice ctl actions show"

      - alert: SluiceRuleFailing
        expr: increase(sluice_rule_failed_exception_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Rule {{ $labels.id }} on {{ $labels.instance }} raises errors. Run: sluice ctl rules show"

      - alert: SluiceHealthFailing
        expr: >-
          max by (id) (sluice_rule_health{state="failing"})
          or max by (id) (sluice_action_health{state="failing"})
          or max by (id) (sluice_listener_health{state="failing"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.id }} is failing. Run: sluice status"

      - alert: SluiceFileLimitNear
        expr: process_open_fds{job="sluice"} / process_max_fds > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 90% of its file descriptors. Raise LimitNOFILE or add a node."
