# In each test the host "bad" raises the alert, and the other hosts come close.
rule_files: [../../../rules/definition/hosts.yml]
evaluation_interval: 1m
tests:
  - name: HostDown in any job, for hours
    input_series:
      - {series: 'up{instance="bad",job="x"}', values: 1 0x130}
      - {series: 'node_boot_time_seconds{instance="bad",job="x"}', values: 1 stale}
      - {series: 'up{instance="no-host",job="x"}', values: 1 0x130}
      - {series: 'up{instance="back",job="node"}', values: 0x100 1x30}
    alert_rule_test:
      - alertname: HostDown
        eval_time: 130m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: critical, instance: bad, job: x}
            exp_annotations:
              summary: bad does not respond
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-host-is-down
  - name: HostDown without any response
    input_series:
      - {series: 'up{instance="bad",job="node"}', values: 0x3}
      - {series: 'up{instance="brief",job="node"}', values: 1 1 0 0}
    alert_rule_test:
      - alertname: HostDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: critical, instance: bad, job: node}
            exp_annotations:
              summary: bad does not respond
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-host-is-down
  - name: HostRestartsOften
    input_series:
      - {series: 'node_context_switches_total{instance="bad"}', values: 9 1 9 1 9 1}
      - {series: 'node_context_switches_total{instance="twice"}', values: 9 1 9 1 2 3}
    alert_rule_test:
      - alertname: HostRestartsOften
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad}
            exp_annotations:
              summary: bad has restarted 3 times in an hour
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-host-is-down
  - name: HostCPUBusy
    input_series:
      - {series: 'node_cpu_seconds_total{instance="bad",cpu="0",mode="user"}', values: 0+57x40}
      - {series: 'node_cpu_seconds_total{instance="bad",cpu="0",mode="idle"}', values: 0+3x40}
      - {series: 'node_cpu_seconds_total{instance="bad",cpu="0",mode="iowait"}', values: 0+0x40}
      - {series: 'node_cpu_seconds_total{instance="waiting",cpu="0",mode="user"}', values: 0+10x40}
      - {series: 'node_cpu_seconds_total{instance="waiting",cpu="0",mode="idle"}', values: 0+0x40}
      - {series: 'node_cpu_seconds_total{instance="waiting",cpu="0",mode="iowait"}', values: 0+50x40}
    alert_rule_test:
      - alertname: HostCPUBusy
        eval_time: 35m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad}
            exp_annotations:
              summary: bad uses 95% of its CPU time
              runbook_url: /#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low
  - name: HostMemoryLow
    input_series:
      - {series: 'node_memory_MemAvailable_bytes{instance="bad"}', values: 4x15}
      - {series: 'node_memory_MemTotal_bytes{instance="bad"}', values: 100x15}
      - {series: 'node_memory_MemAvailable_bytes{instance="good"}', values: 6x15}
      - {series: 'node_memory_MemTotal_bytes{instance="good"}', values: 100x15}
    alert_rule_test:
      - alertname: HostMemoryLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad}
            exp_annotations:
              summary: bad has 4% of its memory left
              runbook_url: /#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low
  - name: HostOutOfMemoryKill
    input_series:
      - {series: 'node_vmstat_oom_kill{instance="bad"}', values: 0 0 1}
      - {series: 'node_vmstat_oom_kill{instance="long-ago"}', values: 3 3 3}
    alert_rule_test:
      - alertname: HostOutOfMemoryKill
        eval_time: 2m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad}
            exp_annotations:
              summary: bad has killed a process for lack of memory
              runbook_url: /#/manual?page=metrics/HOSTS&section=cpu-usage-is-high-or-memory-is-low
  - name: HostDiskAlmostFull
    input_series:
      - {series: 'node_filesystem_avail_bytes{instance="reserved",mountpoint="/"}', values: 40x10}
      - {series: 'node_filesystem_free_bytes{instance="reserved",mountpoint="/"}', values: 900x10}
      - {series: 'node_filesystem_size_bytes{instance="reserved",mountpoint="/"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="reserved",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_avail_bytes{instance="bad",mountpoint="/"}', values: 40x10}
      - {series: 'node_filesystem_free_bytes{instance="bad",mountpoint="/"}', values: 40x10}
      - {series: 'node_filesystem_size_bytes{instance="bad",mountpoint="/"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="bad",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_avail_bytes{instance="good",mountpoint="/"}', values: 60x10}
      - {series: 'node_filesystem_free_bytes{instance="good",mountpoint="/"}', values: 60x10}
      - {series: 'node_filesystem_size_bytes{instance="good",mountpoint="/"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="good",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_avail_bytes{instance="image",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_free_bytes{instance="image",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_size_bytes{instance="image",mountpoint="/"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="image",mountpoint="/"}', values: 1x10}
      - {series: 'node_filesystem_avail_bytes{instance="fuse",mountpoint="/",fstype="fuse.lxcfs"}', values: 0x10}
      - {series: 'node_filesystem_free_bytes{instance="fuse",mountpoint="/",fstype="fuse.lxcfs"}', values: 0x10}
      - {series: 'node_filesystem_size_bytes{instance="fuse",mountpoint="/",fstype="fuse.lxcfs"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="fuse",mountpoint="/",fstype="fuse.lxcfs"}', values: 0x10}
    alert_rule_test:
      - alertname: HostDiskAlmostFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: critical, instance: bad, mountpoint: /}
            exp_annotations:
              summary: / on bad has 4% of its space left
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-disk-fills
  - name: HostInodesLow
    input_series:
      - {series: 'node_filesystem_files_free{instance="bad",mountpoint="/"}', values: 40x10}
      - {series: 'node_filesystem_files{instance="bad",mountpoint="/"}', values: 1000x10}
      - {series: 'node_filesystem_readonly{instance="bad",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_files_free{instance="btrfs",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_files{instance="btrfs",mountpoint="/"}', values: 0x10}
      - {series: 'node_filesystem_readonly{instance="btrfs",mountpoint="/"}', values: 0x10}
    alert_rule_test:
      - alertname: HostInodesLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad, mountpoint: /}
            exp_annotations:
              summary: / on bad has 4% of its inodes left
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-disk-fills
  - name: HostDiskReadOnly for hours
    input_series:
      - {series: 'node_filesystem_readonly{instance="bad",mountpoint="/"}', values: 0 1x130}
      - {series: 'node_filesystem_readonly{instance="always",mountpoint="/"}', values: 1x130}
    alert_rule_test:
      - alertname: HostDiskReadOnly
        eval_time: 130m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: critical, instance: bad, mountpoint: /}
            exp_annotations:
              summary: / on bad has become read-only
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-disk-fails
  - name: HostRAIDDegraded
    input_series:
      - {series: 'node_md_disks_required{instance="bad",device="md0"}', values: 2x10}
      - {series: 'node_md_disks{instance="bad",device="md0",state="active"}', values: 1x10}
      - {series: 'node_md_disks_required{instance="good",device="md0"}', values: 2x10}
      - {series: 'node_md_disks{instance="good",device="md0",state="active"}', values: 2x10}
    alert_rule_test:
      - alertname: HostRAIDDegraded
        eval_time: 5m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: critical, instance: bad, device: md0}
            exp_annotations:
              summary: md0 on bad lacks 1 of its disks
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-disk-fails
  - name: HostNetworkErrors
    input_series:
      - {series: 'node_network_receive_errs_total{instance="bad",device="eth0"}', values: 0+60x20}
      - {series: 'node_network_receive_packets_total{instance="bad",device="eth0"}', values: 0+600x20}
      - {series: 'node_network_transmit_errs_total{instance="bad",device="eth0"}', values: 0+60x20}
      - {series: 'node_network_transmit_packets_total{instance="bad",device="eth0"}', values: 0+600x20}
      - {series: 'node_network_receive_errs_total{instance="busy",device="eth0"}', values: 0+60x20}
      - {series: 'node_network_receive_packets_total{instance="busy",device="eth0"}', values: 0+60000x20}
      - {series: 'node_network_transmit_errs_total{instance="busy",device="eth0"}', values: 0+60x20}
      - {series: 'node_network_transmit_packets_total{instance="busy",device="eth0"}', values: 0+60000x20}
      - {series: 'node_network_receive_errs_total{instance="idle",device="eth0"}', values: 0+1x20}
      - {series: 'node_network_receive_packets_total{instance="idle",device="eth0"}', values: 0+2x20}
      - {series: 'node_network_transmit_errs_total{instance="idle",device="eth0"}', values: 0+1x20}
      - {series: 'node_network_transmit_packets_total{instance="idle",device="eth0"}', values: 0+2x20}
    alert_rule_test:
      - alertname: HostNetworkErrors
        eval_time: 20m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad, device: eth0}
            exp_annotations:
              summary: eth0 on bad has 2.0 errors a second
              runbook_url: /#/manual?page=metrics/HOSTS&section=the-network-has-errors
  - name: HostClockWrong
    input_series:
      - {series: 'node_time_seconds{instance="bad"}', values: -45+60x10}
      - {series: 'node_time_seconds{instance="slow-scrape"}', values: 9+60x10}
    alert_rule_test:
      - alertname: HostClockWrong
        eval_time: 10m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad}
            exp_annotations:
              summary: The clocks of bad and of its scraper differ by 45s
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-clock-is-wrong
  - name: HostDiskFillsSoon
    input_series:
      - {series: 'node_filesystem_avail_bytes{instance="bad",mountpoint="/"}', values: 190-1x70}
      - {series: 'node_filesystem_free_bytes{instance="bad",mountpoint="/"}', values: 190-1x70}
      - {series: 'node_filesystem_size_bytes{instance="bad",mountpoint="/"}', values: 1000x70}
      - {series: 'node_filesystem_readonly{instance="bad",mountpoint="/"}', values: 0x70}
      - {series: 'node_filesystem_avail_bytes{instance="steady",mountpoint="/"}', values: 100x70}
      - {series: 'node_filesystem_free_bytes{instance="steady",mountpoint="/"}', values: 100x70}
      - {series: 'node_filesystem_size_bytes{instance="steady",mountpoint="/"}', values: 1000x70}
      - {series: 'node_filesystem_readonly{instance="steady",mountpoint="/"}', values: 0x70}
      - {series: 'node_filesystem_avail_bytes{instance="roomy",mountpoint="/"}', values: 900-1x70}
      - {series: 'node_filesystem_free_bytes{instance="roomy",mountpoint="/"}', values: 900-1x70}
      - {series: 'node_filesystem_size_bytes{instance="roomy",mountpoint="/"}', values: 1000x70}
      - {series: 'node_filesystem_readonly{instance="roomy",mountpoint="/"}', values: 0x70}
    alert_rule_test:
      - alertname: HostDiskFillsSoon
        eval_time: 70m
        exp_alerts:
          - exp_labels: {builtin: hosts, severity: warning, instance: bad, mountpoint: /}
            exp_annotations:
              summary: / on bad has 12% left, and will be full within a day
              runbook_url: /#/manual?page=metrics/HOSTS&section=a-disk-fills
