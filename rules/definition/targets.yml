# The recordings that hosts.yml and services.yml share. ADR 0157, 0163 and 0168 have the reasons, and rules/builtin_*_test.go the tests.
# rules/targets.go, rules/retire.go, server/report and the built-in dashboards read them too.
groups:
  # Finds the hosts whose agents have stopped sending. Each value is the time of a target's last sample.
  #  1. An agent with the label agent is alive while up, or a Collector's host metrics, arrive with that name.
  #     Its death pages for each host, or once. A host that stops while the name goes on gets a warning.
  #  2. Without that label, only a host or a Collector can be silent, and only while no other sender reports its machine.
  - name: silent-hosts
    interval: 30s
    rules:
      # What had arrived at each evaluation, without what this server scrapes. Imported history never moves this value on.
      - record: builtin:target_last_sample
        expr: timestamp(up) unless varve_scraped_target == 2 or builtin:collector_last_sample
      # An agent's first scrape adds all series.
      - record: builtin:target_restarted
        expr: |-
          builtin:target_last_sample{agent=""} and max_over_time(scrape_series_added[1m]) >= (scrape_samples_post_metric_relabeling > 0)
          unless node_boot_time_seconds > time() - 600
      # A removed target has a stale marker after one interval. So up is overdue if queries still find it after 1.25 intervals.
      # The subquery also sees the server's own downtime. A sender that lags is not overdue while its samples keep coming.
      - record: builtin:target_overdue
        expr: |-
          (max_over_time((timestamp(up) < time() - clamp_min(750 / count_over_time(up[10m]), 75))[50m:30s]) or builtin:collector_overdue)
          >= max_over_time(builtin:target_last_sample[1h]) and changes(builtin:target_last_sample[1h]) >= 2
          unless changes(builtin:target_last_sample[75s]) > 0 unless last_over_time(varve_scraped_target[1h]) == 2
      # The machine goes on under other labels: another target has its instance and boot time, or another Collector its host name.
      - record: builtin:target_relabeled
        expr: |-
          builtin:target_overdue and ignoring (boot) (
            count_values without () ("boot", last_over_time({__name__=~"node_boot_time_seconds|windows_system_(boot_time_timestamp.*|system_up_time)"}[1h]) and builtin:target_overdue)
            and on (instance, boot) count_values without () ("boot", {__name__=~"node_boot_time_seconds|windows_system_(boot_time_timestamp.*|system_up_time)"} unless builtin:target_overdue)
          )
          or builtin:target_overdue and builtin:collector_overdue and on (instance) (builtin:collector_last_sample unless builtin:target_overdue)
      # Its named agent goes on. Or it has no named agent, and its agent has restarted without it, or it has other labels now.
      # Retiring a host writes this metric too, with a time after the last sample.
      - record: builtin:target_removed
        expr: |-
          (builtin:target_overdue or builtin:target_silent) < on (agent) group_left () max by (agent) (builtin:target_last_sample{agent!=""}) - 140
          or builtin:target_overdue{agent=""} < time() - 130 > time() - 600 < ignoring (job, instance) group_left () (min without (job, instance) (
            (max_over_time(builtin:target_restarted[1h]) or 0 * builtin:target_last_sample) and up == 1 unless builtin:target_overdue
          ) unless vector(1))
          or builtin:target_relabeled{agent=""}
      # Nothing has arrived during four evaluations, so a queue has had time after the server's downtime.
      # A named agent that has sent up lately may be alive: its next scrape decides.
      # A target that has been silent for five minutes stays until a newer sample arrives, for up to a week.
      - record: builtin:target_missing
        expr: |-
          (builtin:target_overdue{ephemeral!="true"} < time() - 140 and changes(builtin:target_overdue[2m]) == 0
            and (count_over_time(builtin:target_last_sample[150s]) >= 4 or count_over_time(builtin:target_overdue[150s]) >= 4)
            unless on (agent) builtin:target_last_sample{agent!=""} > time() - 140
          or max_over_time(builtin:target_silent[1h]) > time() - 7 * 86400 and count_over_time(builtin:target_silent[1h]) > 10
            unless max_over_time(builtin:target_silent[1h]) < (builtin:target_overdue or timestamp(up) or max_over_time(builtin:target_last_sample[1h])))
          unless max_over_time(builtin:target_removed[2h]) >= (builtin:target_overdue or max_over_time(builtin:target_silent[1h]))
      # What pages: the missing hosts, and one target of a named agent that has no host. The rule reads itself when metrics are old.
      - record: builtin:host_silent
        expr: |-
          builtin:target_missing{job=~"node([-_]exporter)?"}
          or builtin:target_missing and last_over_time({__name__=~"node_boot_time_seconds|windows_system_threads|builtin:(collector_last_sample|host_silent)"}[1h])
          or topk by (agent) (1, builtin:target_missing{agent!=""}) unless on (agent) (
            builtin:target_missing{job=~"node([-_]exporter)?"} or (builtin:target_missing or builtin:target_last_sample)
            and last_over_time({__name__=~"node_boot_time_seconds|windows_system_threads|builtin:(collector_last_sample|host_silent)"}[1h])
          )
      - record: builtin:target_silent
        expr: builtin:host_silent or builtin:target_missing{agent!=""}
      # The hosts that count as removed only because their agent's name goes on. The value is the time of that finding.
      # The first part keeps a host for a day, once it has been here for five minutes. A newer sample or retiring ends that.
      # The second part finds a host. It waits as builtin:target_missing does, or takes over a host that has paged for minutes.
      - record: builtin:target_disappeared
        expr: |-
          (
            max_over_time(builtin:target_disappeared[1h]) > time() - 86400 and count_over_time(builtin:target_disappeared[1h]) > 10
            unless max_over_time(builtin:target_disappeared[1h]) < (timestamp(up) or max_over_time(builtin:target_last_sample[1h]))
            unless max_over_time(builtin:target_disappeared[1h]) <= max_over_time(builtin:target_removed[2h])
            or time() + 0 * (
              max_over_time(builtin:target_removed{agent!="", ephemeral!="true"}[2h]) == (
                builtin:target_overdue < time() - 140 and changes(builtin:target_overdue[2m]) == 0
                and (count_over_time(builtin:target_last_sample[150s]) >= 4 or count_over_time(builtin:target_overdue[150s]) >= 4)
                and (builtin:target_overdue{job=~"node([-_]exporter)?"}
                  or last_over_time({__name__=~"node_boot_time_seconds|windows_system_threads|builtin:collector_last_sample", agent!=""}[1h]))
                or max_over_time(builtin:host_silent[1h]) and count_over_time(builtin:host_silent[1h]) > 10
              )
              unless max_over_time(builtin:target_removed[2h]) < (timestamp(up) or max_over_time(builtin:target_last_sample[1h]))
            )
          ) unless max_over_time(builtin:target_relabeled[2h]) == max_over_time(builtin:target_removed[2h])
  # This alert stands in for HostDown and for TargetDown, so it comes with the alerts for hosts and with those for services.
  - name: disappeared-hosts
    interval: 30s
    labels: {builtin: hosts}
    rules:
      - alert: HostDisappeared
        expr: builtin:target_disappeared
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has stopped sending samples, while its agent's name {{ $labels.agent }} goes on.
            Either the host was removed, or several senders share that name and the host is dead
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-host-has-disappeared'
  # Finds the checks that fail again and again. The label alertname names the kind of check by its alert.
  - name: flapping
    interval: 15s
    rules:
      # 1 while a check fails, and then 0 for half an hour. A healthy check has no series, and so costs nothing below.
      - record: builtin:check_failed
        expr: |-
          group without () (
            label_replace(up == 0, "alertname", "TargetDown", "", "")
            or label_replace(probe_success == 0, "alertname", "ProbeFailed", "", "")
            or label_replace(node_systemd_unit_state{state="failed"} == 1, "alertname", "SystemdUnitFailed", "", "")
            or label_replace(
              {__name__=~"apache_up|haproxy_up|memcached_up|mongodb_up|mysql_up|nginx_up|pg_up|pgbouncer_up|phpfpm_up|rabbitmq_up|redis_up"} == 0,
              "alertname", "ServiceDown", "", ""
            )
          )
          or 0 * (max_over_time(builtin:check_failed[30m]) == 1)
      # The first part starts an alert: three or more failures in 20 minutes, whose number times their minutes exceeds 11.5.
      # TargetDown waits longest, so three failed scrapes that add up to three of 13 minutes start it too.
      # One outage of five minutes is no flapping, whatever happens around it.
      # The second part keeps an alert firing until about three scrapes have succeeded, and for longer if failures have
      # come back. Rare scrapes see fewer failures, so they get longer ranges.
      - record: builtin:check_flapping
        expr: |-
          (
            (resets(builtin:check_failed[20m]) + builtin:check_failed >= 3) * sum_over_time(builtin:check_failed[20m:15s]) / 4 > 11.5
            or resets(builtin:check_failed{alertname="TargetDown"}[13m]) >= 3 and sum_over_time(builtin:check_failed[13m:15s]) / 4 >= 3
          ) unless max_over_time(sum_over_time(builtin:check_failed[5m:15s])[20m:1m]) == 20
          or builtin:check_failed and (
            max_over_time(builtin:check_failed[75s]) == 1
            or changes(builtin:check_failed[10m]) >= 3
            or resets(builtin:check_failed[30m]) >= 5
            or (max_over_time(builtin:check_failed[135s]) == 1 or resets(builtin:check_failed[1h]) >= 3)
            unless on (cluster, job, instance) count_over_time(up[2m]) > 3
          ) and ignoring (alertstate, builtin, severity) (
            ALERTS{alertstate="firing", builtin="services"}
            or label_replace(ALERTS{alertname="HostDown", alertstate="firing", builtin="hosts"}, "alertname", "TargetDown", "", "")
          )
