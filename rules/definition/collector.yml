# What hosts.yml and targets.yml read about hosts that run the OpenTelemetry Collector's receiver host_metrics.
# rules/collector.go gives each result the host's name as its label instance.
groups:
  - name: collector-hosts
    interval: 30s
    rules:
      # A Collector sends no up and no stale marker. These two stand in for up in the group silent-hosts.
      # Without the label agent, only a machine counts. A service has a job, and a process, pod or container may leave.
      # In Kubernetes the host name is that of the Collector's pod.
      # Docker names a container by twelve hexadecimal digits, which change when it is made anew.
      - record: builtin:collector_last_sample
        expr: |-
          max without (state) (
            timestamp(system_memory_usage_bytes{state="used", agent!=""})
            or timestamp(system_memory_usage_bytes{
              state="used", agent="", job="", host_name!="", host_name!~"[0-9a-f]{12}",
              process_pid="", container_name="", k8s_pod_name="", k8s_namespace_name="", k8s_node_name=""
            })
          ) unless on (job, instance) up
      - record: builtin:collector_overdue
        expr: |-
          max without (state) (max_over_time((
            timestamp(system_memory_usage_bytes{state="used", agent!=""})
            < time() - clamp_min(750 / count_over_time(system_memory_usage_bytes{state="used", agent!=""}[10m]), 75)
            or timestamp(system_memory_usage_bytes{state="used", agent="", job=""})
            < time() - clamp_min(750 / count_over_time(system_memory_usage_bytes{state="used", agent="", job=""}[10m]), 75)
          )[50m:30s]))
      - record: builtin:collector_restarts_in_hour
        expr: resets(system_uptime_seconds[1h])
      # Some releases of the Collector have a label cpu. Some SDKs send this metric without the label state.
      - record: builtin:collector_cpu_busy_ratio
        expr: |-
          sum without (cpu, state) (rate(system_cpu_time_seconds_total{state!="", state!~"idle|wait"}[5m]))
          / sum without (cpu, state) (rate(system_cpu_time_seconds_total{state!=""}[5m]))
      # The Collector sends the limit and the utilization only on request. Otherwise the total is a sum of states,
      # without those of the slab, which overlap the others. SDKs lack the states of the cache.
      - record: builtin:collector_memory_available_ratio
        expr: |-
          1 - max without (state) (
            system_memory_usage_bytes{state="used"} / ignoring (state) system_memory_limit_bytes
            or system_memory_utilization_ratio{state="used"}
          )
          or sum without (state) (system_memory_usage_bytes{state=~"free|cached|buffered|inactive", job=""})
          / sum without (state) (system_memory_usage_bytes{state=~"free|cached|buffered|inactive|used", job=""})
          and ignoring (state) system_memory_usage_bytes{state="used"}
      # The share leaves out reserved blocks, as df does.
      - record: builtin:collector_filesystem_avail_ratio
        expr: |-
          sum without (mode, state) (system_filesystem_usage_bytes{state="free", mode="rw", type!~"tmpfs|ramfs|fuse\\..+"})
          / sum without (mode, state) (system_filesystem_usage_bytes{state=~"free|used", mode="rw"})
      - record: builtin:collector_inodes_free_ratio
        expr: |-
          sum without (mode, state) (system_filesystem_inodes_usage{state="free", mode="rw", type!~"tmpfs|ramfs|fuse\\..+"})
          / sum without (mode, state) (system_filesystem_inodes_usage{state!="", mode="rw"})
      # A remount starts new series. Queries find the old ones for five more minutes, so the newer one decides.
      - record: builtin:collector_filesystem_readonly
        expr: |-
          group without (mode, state) (
            system_filesystem_usage_bytes{state="used", mode="ro", type!~"tmpfs|ramfs|fuse\\..+"}
            and topk without (mode) (1, timestamp(system_filesystem_usage_bytes{state="used", mode!=""}))
          )
          or 0 * group without (mode, state) (system_filesystem_usage_bytes{state="used", mode!="", type!~"tmpfs|ramfs|fuse\\..+"})
      # The semantic conventions have renamed the label direction. A share of errors is right with any labels.
      - record: builtin:collector_network_errors_per_second
        expr: sum without (direction, network_io_direction) (rate(system_network_errors_total[5m]))
      - record: builtin:collector_network_packets_per_second
        expr: sum without (direction, network_io_direction) (rate(system_network_packets_total[5m]))
