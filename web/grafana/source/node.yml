uid: varve-node
title: Node
about: CPU, memory, disks and network of machines that run node exporter.
tag: node-exporter
instances: node_uname_info

stats:
  - title: CPU busy
    about: Share of CPU time that is not idle, averaged over all cores.
    unit: percentunit
    queries:
      - ['', '1 - avg(rate(node_cpu_seconds_total{$i,mode="idle"}[$r]))']
  - title: Memory used
    about: Share of memory that is not available to new programs. Reclaimable cache counts as available.
    unit: percentunit
    queries:
      - ['', '1 - sum(node_memory_MemAvailable_bytes{$i}) / sum(node_memory_MemTotal_bytes{$i})']
  - title: Fullest file system
    about: Used share of the fullest file system, without tmpfs, overlay and squashfs.
    unit: percentunit
    queries:
      - ['', 'max(1 - node_filesystem_avail_bytes{$i,fstype!~"tmpfs|overlay|squashfs"} / node_filesystem_size_bytes)']
  - title: Load
    about: Tasks that run or wait for a core or a disk, averaged over one minute.
    queries:
      - ['', 'sum(node_load1{$i})']
  - title: Uptime
    about: Time since the most recent boot among the chosen machines.
    unit: s
    queries:
      - ['', 'min(time() - node_boot_time_seconds{$i})']

rows:
  - title: CPU
    panels:
      - title: CPU time by mode
        about: Cores in use by mode. iowait points to slow disks, steal to a busy hypervisor.
        queries:
          - ['{{mode}}', 'sum by (mode) (rate(node_cpu_seconds_total{$i,mode!="",mode!="idle"}[$r]))']
      - title: Load
        about: Load averages. A load above the number of cores means that tasks wait.
        queries:
          - ['1 min', 'sum(node_load1{$i})']
          - ['5 min', 'sum(node_load5{$i})']
          - ['15 min', 'sum(node_load15{$i})']
      - title: Pressure
        about: Share of time in which some task waited for a core, a disk or memory. Zero on kernels without pressure stall information.
        unit: percentunit
        queries:
          - ['cpu', 'sum(rate(node_pressure_cpu_waiting_seconds_total{$i}[$r])) or idle']
          - ['io', 'sum(rate(node_pressure_io_waiting_seconds_total{$i}[$r])) or idle']
          - ['memory', 'sum(rate(node_pressure_memory_waiting_seconds_total{$i}[$r])) or idle']
  - title: Memory and network
    panels:
      - title: Memory
        about: Memory that programs use, the page cache with buffers, and the total.
        unit: bytes
        queries:
          - ['used', 'sum(node_memory_MemTotal_bytes{$i} - node_memory_MemAvailable_bytes)']
          - ['cache', 'sum(node_memory_Cached_bytes{$i} + node_memory_Buffers_bytes)']
          - ['total', 'sum(node_memory_MemTotal_bytes{$i})']
      - title: Network
        about: Bytes received and sent per second, without the loopback device.
        unit: Bps
        queries:
          - ['in {{device}}', 'sum by (device) (rate(node_network_receive_bytes_total{$i,device!="",device!="lo"}[$r]))']
          - ['out {{device}}', 'sum by (device) (rate(node_network_transmit_bytes_total{$i,device!="",device!="lo"}[$r]))']
  - title: Disks
    panels:
      - title: Disk throughput
        about: Bytes read and written per second, by device.
        unit: Bps
        queries:
          - ['read {{device}}', 'sum by (device) (rate(node_disk_read_bytes_total{$i}[$r]))']
          - ['written {{device}}', 'sum by (device) (rate(node_disk_written_bytes_total{$i}[$r]))']
      - title: Disk busy
        about: Share of time in which a device had a request. SSDs can take more load at 100%.
        unit: percentunit
        queries:
          - ['{{device}}', 'sum by (device) (rate(node_disk_io_time_seconds_total{$i}[$r]))']
      - title: File systems
        about: Used share of each file system. Space reserved for root counts as used.
        unit: percentunit
        queries:
          - ['{{mountpoint}}', 'max by (mountpoint) (1 - node_filesystem_avail_bytes{$i,fstype!~"tmpfs|overlay|squashfs"} / node_filesystem_size_bytes)']
