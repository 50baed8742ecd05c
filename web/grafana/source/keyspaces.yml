uid: varve-keyspaces
title: Varve keyspaces
about: Keys, commands and durability of nodes that run with --redis.listen. In a cluster one node serves, so choose all instances.
tag: varve
instances: varve_space_serving

stats:
  - title: Commands
    about: Commands per second from all Redis clients.
    unit: ops
    queries:
      - ['', 'sum(rate(varve_redis_commands_total{$i}[$r])) or idle']
  - title: Keys
    about: Keys in memory, in all keyspaces.
    queries:
      - ['', 'sum(varve_space_keys{$i})']
  - title: Memory
    about: Memory that counts against redis.max-memory.
    unit: bytes
    queries:
      - ['', 'sum(varve_space_used_bytes{$i})']
  - title: Clients
    about: Connected Redis clients.
    queries:
      - ['', 'sum(varve_redis_clients{$i})']
  - title: Serving nodes
    about: Nodes that serve commands. A single node and a cluster each have exactly one.
    queries:
      - ['', 'sum(varve_space_serving{$i})']
  - title: Damaged rows
    about: Stored rows that were skipped since the start. The log has the details.
    alarm: true
    queries:
      - ['', 'sum(varve_space_damaged_rows_total{$i})']

rows:
  - title: Keys and memory
    panels:
      - title: Memory by keyspace
        about: Memory of each database. The Keyspaces page names the largest keys.
        unit: bytes
        queries:
          - ['{{keyspace}}', 'sum by (keyspace) (varve_space_used_bytes{$i})']
      - title: Memory by type
        about: Memory of strings, hashes, lists, sets, sorted sets and streams.
        unit: bytes
        queries:
          - ['{{type}}', 'sum by (type) (varve_space_type_bytes{$i})']
      - title: Share of the limit used
        about: At 100% a keyspace evicts keys, or refuses writes if its policy is noeviction.
        unit: percentunit
        queries:
          - ['{{keyspace}}', 'sum by (keyspace) (varve_space_used_bytes{$i}) / sum by (keyspace) (varve_space_limit_bytes{$i})']
      - title: Keys by keyspace
        about: All keys, and those with an expiry time. A volatile policy evicts only the latter.
        queries:
          - ['{{keyspace}}', 'sum by (keyspace) (varve_space_keys{$i})']
          - ['{{keyspace}} with expiry', 'sum by (keyspace) (varve_space_expiring_keys{$i})']
      - title: Hit rate
        about: Share of reads that found their key. Zero while nothing is read.
        unit: percentunit
        queries:
          - ['{{keyspace}}', 'sum by (keyspace) (rate(varve_space_hits_total{$i}[$r])) / (sum by (keyspace) (rate(varve_space_hits_total{$i}[$r])) + sum by (keyspace) (rate(varve_space_misses_total{$i}[$r]))) or idle']
      - title: Expired and evicted
        about: Keys removed per second. Evictions with a falling hit rate mean that a cache is too small.
        unit: cps
        queries:
          - ['{{keyspace}} expired', 'sum by (keyspace) (rate(varve_space_expired_total{$i}[$r]))']
          - ['{{keyspace}} evicted', 'sum by (keyspace) (rate(varve_space_evicted_total{$i}[$r]))']
  - title: Commands and clients
    panels:
      - title: Most frequent commands
        about: The ten commands with the most calls per second.
        unit: ops
        queries:
          - ['{{command}}', 'topk(10, sum by (command) (rate(varve_redis_commands_total{$i}[$r])) > 0) or idle']
      - title: Mean time of a command
        about: The ten commands that take longest to run. Other clients wait meanwhile.
        unit: s
        queries:
          - ['{{command}}', 'topk(10, sum by (command) (rate(varve_redis_command_seconds_total{$i}[$r])) / (sum by (command) (rate(varve_redis_commands_total{$i}[$r])) > 0)) or idle']
      - title: Errors and slow commands
        about: Error replies by command, and commands above redis.slower-than. The Keyspaces page lists the slow ones.
        unit: ops
        queries:
          - ['errors of {{command}}', 'sum by (command) (rate(varve_redis_command_errors_total{$i}[$r])) > 0 or idle']
          - ['slow', 'sum(rate(varve_redis_slow_commands_total{$i}[$r]))']
      - title: Connections
        about: Blocked clients wait in commands such as BLPOP. Relayed ones reach the serving node through another node.
        queries:
          - ['connected', 'sum(varve_redis_clients{$i})']
          - ['blocked', 'sum(varve_redis_blocked_clients{$i})']
          - ['relayed', 'sum(varve_space_relayed_connections{$i})']
      - title: New and closed connections
        about: Connections per second, failed logins, and connections that the server closed, by reason.
        unit: cps
        queries:
          - ['new', 'sum(rate(varve_redis_connections_total{$i}[$r]))']
          - ['failed logins', 'sum(rate(varve_redis_auth_failures_total{$i}[$r]))']
          - ['closed for {{reason}}', 'sum by (reason) (rate(varve_redis_disconnects_total{$i}[$r])) > 0 or idle']
  - title: Topics
    panels:
      - title: Lag and pending messages
        about: Messages that a group has yet to get, and those without an acknowledgement, for the ten groups with the most.
        queries:
          - ['{{topic}} / {{group}} lag', 'topk(10, max by (topic, group) (varve_topics_lag_messages{$i})) or idle']
          - ['{{topic}} / {{group}} pending', 'topk(10, max by (topic, group) (varve_topics_pending_messages{$i})) or idle']
      - title: Oldest unacknowledged message
        about: Its age, for the ten groups that are furthest behind. The Topics page shows their consumers.
        unit: s
        queries:
          - ['{{topic}} / {{group}}', 'topk(10, max by (topic, group) (varve_topics_oldest_age_seconds{$i})) or idle']
      - title: Dead letters
        about: Messages that groups gave up after max_deliveries. Beyond 1,000 groups, some have no metrics.
        queries:
          - ['{{topic}} / {{group}}', 'sum by (topic, group) (increase(varve_topics_dead_letters_total{$i}[$r])) > 0 or idle']
          - ['groups without metrics', 'max(varve_topics_omitted_groups{$i}) or idle']
  - title: Durability
    panels:
      - title: Log written
        about: Bytes of changes appended to the log per second.
        unit: Bps
        queries:
          - ['log', 'sum(rate(varve_space_logged_bytes_total{$i}[$r]))']
      - title: Log to checkpoint
        about: Log that is not yet folded into rows. Steady growth means that checkpoints fall behind.
        unit: bytes
        queries:
          - ['waiting', 'sum(varve_space_log_bytes{$i})']
      - title: Checkpoints
        about: Log segments folded into rows. Failures should be zero.
        queries:
          - ['done', 'sum(increase(varve_space_checkpoints_total{$i}[$r]))']
          - ['failed', 'sum(increase(varve_space_checkpoint_failures_total{$i}[$r]))']
