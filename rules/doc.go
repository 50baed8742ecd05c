// Package rules evaluates the rule groups of all tenants on time, or says which it did not.
// Prometheus's rules package decides what one rule yields. This package schedules groups,
// stores their results, and keeps the state of alerts through restarts and leader changes.
//
// Rules run on a query engine of their own, and in a cluster only on leaders. web/views keeps the web UI's
// saved views in the same log as rule groups. A group with catch_up finds its missed rounds in its own
// results, and evaluates them in order (ADR 0110). It notices late input by the checksums of rules/ledger.
//
// After its query a rule finds the gaps of its input, also through the recordings that it reads (gaps.go).
// Pending gaps hold alerts and mark recordings. gap/causes.go says how, for each cause. The pure package
// rules/schedule decides which round runs next, which recordings wait, and which rounds are lost.
//
// With shards, each leader takes the share that placement.Pick gives it. Shard 1 keeps the state of alerts,
// and fences the other evaluators with leases (ADR 0045).
//
// Above: server, rules/replay, rules/unittest. Below: rules/definition, rules/ledger, rules/rows,
// rules/schedule, rules/status, gap, and a Backend for queries and samples.
// Concurrency: a Ruler's methods may be called together. Each group has one goroutine. Locks
// are taken in this order: Ruler.editMu, Ruler.mu, Group.mu, tenant.chainsMu, tenant.mu;
// and Ruler.mu, grants.mu.
// A group takes no lock of the Ruler.
// Invariants: a rule sees the results of the earlier rules of its group. The state of an alert
// is written before the alert is sent. A failed write never holds an alert back.
// Read group.go first, then alerting.go, run.go and ruler.go.
// restore.go, pause.go and waiting.go cover outages; move.go covers rules that change their group.
// shards.go outlines how shards share the groups, and gaps.go what rules do without some samples.
// hold.go has the rule by which gaps hold alerts. rounds.go and backlog.go connect a group to its schedule.
// corrections.go covers the gap of varve correct.
// inorder.go covers groups with catch_up, which miss no round.
// alone.go covers the time in which the first shard is away, and due.go the rounds that an absent shard costs.
// memory.go counts what rules take, and fails those that do not fit. written.go keeps their series small.
// full.go keeps alerts firing on a full disk.
// targets.go, collector.go and kubernetes.go do for the built-in alerts what PromQL cannot. retire.go retires a host.
// objects.go takes the PrometheusRules of Kubernetes, which count as rule files.
// regions.go decides which region sends an alert.
// peers.go has recordings wait for the samples of other regions.
package rules
