uid: varve
title: Varve
about: Writes, queries, storage and process. Graphs add up the chosen instances, and each node of a cluster stores every sample.
tag: varve
instances: varve_build_info

stats:
  - title: Samples written
    about: Float samples stored per second, from senders, scrapes and rules.
    unit: wps
    queries:
      - ['{{instance}}', 'sum by (instance) (rate(varve_tsdb_appended_samples_total{$i}[$r]))']
  - title: Series in memory
    about: Series that received samples recently. Memory use grows with this number.
    queries:
      - ['{{instance}}', 'sum by (instance) (varve_tsdb_series_in_memory{$i})']
  - title: Queries
    about: Requests to the read API per second.
    unit: reqps
    queries:
      - ['', 'sum(rate(varve_query_requests_total{$i}[$r])) or idle']
  - title: Memory
    about: Resident memory of the process.
    unit: bytes
    queries:
      - ['{{instance}}', 'sum by (instance) (process_resident_memory_bytes{$i})']
  - title: Disk
    about: Disk space of the store, with its log. The Storage page shows the whole folder.
    unit: bytes
    queries:
      - ['{{instance}}', 'sum by (instance) (varve_kv_disk_bytes{$i})']
  - title: Free disk
    about: Free space of the fullest disk. Writes stop when it falls below storage.disk-reserve.
    unit: bytes
    queries:
      - ['', 'min(varve_kv_free_bytes{$i} >= 0)']

rows:
  - title: Writes
    panels:
      - title: Samples by protocol
        about: Samples that senders pushed, by protocol, and samples that the node scraped.
        unit: wps
        queries:
          - ['{{protocol}}', 'sum by (protocol) (rate(varve_ingest_samples_total{$i}[$r])) or idle']
          - ['scraped', 'sum(rate(varve_scrape_samples_total{$i}[$r]))']
      - title: Write requests by code
        about: Responses to write requests. 4xx is a fault of the sender. Senders repeat a request after 503.
        unit: reqps
        queries:
          - ['{{code}}', 'sum by (code) (rate(varve_ingest_requests_total{$i}[$r])) or idle']
      - title: Refused, by reason
        about: Samples, histograms and exemplars that broke a rule, and requests turned away under overload. The response gives the reason.
        unit: wps
        queries:
          - ['{{reason}}', 'sum by (reason) (rate(varve_ingest_refused_total{$i}[$r])) or idle']
          - ['overloaded requests', 'sum(rate(varve_ingest_overloaded_total{$i}[$r]))']
      - title: Time of a write, by route
        about: Time until a write is acknowledged, with its fsync. Zero while nothing is written.
        unit: s
        queries:
          - ['p50 {{route}}', 'histogram_quantile(0.5, sum by (le, route) (rate(varve_server_request_seconds_bucket{route=~".*(write|push|otlp).*",$i}[$r]))) or idle']
          - ['p99 {{route}}', 'histogram_quantile(0.99, sum by (le, route) (rate(varve_server_request_seconds_bucket{route=~".*(write|push|otlp).*",$i}[$r]))) or idle']
      - title: New series
        about: Series created per second. A rate that stays high is churn, and the Cardinality page names its source.
        unit: wps
        queries:
          - ['into memory', 'sum(rate(varve_tsdb_created_series_total{$i}[$r]))']
          - ['into a generation', 'sum(rate(varve_tsdb_flushed_new_series_total{$i}[$r]))']
      - title: Conflicts and waiting
        about: A conflict is a second value for a timestamp, and the greater value wins. Requests wait when too many bytes are in flight.
        queries:
          - ['conflicting samples', 'sum(rate(varve_tsdb_conflicting_samples_total{$i}[$r]))']
          - ['waiting requests', 'sum(varve_ingest_waiting_requests{$i})']
  - title: Queries
    panels:
      - title: Requests by handler
        about: Requests to the read API per second, by endpoint.
        unit: reqps
        queries:
          - ['{{handler}}', 'sum by (handler) (rate(varve_query_requests_total{$i}[$r])) or idle']
      - title: Time to the first byte
        about: Time until a response begins, including the wait for a slot. Zero while there are no queries.
        unit: s
        queries:
          - ['p50 {{handler}}', 'histogram_quantile(0.5, sum by (le, handler) (rate(varve_query_request_seconds_bucket{$i}[$r]))) or idle']
          - ['p99 {{handler}}', 'histogram_quantile(0.99, sum by (le, handler) (rate(varve_query_request_seconds_bucket{$i}[$r]))) or idle']
      - title: Slots
        about: Queries that run or wait, and queries per second that were rejected or met a limit. The Queries page names the costly ones.
        queries:
          - ['running', 'sum(varve_query_active{$i})']
          - ['waiting', 'sum(varve_query_queue_length{$i})']
          - ['rejected {{reason}}', 'sum by (reason) (rate(varve_query_rejected_total{$i}[$r])) or idle']
          - ['over {{limit}}', 'sum by (limit) (rate(varve_query_limit_exceeded_total{$i}[$r])) or idle']
      - title: Samples read
        about: Samples that queries read per second. Cached results read none.
        unit: rps
        queries:
          - ['samples', 'sum(rate(varve_query_samples_read_total{$i}[$r]))']
      - title: Series read
        about: Series that selectors read per second.
        unit: rps
        queries:
          - ['series', 'sum(rate(varve_query_series_total{$i}[$r]))']
      - title: Chunk bytes decoded
        about: Bytes of chunks that queries decode per second.
        unit: Bps
        queries:
          - ['bytes', 'sum(rate(varve_query_chunk_bytes_total{$i}[$r]))']
  - title: Head and partitions
    panels:
      - title: Samples that wait to be flushed
        about: Samples that are in memory and in the log, but in no partition yet. The number falls at each flush.
        queries:
          - ['samples', 'sum(varve_tsdb_head_samples{$i})']
      - title: Memory of the epochs
        about: Memory that holds recent samples, outside the Go heap.
        unit: bytes
        queries:
          - ['bytes', 'sum(varve_tsdb_head_bytes{$i})']
      - title: Epochs
        about: An epoch collects samples for about ten minutes and is then flushed. A flush should take a small part of that time.
        unit: s
        queries:
          - ['age of the open one', 'max(varve_tsdb_epoch_age_seconds{$i})']
          - ['p99 of a flush', 'histogram_quantile(0.99, sum by (le) (rate(varve_tsdb_flush_seconds_bucket{$i}[$r]))) or idle']
      - title: Bytes per flushed sample
        about: Size of a sample after the flushes of the last hour. Sealing shrinks it further. Zero before the first flush.
        unit: bytes
        queries:
          - ['chunks', 'sum(rate(varve_tsdb_flushed_chunk_bytes_total{$i}[1h])) / sum(rate(varve_tsdb_flushed_samples_total{$i}[1h])) or idle']
      - title: Generations
        about: Immutable parts of partitions, which seals merge. More than two epochs to flush mean that flushes fall behind.
        queries:
          - ['on disk', 'sum(varve_tsdb_generations{$i})']
          - ['epochs to flush', 'sum(varve_tsdb_frozen_epochs{$i})']
      - title: Dropped by retention
        about: Partitions that retention dropped, by the rule that applied. Failed steps should be zero.
        queries:
          - ['{{reason}}', 'sum by (reason) (increase(varve_retention_dropped_partitions_total{$i}[$r])) or idle']
          - ['failed steps', 'sum(increase(varve_retention_failed_steps_total{$i}[$r]))']
  - title: Store
    panels:
      - title: Fsync of the log
        about: Duration of the fsync that every write waits for. A p99 above 200 ms points to a slow or shared disk.
        unit: s
        queries:
          - ['p50', 'histogram_quantile(0.5, sum by (le) (rate(varve_kv_fsync_seconds_bucket{$i}[$r]))) or idle']
          - ['p99', 'histogram_quantile(0.99, sum by (le) (rate(varve_kv_fsync_seconds_bucket{$i}[$r]))) or idle']
      - title: Bytes written
        about: Bytes written to disk, and bytes committed. The gap is flushes, seals and compactions.
        unit: Bps
        queries:
          - ['log and tables', 'sum(rate(varve_kv_written_bytes_total{$i}[$r]))']
          - ['keys and values', 'sum(rate(varve_kv_commit_bytes_total{$i}[$r]))']
      - title: Space
        about: Disk space of the store, of the live part of its log, and of the partitions.
        unit: bytes
        queries:
          - ['store', 'sum(varve_kv_disk_bytes{$i})']
          - ['log', 'sum(varve_kv_log_bytes{$i})']
          - ['partitions', 'sum(varve_retention_partitions_bytes{$i})']
      - title: Cache hits
        about: Share of blocks found in the block cache. Zero while no block is read.
        unit: percentunit
        queries:
          - ['share of blocks', 'sum(rate(varve_kv_cache_hits_total{$i}[$r])) / (sum(rate(varve_kv_cache_hits_total{$i}[$r])) + sum(rate(varve_kv_cache_misses_total{$i}[$r]))) or idle']
      - title: Compaction
        about: Bytes that compactions still have to move. Steady growth means that the disk is too slow.
        unit: bytes
        queries:
          - ['bytes to move', 'sum(varve_kv_compaction_debt_bytes{$i})']
      - title: Trouble
        about: Damage, a full or slow disk, and stalls. All should be zero. The log names the cause.
        queries:
          - ['corrupt tables', 'sum(increase(varve_kv_corrupt_tables_total{$i}[$r]))']
          - ['refused: disk reserve', 'sum(increase(varve_kv_full_refusals_total{$i}[$r]))']
          - ['slow disk', 'sum(increase(varve_kv_slow_disk_total{$i}[$r]))']
          - ['background errors', 'sum(increase(varve_kv_background_errors_total{$i}[$r]))']
          - ['write stalls', 'sum(increase(varve_kv_write_stalls_total{$i}[$r]))']
          - ['damaged rows', 'sum(increase(varve_tsdb_damaged_rows_total{$i}[$r]))']
  - title: Regions
    panels:
      - title: Lag behind other regions
        about: How far samples and keys are behind each peer. It is zero without regions.
        unit: s
        queries:
          - ['{{peer}} {{kind}}', 'max by (peer, kind) (varve_region_lag_seconds{$i}) or idle']
      - title: Unreachable regions
        about: Nodes whose last ping of a peer has failed. varve region status has the error.
        queries:
          - ['{{peer}}', 'sum by (peer) (1 - varve_region_up{$i}) or idle']
      - title: Round trips and clocks
        about: Duration of a ping, and how far the peer's clock is off.
        unit: s
        queries:
          - ['{{peer}} round trip', 'max by (peer) (varve_region_round_trip_seconds{$i}) or idle']
          - ['{{peer}} clock', 'max by (peer) (abs(varve_region_clock_offset_seconds{$i})) or idle']
  - title: Process
    panels:
      - title: CPU
        about: Cores in use, and cores that the machine or container allows.
        queries:
          - ['cores used', 'sum(rate(process_cpu_seconds_total{$i}[$r]))']
          - ['cores', 'sum(varve_server_cores{$i})']
      - title: Memory
        about: Resident memory and its largest parts.
        unit: bytes
        queries:
          - ['resident', 'sum(process_resident_memory_bytes{$i})']
          - ['Go heap', 'sum(go_memstats_heap_inuse_bytes{$i})']
          - ['block cache', 'sum(varve_kv_cache_bytes{$i})']
          - ['memtables', 'sum(varve_kv_memtable_bytes{$i})']
      - title: Connections and goroutines
        about: Open HTTP connections, requests in progress and goroutines. Growth without more load points to stuck clients.
        queries:
          - ['connections', 'sum(varve_server_open_connections{$i})']
          - ['requests', 'sum(varve_server_requests_in_flight{$i})']
          - ['goroutines', 'sum(go_goroutines{$i})']
