package definition

import _ "embed"

// HostAlerts is the path of the built-in rule file, which has alerts on the node exporter's metrics.
// Stored alerts name their group by this path, so it must not change.
const HostAlerts = "builtin:host-alerts"

//go:embed hosts.yml
var hostAlerts string
