# The alerts that rules.host-alerts turns on. docs/metrics/HOSTS.md lists them, and server/offline tests them.
# The label builtin keeps them apart from a user's alerts of the same names.
# targets.yml and collector.yml record the metrics builtin:*. rules/targets.go keeps alerts firing while their targets are down.
groups:
  - name: hosts
    labels: {builtin: hosts}
    rules:
      # A target is a host by the name of its job, or by its recent metrics.
      # The rule reads its own alert, so that it goes on firing when those metrics are old.
      # TargetDown runs at other instants, and may see a flapping host first. Then its page is the only one.
      - alert: HostDown
        expr: |-
          (min without () (up unless builtin:host_silent or 0 * builtin:host_silent) == 0
            or up and ignoring (alertname) builtin:check_flapping{alertname="TargetDown"})
          and on (cluster, job, instance) (
            up{job=~"node([-_]exporter)?"}
            or builtin:host_silent
            or last_over_time(node_boot_time_seconds[1h])
            or last_over_time(ALERTS{alertname="HostDown", builtin="hosts"}[1h])
          )
          unless on (cluster, job, instance) (ALERTS{alertname="TargetDown", alertstate="firing", builtin="services"}
            and on (cluster, job, instance) resets(builtin:check_failed[1h]) > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            {{ if $value }}has failed to respond repeatedly
            {{- else if printf "builtin:host_silent{cluster=%q, job=%q, instance=%q}" $labels.cluster $labels.job $labels.instance | query }}has stopped sending samples
            {{- else }}does not respond{{ end }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-host-is-down'
      # The boot time also changes when the clock is set. This counter begins again only at a boot.
      - alert: HostRestartsOften
        expr: (resets(node_context_switches_total[1h]) or builtin:collector_restarts_in_hour) >= 3
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has restarted {{ $value }} times in an hour
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-host-is-down'
      # A CPU that waits for a disk is free. The share of all modes is right even if scrapes are missing.
      - alert: HostCPUBusy
        expr: |-
          (sum without (cpu, mode) (rate(node_cpu_seconds_total{mode!="", mode!~"idle|iowait"}[5m]))
            / sum without (cpu, mode) (rate(node_cpu_seconds_total{mode!=""}[5m]))
            or builtin:collector_cpu_busy_ratio) > 0.9
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            uses {{ $value | humanizePercentage }} of its CPU time
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low'
      - alert: HostMemoryLow
        expr: (node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes or builtin:collector_memory_available_ratio) < 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has {{ $value | humanizePercentage }} of its memory left
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low'
      - alert: HostOutOfMemoryKill
        expr: increase(node_vmstat_oom_kill[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has killed a process for lack of memory
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low'
      # The share leaves out reserved blocks, as df does.
      - alert: HostDiskAlmostFull
        expr: |-
          (node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|fuse\\..+"}
            / (node_filesystem_size_bytes - node_filesystem_free_bytes + node_filesystem_avail_bytes)
            or builtin:collector_filesystem_avail_ratio) < 0.05
          and (node_filesystem_readonly or builtin:collector_filesystem_readonly) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.mountpoint }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has {{ $value | humanizePercentage }} of its space left
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-disk-fills'
      - alert: HostInodesLow
        expr: |-
          (node_filesystem_files_free{fstype!~"tmpfs|ramfs|fuse\\..+"} / node_filesystem_files
            or builtin:collector_inodes_free_ratio) < 0.05
          and (node_filesystem_readonly or builtin:collector_filesystem_readonly) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.mountpoint }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has {{ $value | humanizePercentage }} of its inodes left
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-disk-fills'
      # A file system that was always read-only is meant to be. The rule reads its own alert, as HostDown does.
      - alert: HostDiskReadOnly
        expr: |-
          (node_filesystem_readonly{fstype!~"tmpfs|ramfs|fuse\\..+"} or builtin:collector_filesystem_readonly) == 1
          and on (cluster, job, instance, device, mountpoint) (
            min_over_time(node_filesystem_readonly[1h]) == 0
            or min_over_time(builtin:collector_filesystem_readonly[1h]) == 0
            or last_over_time(ALERTS{alertname="HostDiskReadOnly", builtin="hosts"}[1h])
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.mountpoint }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has become read-only
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-disk-fails'
      - alert: HostRAIDDegraded
        expr: node_md_disks_required - ignoring (state) node_md_disks{state="active"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.device }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            lacks {{ $value }} of its disks
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-disk-fails'
      # The second condition leaves out single errors on an idle interface.
      - alert: HostNetworkErrors
        expr: |-
          (rate(node_network_receive_errs_total[5m]) + rate(node_network_transmit_errs_total[5m])
            or builtin:collector_network_errors_per_second)
          > 0.01 * (rate(node_network_receive_packets_total[5m]) + rate(node_network_transmit_packets_total[5m])
            or builtin:collector_network_packets_per_second)
          > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.device }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has {{ $value | printf "%.1f" }} errors a second
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=the-network-has-errors'
      # Many virtual machines have the right time without NTP, so the rule compares clocks. Its margin covers a slow scrape.
      - alert: HostClockWrong
        expr: abs(node_time_seconds - timestamp(node_time_seconds)) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The clocks of {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            and of its scraper differ by {{ $value | humanizeDuration }}
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-clock-is-wrong'
  # This group reads hours of samples, so it runs less often.
  - name: hosts-forecast
    interval: 2m
    labels: {builtin: hosts}
    rules:
      - alert: HostDiskFillsSoon
        expr: |-
          (node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|fuse\\..+"}
            / (node_filesystem_size_bytes - node_filesystem_free_bytes + node_filesystem_avail_bytes)
            or builtin:collector_filesystem_avail_ratio) < 0.2
          and (predict_linear(node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs|fuse\\..+"}[6h], 86400)
            or predict_linear(builtin:collector_filesystem_avail_ratio[6h], 86400)) < 0
          and (node_filesystem_readonly or builtin:collector_filesystem_readonly) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.mountpoint }} on {{ $labels.instance }}{{ with or $labels.agent $labels.host }}{{ if ne . $labels.instance }} ({{ . }}){{ end }}{{ end }}
            has {{ $value | humanizePercentage }} left, and will be full within a day
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HOSTS&section=a-disk-fills'
