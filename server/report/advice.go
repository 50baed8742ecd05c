package report

// advice says what to do, by kind. FINDINGS.md has a row for each.
var advice = map[string]string{
	"unanswered":    "Ask again with a longer timeout, and read the log of the node. See docs/operating/TROUBLESHOOTING.md#requests-fail",
	"incomplete":    "Bring back the node or shard that is missing. See docs/operating/SHARD-FAILURES.md#bring-a-shard-back",
	"silent-node":   "Start or reconnect these nodes. See docs/operating/CLUSTER-FAILURES.md#a-node-is-down",
	"too-early":     "Ask again after the next interval.",
	"reload-failed": "Correct the mistake that the log names, and reload. See docs/operating/CONFIGURATION.md#reload",
	"firing":        "Remove the cause of each alert, or silence it. See docs/operating/MONITORING.md#when-an-alert-fires",
	"rules-fail":    "Remove the cause of each error: these rules may hide alerts. See docs/operating/TROUBLESHOOTING.md#rules-fail-or-are-late",
	"rules-lag": "Remove the cause of each wait. A group skips an evaluation that has waited for 24 hours. " +
		"See docs/metrics/AGGREGATION.md#a-group-lags",
	"receiver-fails": "Correct the templates, check them with varve check-config, and reload. " +
		"See docs/metrics/ALERTS.md#an-alert-does-not-arrive",
	"targets-down": "Start each target, or correct its address. See docs/operating/TROUBLESHOOTING.md#a-target-is-down-or-missing",
	"jobs-fail":    "Correct the service discovery and the relabeling of these jobs. See docs/operating/TROUBLESHOOTING.md#a-target-is-down-or-missing",
	"monitors-refused": "Correct the field that each object's refusal names. " +
		"See docs/metrics/KUBERNETES-MONITORS.md#why-a-target-is-missing",
	"hosts-disappeared": "Start each host, or run varve hosts retire NAME. Give each sender its own label agent. " +
		"See docs/metrics/HOSTS.md#a-host-has-disappeared",
	"writes-unknown":   "Check self-scrape.interval and the log, unless the server has just started.",
	"refused":          "Find the sender and the reason at /api/v1/status/refused. See docs/operating/TROUBLESHOOTING.md#samples-are-refused",
	"writes-fail":      "Read the errors in the log of the sender. See docs/operating/TROUBLESHOOTING.md#requests-fail",
	"disk-outlook":     "Watch the free space yourself until a forecast is available.",
	"disk-fills":       "Add disk space, or delete other files. See docs/operating/TROUBLESHOOTING.md#the-disk-is-full",
	"background-fails": "Remove the cause that the log names. See docs/operating/NODE-FAILURES.md#compaction-or-other-background-work-fails",
	"set-aside":        "Export what you need, and delete the directory. See docs/operating/CLUSTER-DAMAGE.md#a-store-is-set-aside",
	"damage": "Check the disk. If no healthy replica repairs the damage, repair or restore the node. " +
		"See docs/operating/NODE-FAILURES.md#data-is-damaged",
	"no-backup":    "Schedule backups, and check them with varve backup. See docs/operating/BACKUP.md#schedule-backups",
	"backup-fails": "Remove the cause, and make a backup. See docs/operating/BACKUP-FAILURES.md#a-backup-fails",
	"not-serving":  "Use another node, and see varve cluster status. See docs/operating/CLUSTER-FAILURES.md#a-node-does-not-serve",
	"spare-waits":  "Check cluster.join and the log of the spare. See docs/operating/CLUSTER-FAILURES.md#a-node-does-not-join",
	"node-down":    "Start or replace the missing nodes, and stop no other. See docs/operating/CLUSTER-FAILURES.md#a-node-is-down",
	"node-behind":  "Stop no other node until it has caught up. See docs/operating/CLUSTER-FAILURES.md#a-node-is-behind",
	"unreachable":  "Repair the network, and stop no other node. See docs/operating/CLUSTER-FAILURES.md#a-node-does-not-serve",
	"slow-disk":    "Take other load off that disk, or replace it. See docs/operating/CLUSTER-FAILURES.md#a-node-is-behind",
	"node-differs": "Run varve cluster compare. See docs/operating/CLUSTER-FAILURES.md#nodes-have-different-data",
	"node-problem": "Run varve cluster status at that node. See docs/operating/CLUSTER-FAILURES.md#a-node-does-not-serve",
	"cut": "Repair the network. Do not give up any shard. " +
		"See docs/operating/SHARD-FAILURES.md#a-link-is-cut",
	"shard-down": "Start its nodes: requests for its samples and keys fail. See docs/operating/SHARD-FAILURES.md#bring-a-shard-back",
	"shard-crowded": "Spread the series of the shard's largest tenants over more shards, at a node with web.enable-admin-api. " +
		"See docs/operating/SHARDS.md#relieve-a-crowded-shard",
	"move-waits": "Remove the cause, and the move goes on by itself. See docs/operating/CLUSTER-FAILURES.md#a-move-or-a-replacement-waits",
	"detour": "Make sure that a majority of the shard's nodes run and have disk space. The shard then gets its slots back. " +
		"See docs/operating/SHARD-FAILURES.md#detours",
	"replacement":       "See in varve cluster status what the replacement waits for. See docs/operating/CLUSTER-FAILURES.md#a-move-or-a-replacement-waits",
	"quarantine":        "Keep or delete the keys, at a node with web.enable-admin-api. See docs/operating/SHARD-FAILURES.md#keys-in-quarantine",
	"upgrade":           "Finish the upgrade. See docs/operating/UPGRADING.md#upgrading-to-a-new-version",
	"transactions-wait": "Bring back the shard that varve cluster status names. See docs/operating/SHARD-FAILURES.md#bring-a-shard-back",
	"frail":             "Give each shard three nodes, in three zones. See docs/operating/CLUSTER-FAILURES.md#a-shard-has-too-few-nodes-or-zones",
	"copies":            "Start or replace the nodes that have the copies. See docs/operating/CLUSTER-FAILURES.md#a-node-is-down",
	"copies-lost":       "Import the keys, and run varve cluster accept-loss keyspace/NAME. See docs/keys/QUORUMS.md#lost-copies",
	"copies-unnamed":    "Declare each keyspace again, or drop its copies. See docs/operating/YOUNG.md#copies-have-no-policy",
	"peer-down":         "Check the peer, and the link to it. See docs/operating/YOUNG.md#a-region-is-unreachable-or-behind",
	"region":            "Run varve region status in both regions. See docs/operating/YOUNG.md#a-region-is-unreachable-or-behind",
	"forward":           "Check the destination, and read its errors at /api/v1/status/forward. See docs/metrics/FORWARDING.md#forwarding-is-behind",
	"forward-missed": "Export the samples of the time ranges that /api/v1/status/forward lists. Import the samples at the destination. " +
		"See docs/metrics/FORWARDING.md#a-destination-lacks-samples",
	"pair":     "Check the senders of the pair, and their external labels. See docs/metrics/HA.md#an-ha-pair-has-a-fault",
	"takeover": "Keep Prometheus's data directory, and read /api/v1/status/takeover. See docs/operating/OPERATOR.md#the-takeover-waits",

	"job-keeps-failing": "Remove the cause of the job's last error. See docs/reference/FINDINGS.md#a-job-keeps-failing",
	"crash-loop":        "Read the log before each start. See docs/operating/TROUBLESHOOTING.md#the-server-keeps-crashing",
	"restart-needed":    "Restart the server, or put the earlier values back and reload. See docs/operating/CONFIGURATION.md#reload",
	"job-stalls":        "Find what the job waits for. See docs/reference/FINDINGS.md#a-job-stalls",
	"clock":             "Check the clocks. If they are right, do nothing. See docs/operating/NODE-FAILURES.md#a-clock-is-wrong-clock-skew",
	"retention-will-drop": "The retention was shortened, or the data has outgrown retention.size. " +
		"Run varve retention --dry-run to see what will be dropped, and how to keep it. See docs/operating/NODE-FAILURES.md#undo-a-shorter-retention",
	"settings-overruled": "Run varve cluster settings. See docs/operating/CLUSTER-CHANGES.md#settings-that-differ",
	"deletion-waits":     "Give each shard a majority and disk space. See docs/operating/SHARD-FAILURES.md#bring-a-shard-back",
}

// Advice for special cases of the kinds disk-fills, firing and targets-down.
const (
	adviceRetention = "Add disk space, or lower the retention after a dry run. See docs/operating/TROUBLESHOOTING.md#the-disk-is-full"
	adviceMemory    = "Give the node more memory (storage.memory-limit), or scrape fewer series. " +
		"See docs/operating/NODE-FAILURES.md#a-target-lacks-memory"
	adviceSilent   = "Start each host and its agent, or run varve hosts retire NAME. See docs/metrics/HOSTS.md#a-host-is-down"
	adviceSilenced = "Remove the cause of each alert. See docs/operating/MONITORING.md#when-an-alert-fires"
)

// links has the pages of the web UI, by kind or else by part.
var links = map[string]string{
	"server": "#/status", "alerts": "#/alerts", "targets": "#/targets", "disk": "#/storage", "backup": "#/storage",
	"cluster": "#/cluster", "regions": "#/regions", "forward": "#/status",
	"rules-fail": "#/rules?state=failing", "rules-lag": "#/rules?state=late", "refused": "#/refused", "damage": "#/status",
}
