# The recordings that hosts.yml and services.yml share. ADR 0157 has the reasons, and rules/builtin_*_test.go the tests.
# rules/targets.go, server/report and the built-in dashboards read them too.
groups:
  # Finds the hosts whose agents have stopped sending. Each value is the time of a sample of up.
  # An agent is known by the labels of its targets without job and instance.
  - name: silent-hosts
    interval: 30s
    rules:
      # What had arrived at each evaluation. Imported history never moves this value on.
      - record: builtin:target_last_sample
        expr: timestamp(up) unless varve_scraped_target
      # The first scrape of an agent adds all series. A host that has booted says nothing about the other hosts.
      - record: builtin:target_restarted
        expr: |-
          builtin:target_last_sample
          and max_over_time(scrape_series_added[1m]) >= (scrape_samples_post_metric_relabeling > 0)
          unless node_boot_time_seconds > time() - 600
      # A removed target has a stale marker after one interval. So up is overdue if queries still find it after 1.25
      # intervals, which is 750 s divided by its samples in 10 minutes. The subquery also sees the server's own downtime.
      # A sender that lags, or whose clock is behind, is not overdue while its samples keep coming.
      - record: builtin:target_overdue
        expr: |-
          max_over_time((timestamp(up) < time() - clamp_min(750 / count_over_time(up[10m]), 75))[50m:30s])
          >= max_over_time(builtin:target_last_sample[1h])
          and changes(builtin:target_last_sample[1h]) >= 2
          unless changes(builtin:target_last_sample[75s]) > 0
          unless last_over_time(varve_scraped_target[1h])
      # An overdue target has five minutes of evaluations to return or to prove silent. After that it counts as removed.
      - record: builtin:target_awaited
        expr: |-
          builtin:target_overdue
          unless (builtin:target_overdue == builtin:target_overdue offset 5m and count_over_time(builtin:target_overdue[6m]) >= 6)
      # A restart, and the removal of a whole job, leave no stale marker. The four parts find such targets:
      # 1. Its agent still sends: either no host at all, or only targets that it has restarted since. Agents without
      #    labels cannot be told apart, so vector(1) leaves them out.
      # 2. It counted as removed for two minutes. After the server's downtime, the evidence may be in a queue.
      # 3. The target goes on under new labels.
      # 4. Another exporter responds at its address, with the same labels. A loopback address names no machine.
      - record: builtin:target_removed
        expr: |-
          builtin:target_awaited < ignoring (job, instance) group_left () (
            max without (job, instance) (builtin:target_last_sample unless builtin:target_overdue) - 90 unless vector(1)
          ) and (
            builtin:target_awaited
            unless ignoring (job, instance) ((node_boot_time_seconds or windows_system_threads) unless builtin:target_overdue)
            or builtin:target_awaited < ignoring (job, instance) group_left () min without (job, instance) (
              (max_over_time(builtin:target_restarted[1h]) or 0 * builtin:target_last_sample) and up == 1 unless builtin:target_overdue
            )
          )
          or builtin:target_awaited == max_over_time((builtin:target_removed == builtin:target_removed offset 2m)[1h:1m])
          or builtin:target_awaited < on (job, instance) group_left () max by (job, instance) (
            min_over_time(builtin:target_last_sample[1h]) and up == 1 unless node_boot_time_seconds > time() - 600
          )
          or max without (builtin_address) (
            label_replace(builtin:target_awaited{instance!~`(localhost|127\..*|0\.0\.0\.0|\[::1?\]|):\d+`, instance=~`.*:\d+`},
              "builtin_address", "$1", "instance", `(.+):\d+`)
            < ignoring (job, instance) group_left () max without (job, instance) (
              label_replace(builtin:target_last_sample and up == 1 unless probe_success unless builtin:target_overdue,
                "builtin_address", "$1", "instance", `(.+):\d+`)
            ) - 90
          )
      # The targets that ended without any sign of a removal. A queue that catches up changes the overdue time, so that
      # time has to stand still. A target that pages stays here until a newer sample arrives, for up to a week.
      - record: builtin:target_lost
        expr: |-
          builtin:target_awaited == builtin:target_awaited offset 90s
          and count_over_time(builtin:target_awaited[2m]) >= 2
          unless builtin:target_removed
          or max_over_time(builtin:host_silent[1h]) > time() - 7 * 86400
          unless max_over_time(builtin:host_silent[1h]) < max_over_time(builtin:target_last_sample[1h])
          unless max_over_time(builtin:host_silent[1h]) < max_over_time(builtin:target_overdue[1h])
      # The lost exporters of Linux and Windows hosts. The rule reads itself when their metrics are old.
      - record: builtin:host_lost
        expr: |-
          builtin:target_lost and (
            builtin:target_lost{job=~"node([-_]exporter)?"}
            or last_over_time(node_boot_time_seconds[1h])
            or last_over_time(windows_system_threads[1h])
            or last_over_time(builtin:host_lost[1h])
          )
      # An agent's own metrics show which labels are the agent's. Labels that only one target has may be those of its job.
      - record: builtin:agent_last_sample
        expr: |-
          max without (job, instance, remote_name, url) (
            timestamp(varve_forward_queue_bytes)
            or (timestamp(prometheus_ready) or timestamp(vm_promscrape_config_reloads_total))
            and ignoring (job, instance) count without (job, instance) (builtin:target_last_sample) > 1
          )
          or last_over_time(builtin:agent_last_sample[1h]) and ignoring (job, instance) builtin:target_lost
      # An agent is silent if its newest sample is that of a lost target. That target pages for all. The added seconds
      # prefer a target that pages already, and then one that may only be slower.
      - record: builtin:target_rank
        expr: |-
          (
            (builtin:host_lost or builtin:target_lost and last_over_time(builtin:host_silent[1h])) + 300
            or builtin:target_lost
            or (builtin:target_overdue or builtin:target_last_sample or builtin:agent_last_sample > time() - 100) + 150
          ) and on () (builtin:target_lost unless builtin:host_lost)
      # The lost hosts, and one target of each other silent agent. Labels may belong to a removed job or pod, so each line
      # has its evidence for an agent: its name, a host that scrapes itself, its own metrics, or that no agent is left.
      - record: builtin:host_silent
        expr: |-
          builtin:host_lost or builtin:target_lost and (
            topk by (agent) (1, builtin:target_rank{agent!=""})
            or topk by (host, hostname) (1, builtin:target_rank{agent="", host!=""} or builtin:target_rank{agent="", hostname!=""})
              and on (host, hostname) last_over_time({__name__=~"builtin:target_(awaited|silent)", instance=~`(localhost|127\..*|\[::1\]):\d+`}[1h])
            or topk without (job, instance) (1, builtin:target_rank{agent="", pod=""}) and ignoring (job, instance) builtin:agent_last_sample
            or topk(1, builtin:target_rank) unless on (job, instance) varve_scraped_target
          )
      # The silent hosts, and the targets that fell silent with one of them, unless their own agent still sends.
      - record: builtin:target_silent
        expr: |-
          builtin:host_silent
          or (
            builtin:target_awaited
            or max_over_time(builtin:target_silent[1h])
            unless max_over_time(builtin:target_silent[1h]) < max_over_time(builtin:target_last_sample[1h])
          ) > scalar(min(builtin:host_silent)) - 150 < scalar(max(builtin:host_silent)) + 150
          unless ignoring (job, instance) (
            builtin:target_last_sample unless builtin:target_overdue unless ignoring (job, instance) builtin:host_silent
          )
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
            unless on (job, instance) count_over_time(up[2m]) > 3
          ) and ignoring (alertstate, builtin, severity) (
            ALERTS{alertstate="firing", builtin="services"}
            or label_replace(ALERTS{alertname="HostDown", alertstate="firing", builtin="hosts"}, "alertname", "TargetDown", "", "")
          )
