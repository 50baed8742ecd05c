package twin

import "maps"

// rule is a rule of a file. The catalog's are copied before steps edit them.
type rule struct {
	Record        string            `yaml:"record,omitempty"`
	Alert         string            `yaml:"alert,omitempty"`
	Expr          string            `yaml:"expr"`
	For           string            `yaml:"for,omitempty"`
	KeepFiringFor string            `yaml:"keep_firing_for,omitempty"`
	Labels        map[string]string `yaml:"labels,omitempty"`
	Annotations   map[string]string `yaml:"annotations,omitempty"`
}

func (r *rule) String() string { return r.Record + r.Alert + " (" + r.Expr + ")" }

// paged rules stay in the files. Repeated resolutions of a removed one would reach their group.
func (r *rule) paged() bool { return maps.Equal(r.Labels, paged) }

// roundedPrefix begins the names of recorded sums over ranges that windows may serve.
const roundedPrefix = "sums:"

var (
	// Alerts with this label share a group at the Alertmanager.
	paged   = map[string]string{"team": "page"}
	summary = map[string]string{"summary": "{{ $labels.instance }} has {{ $value }} in {{ $externalLabels.site }}"}
)

// watchdog keeps the group of paged alerts alive: Alertmanager flushes a
// new group of old alerts at once, with as many of them as it has by then.
var watchdog = rule{Alert: "Watchdog", Expr: "vector(1)", Labels: paged}

// catalog is what seeds draw their rules from. No duration is a multiple of a beat, so that
// the instant within a slot decides nothing.
var catalog = []rule{
	{Alert: "Down", Expr: "up == 0", For: "40s", Labels: paged, Annotations: summary},
	{Alert: "DownNow", Expr: `up{job="app"} == 0`},
	{Alert: "Busy", Expr: "busy == 1", Labels: paged, Annotations: summary},
	{Alert: "BusyLong", Expr: "busy == 1", For: "100s", Labels: map[string]string{"where": "{{ $labels.zone }}"}},
	{Alert: "BusyKept", Expr: "busy == 1", For: "10s", KeepFiringFor: "190s"},
	{Alert: "Always", Expr: "vector(1)", For: "70s"},
	{Alert: "Hits", Expr: "hits > 5", Annotations: summary},
	{Alert: "NoHits", Expr: `absent(hits{path!~"y.*",path="a",zone="z0"})`},
	{Alert: "Pair", Expr: `busy{instance=~".*0"} == 1`, For: "10s"},
	{Alert: "Pair", Expr: `busy{instance=~".*1"} == 0`, For: "10s"},
	{Alert: "FastCPU", Expr: "rate(cpu_total[2m]) > 20", For: "10s"},
	{Alert: "Hot", Expr: "max_over_time(temp[1d]) > 90", Annotations: summary},
	{Alert: "Errors", Expr: "increase(errors_total[1d]) > 0"},
	{Alert: "NoBackup", Expr: "time() - last_over_time(backup_time[2d]) > 3600"},
	{Alert: "NotFresh", Expr: "absent_over_time(fresh[1d])"},

	{Record: "job:up:sum", Expr: "sum by (job) (up)"},
	{Record: "job:requests:rate2m", Expr: "sum by (job) (rate(requests_total[2m]))"},
	{Record: "job:requests:doubled", Expr: "2 * job:requests:rate2m", Labels: map[string]string{"unit": "halves"}},
	{Record: "instance:busy", Expr: "busy == 1"},
	{Record: "instance:cpu:resets", Expr: "resets(cpu_total[5m])"},
	{Record: "instance:wait:median", Expr: "histogram_quantile(0.5, rate(wait_seconds_bucket[3m]))"},
	{Record: "job:latency:rate3m", Expr: "sum by (job) (rate(latency_seconds[3m]))"},
	{Record: "instance:busy:peak", Expr: "max_over_time(busy[3m:])"},
	{Record: "alerts:count", Expr: "count by (alertstate) (ALERTS offset 29s)"},
	{Record: "plant:temp:max2h", Expr: "max_over_time(temp[2h])"},
	{Record: "plant:temp:count1d", Expr: "count_over_time(temp[1d])"},
	{Record: "plant:temp:first1d", Expr: "last_over_time(temp[12h] offset 1d)"},
	{Record: roundedPrefix + "temp:avg3d", Expr: "avg_over_time(temp[3d])"},
	{Record: roundedPrefix + "energy:rate1d", Expr: "rate(energy_total[1d])"},
	{Record: roundedPrefix + "errors:increase30d", Expr: "increase(errors_total[30d])"},
}

// hasNamesake reports whether the catalog has two rules of this name.
func hasNamesake(r *rule) bool {
	count := 0
	for _, other := range catalog {
		if other.Record+other.Alert == r.Record+r.Alert {
			count++
		}
	}
	return count > 1
}
