uid: varve-rules
title: Varve rules and alerts
about: Evaluation of rules and delivery of alerts. In a cluster one node evaluates, so choose all instances. Parts that are not configured show zero.
tag: varve
instances: varve_rules_evaluating

stats:
  - title: Firing alerts
    about: Alerts that fire now, silenced ones included. The Alerts page lists them.
    alarm: true
    queries:
      - ['', 'sum(varve_rules_alerts{$i,state="firing"}) or idle']
  - title: Rules
    about: Recording and alerting rules of all tenants.
    queries:
      - ['', 'sum(varve_rules_group_rules{$i}) or idle']
  - title: Evaluating nodes
    about: Nodes that evaluate rules. A single node and a cluster each have exactly one.
    queries:
      - ['', 'sum(varve_rules_evaluating{$i})']
  - title: Unloadable sources
    about: Rule files and stored groups that could not be loaded. The Rules page and the log name them.
    alarm: true
    queries:
      - ['', 'sum(varve_rules_source_errors{$i}) or idle']
  - title: Alertmanagers
    about: Discovered and embedded Alertmanagers. With none, nobody is notified.
    queries:
      - ['discovered', 'max(prometheus_notifications_alertmanagers_discovered{$i}) or idle']
      - ['embedded', 'sum(varve_alertmanager_active{$i}) or idle']
  - title: Configuration left out
    about: Jobs and sections of the configuration that this build ignores. The Status page names them.
    queries:
      - ['', 'sum(max by (what) (varve_server_config_omitted{$i}))']

rows:
  - title: Evaluation
    panels:
      - title: Evaluations
        about: Rules evaluated per second, by tenant.
        unit: ops
        queries:
          - ['{{tenant}}', 'sum by (tenant) (rate(varve_rules_evaluations_total{$i}[$r])) or idle']
      - title: Failed evaluations
        about: Groups with rules that failed. A failing rule neither records nor alerts. The Rules page has the error.
        queries:
          - ['{{rule_group}} ({{tenant}})', 'sum by (tenant, rule_group) (increase(varve_rules_evaluation_failures_total{$i}[$r])) > 0 or idle']
      - title: Missed rounds
        about: Groups that skipped a round because they were late. Recorded series have gaps there.
        queries:
          - ['{{rule_group}} ({{tenant}})', 'sum by (tenant, rule_group) (increase(varve_rules_group_iterations_missed_total{$i}[$r])) > 0 or idle']
      - title: Share of the interval used
        about: Duration of the last round against the interval, for the ten busiest groups. Above 100% a group misses rounds.
        unit: percentunit
        queries:
          - ['{{rule_group}} ({{tenant}})', 'topk(10, max by (tenant, rule_group) (varve_rules_group_last_duration_seconds{$i} / varve_rules_group_interval_seconds)) or idle']
      - title: Samples
        about: Samples that rules read and write per second.
        unit: cps
        queries:
          - ['read', 'sum(rate(varve_rules_samples_read_total{$i}[$r]))']
          - ['written', 'sum(rate(varve_rules_samples_written_total{$i}[$r]))']
      - title: Failed writes
        about: Results, alert states and silences that could not be stored. The usual cause is a full disk or a lost majority.
        queries:
          - ['rules', 'sum(increase(varve_rules_write_failures_total{$i}[$r]))']
          - ['embedded Alertmanager', 'sum(increase(varve_alertmanager_write_failures_total{$i}[$r])) or idle']
  - title: Alerts and outside Alertmanagers
    panels:
      - title: Alerts by state
        about: An alert is pending until its condition has held for the time that its rule sets.
        queries:
          - ['{{state}}', 'sum by (state) (varve_rules_alerts{$i}) or idle']
      - title: Alerts sent
        about: Alerts per second to outside Alertmanagers. Firing alerts are sent again regularly, so a short failure loses none.
        unit: cps
        queries:
          - ['sent', 'sum(rate(prometheus_notifications_sent_total{$i}[$r])) or idle']
          - ['failed', 'sum(rate(prometheus_notifications_errors_total{$i}[$r])) or idle']
          - ['dropped', 'sum(rate(prometheus_notifications_dropped_total{$i}[$r])) or idle']
      - title: Send queue
        about: Alerts that wait for each Alertmanager. A full queue drops the oldest.
        queries:
          - ['{{alertmanager}}', 'sum by (alertmanager) (prometheus_notifications_queue_length{$i}) or idle']
  - title: Embedded Alertmanager
    panels:
      - title: Alerts and silences
        about: Alerts that the embedded Alertmanager holds. Suppressed ones are silenced or inhibited.
        queries:
          - ['{{state}}', 'sum by (state) (alertmanager_alerts{$i}) or idle']
          - ['silences', 'sum(alertmanager_silences{$i,state="active"}) or idle']
      - title: Notifications
        about: Notifications attempted, by kind of receiver.
        queries:
          - ['{{integration}}', 'sum by (integration) (increase(alertmanager_notifications_total{$i}[$r])) > 0 or idle']
      - title: Failed notifications
        about: Notifications that did not reach their receiver. The log has its response.
        queries:
          - ['{{integration}}', 'sum by (integration) (increase(alertmanager_notifications_failed_total{$i}[$r])) > 0 or idle']
