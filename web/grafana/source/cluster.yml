uid: varve-cluster
title: Varve cluster
about: Members, leaders and replication of nodes that run with --cluster.join.
tag: varve
instances: varve_cluster_members

stats:
  - title: Members up
    about: Members that respond, as the node that sees the most counts them.
    queries:
      - ['', 'max(varve_cluster_members{$i,state="up"})']
  - title: Members down
    about: Members that were silent for half a minute. A cluster of three tolerates one.
    alarm: true
    queries:
      - ['', 'max(varve_cluster_members{$i,state="down"})']
  - title: Logs without a leader
    about: Such a log accepts no writes. Without a majority the nodes cannot store this metric either, so scrape them from outside.
    alarm: true
    queries:
      - ['', 'max(varve_cluster_leaderless_groups{$i})']
  - title: Stopped logs
    about: Logs that a node stopped because it could not apply an entry. That node needs a new copy of the data.
    alarm: true
    queries:
      - ['', 'sum(varve_log_failed{$i})']
  - title: Differing partitions
    about: Partitions in which the last hourly comparison found different samples. Zero before the first comparison.
    alarm: true
    queries:
      - ['', 'max(varve_compare_differing_partitions{$i}) or idle']
  - title: Overruled settings
    about: Settings of a node that differ from those in force in the cluster. varve cluster settings lists them.
    alarm: true
    queries:
      - ['', 'sum(varve_server_overruled_settings{$i})']

rows:
  - title: Members
    panels:
      - title: Members
        about: Members by state. A member is down after half a minute of silence.
        queries:
          - ['{{state}}', 'max by (state) (varve_cluster_members{$i})']
      - title: Leaders
        about: Logs of which each node is the leader. A log without a leader accepts no writes.
        queries:
          - ['{{instance}}', 'sum by (instance) (varve_log_leader{$i})']
          - ['logs without a leader', 'max(varve_cluster_leaderless_groups{$i})']
      - title: Elections
        about: New leaders that each node has seen. Writes pause at each election. Frequent ones point to slow fsyncs or packet loss.
        queries:
          - ['{{instance}}', 'sum by (instance) (increase(varve_log_elections_total{$i}[$r]))']
  - title: Replication
    panels:
      - title: Entries committed
        about: Entries stored on a majority per second. Group 1 holds samples, the others hold keys.
        queries:
          - ['group {{group}}, per second', 'max by (group) (rate(varve_log_committed_index{$i}[$r]))']
      - title: Replication lag in entries
        about: Entries that a member should have applied and has not. It should return to zero within seconds.
        queries:
          - ['{{node}}', 'max by (node) (varve_cluster_lag_entries{$i}) or idle']
      - title: Logs kept for members
        about: Log entries that each node keeps so that others can catch up without a full copy.
        unit: bytes
        queries:
          - ['{{instance}}', 'sum by (instance) (varve_log_kept_bytes{$i})']
  - title: Network
    panels:
      - title: Between members
        about: Bytes per second that each node sends to the others. Leaders send the most.
        unit: Bps
        queries:
          - ['{{instance}} sends', 'sum by (instance) (rate(varve_wire_sent_bytes_total{$i}[$r]))']
      - title: Messages dropped
        about: Messages to members that were unreachable or slow. The log sends again what is still needed.
        queries:
          - ['{{instance}}', 'sum by (instance) (increase(varve_wire_dropped_messages_total{$i}[$r]))']
      - title: Clocks, against each other
        about: Largest offset of each node's clock from another's. Keep it below ten seconds.
        unit: s
        queries:
          - ['{{node}}', 'max by (node) (abs(varve_cluster_clock_ahead_seconds{$i}))']
  - title: Nodes
    panels:
      - title: Samples applied
        about: Samples that each node stores per second. The lines should coincide.
        unit: wps
        queries:
          - ['{{instance}}', 'sum by (instance) (rate(varve_tsdb_appended_samples_total{$i}[$r]))']
      - title: Fsync, p99
        about: A write waits for the fsync of a majority, so two slow disks slow down all writes.
        unit: s
        queries:
          - ['{{instance}}', 'histogram_quantile(0.99, sum by (instance, le) (rate(varve_kv_fsync_seconds_bucket{$i}[$r]))) or idle']
      - title: Disk space above the reserve
        about: At zero a node gives up leadership. Writes stop when a majority is there.
        unit: bytes
        queries:
          - ['{{instance}}', 'clamp_min((varve_kv_free_bytes{$i} >= 0) - varve_kv_reserve_bytes, 0)']
      - title: CPU
        about: Cores that each node uses. The leader also decodes writes and scrapes targets.
        queries:
          - ['{{instance}}', 'sum by (instance) (rate(process_cpu_seconds_total{$i}[$r]))']
      - title: Memory
        about: Resident memory of each node.
        unit: bytes
        queries:
          - ['{{instance}}', 'sum by (instance) (process_resident_memory_bytes{$i})']
      - title: Queries
        about: Requests to the read API at each node. Any node can serve them.
        unit: reqps
        queries:
          - ['{{instance}}', 'sum by (instance) (rate(varve_query_requests_total{$i}[$r])) or idle']
