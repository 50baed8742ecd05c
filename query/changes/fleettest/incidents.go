package fleettest

import (
	"maps"
	"slices"
	"strings"
)

type incident struct {
	name  string
	plant func(*world)
}

const (
	requests  = "http_requests_total"
	durations = "http_request_duration_seconds"
)

// In a question, $S stands for a matcher and $W for a window.
var (
	aboutErrors = []string{
		`sum(rate(http_requests_total{$S,code=~"5.."}[$W])) / sum(rate(http_requests_total{$S}[$W]))`,
		`sum by (service) (rate(http_requests_total{$S,code=~"5.."}[$W])) / sum by (service) (rate(http_requests_total{$S}[$W])) > 0.01`,
		`sum(rate(http_requests_total{$S,code=~"5.."}[$W]))`,
	}
	aboutLatency = []string{
		`histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{$S}[$W])))`,
		`histogram_quantile(0.95, sum by (le, service) (rate(http_request_duration_seconds_bucket{$S}[$W]))) > 0.3`,
		`sum(rate(http_request_duration_seconds_sum{$S}[$W])) / sum(rate(http_request_duration_seconds_count{$S}[$W]))`,
	}
	aboutTraffic  = []string{`sum(rate(http_requests_total{$S}[$W]))`}
	aboutAnything = slices.Concat(aboutErrors, aboutLatency, aboutTraffic)

	throttling = []string{"container_cpu_cfs_throttled_periods_total", "container_cpu_cfs_throttled_seconds_total"}
)

var harmless = []incident{
	{"quiet", func(w *world) { w.ask(aboutAnything) }},
	{"harmless-rollout", func(w *world) {
		w.ask(aboutAnything)
		w.rollOut(w.victim, w.onset)
	}},
	{"harmless-scaling", func(w *world) {
		w.ask(aboutAnything)
		w.scale(w.victim, w.onset, pick(w.dice, -1, 1, 2))
	}},
}

var faults = []incident{
	{"rollout-route-fails", func(w *world) { w.badRoute(aboutErrors, "errors", w.between(30, 150), requests) }},
	{"rollout-route-slow", func(w *world) { w.badRoute(aboutLatency, "latency", w.between(5, 12), durations) }},
	{"rollout-throttled", func(w *world) {
		w.ask(aboutLatency)
		fresh := w.badRollout(where{"container": w.victim.name}, append([]string{"kube_pod_container_resource_limits"}, throttling...)...)
		w.affect("limit", fresh, 0.25)
		w.affect("throttled", fresh, w.between(15, 50))
		w.affect("latency", fresh, w.between(3, 6))
	}},
	{"route-fails", (*world).routeFails},
	{"route-new-code", func(w *world) {
		w.ask(aboutErrors)
		route := w.someRoute()
		w.cause(and(route, "code", "503"), requests)
		w.affect("rejected", route, w.between(1.1, 1.4))
	}},
	{"route-ramp", func(w *world) {
		w.ask(aboutLatency)
		route := w.someRoute()
		w.cause(route, durations).Full = moment(w.until)
		w.affect("latency", route, w.between(6, 12))
	}},
	{"route-surge", func(w *world) {
		w.ask(aboutTraffic)
		route := w.someRoute()
		w.cause(route, requests, durations)
		w.affect("traffic", route, w.between(5, 9))
		w.scale(w.victim, w.onset+w.minutes(3, 6), 2)
	}},
	{"pod-fails", (*world).podFails},
	{"pod-route-slow", func(w *world) {
		w.ask([]string{aboutLatency[0], aboutLatency[2]}) // Too few requests are slow to move the 95th percentile.
		place := and(w.someRoute(), "pod", w.somePod().name)
		w.cause(place, durations)
		w.affect("latency", place, w.between(15, 30))
	}},
	{"pod-throttled", (*world).podThrottled},
	{"pod-down", func(w *world) {
		w.ask(aboutLatency)
		p := w.somePod()
		p.downFrom = w.onset
		p.downUntil = w.until
		w.cause(where{"pod": p.name}, "up", "kube_pod_status_ready")
		w.affect("latency", where{"service": w.victim.name}, w.between(2, 4))
	}},
	{"leak-and-oom", (*world).leak},
	{"database-locks", func(w *world) { w.locks(w.victim) }},
	{"node-network", func(w *world) { w.badNode("drops", "node_netstat_Tcp_RetransSegs", "node_network_receive_drop_total") }},
	{"node-busy", func(w *world) {
		w.badNode("neighbour", "node_cpu_seconds_total", "node_load1", "node_pressure_cpu_waiting_seconds_total")
	}},
	{"cold-cache", func(w *world) {
		w.ask(aboutLatency)
		all := where{"service": w.victim.name}
		w.cause(all, "cache_misses_total", "cache_hits_total")
		w.affect("misses", all, w.between(5, 9))
		w.affect("latency", all, w.between(2, 4))
	}},
	{"stalled-sync", func(w *world) {
		w.ask(aboutErrors)
		one := where{"pod": w.somePod().name}
		w.cause(one, "config_sync_timestamp_seconds")
		w.affect("sync", one, 0)
		w.affect("errors", one, w.between(30, 100))
	}},
	{"native-peer-slow", func(w *world) {
		w.native = true
		w.ask([]string{aboutLatency[0], `histogram_quantile(0.95, sum(rate(rpc_client_seconds{$S}[$W])))`})
		peer := where{"service": w.victim.name, "peer": pick(w.dice, peers...)}
		w.cause(peer, "rpc_client_seconds")
		w.affect("rpc", peer, w.between(5, 10))
		w.affect("latency", where{"service": w.victim.name}, w.between(2, 3))
	}},
	{"two-route-and-pod", func(w *world) {
		w.routeFails()
		w.victim = w.bystander()
		w.onset += w.minutes(0, 5)
		w.podFails()
		w.askOf(aboutErrors, `namespace="shop"`)
	}},
	{"two-throttled-and-locks", func(w *world) {
		w.podThrottled()
		w.onset += w.minutes(0, 5)
		w.locks(w.bystander())
		w.askOf(aboutLatency, `namespace="shop"`)
	}},
	{"disk-fills", func(w *world) { w.runOut(where{"node": w.somePod().node}, "space", 0, "node_filesystem_avail_bytes") }},
	{"descriptors-leak", func(w *world) { w.runOut(where{"pod": w.somePod().name}, "files", 17, "process_open_fds") }},
	{"relapse-throttled", func(w *world) { w.relapse(w.podThrottled) }},
	{"relapse-locks", func(w *world) { w.relapse(func() { w.locks(w.victim) }) }},
}

// runOut moves a signal to its end long before the onset. Requests fail once it is there.
func (w *world) runOut(place where, signal string, factor float64, metric string) {
	w.ask(aboutErrors)
	w.cause(place, metric)
	w.effects = append(w.effects, effect{signal, place, ramp(w.onset-w.minutes(20, 150), w.onset, w.end, factor)})
	w.affect("errors", place, w.between(40, 100))
}

// relapse plants a fault that also happened for some minutes in the baseline.
func (w *world) relapse(plant func()) {
	known := len(w.effects)
	plant()
	until := w.onset - w.minutes(50, 70)
	from := until - w.minutes(8, 18)
	for _, e := range w.effects[known:] {
		w.effects = append(w.effects, effect{e.signal, e.where, ramp(from, from, until, e.factor(w.onset))})
	}
}

func (w *world) badRollout(place where, metrics ...string) (fresh where) {
	w.until = w.end // Nobody rolls back.
	fresh = w.rollOut(w.victim, w.onset)
	w.cause(place, metrics...).Full = w.fleet.Rollouts[0].End
	return fresh
}

func (w *world) badRoute(questions []string, signal string, factor float64, metric string) {
	w.ask(questions)
	route := w.someRoute()
	if metric == requests {
		route["code"] = "500"
	}
	w.affect(signal, and(w.badRollout(route, metric), "route", route["route"]), factor)
}

func (w *world) routeFails() { w.fail(w.someRoute()) }

func (w *world) podFails() { w.fail(where{"pod": w.somePod().name}) }

func (w *world) fail(place where) {
	w.ask(aboutErrors)
	w.cause(and(place, "code", "500"), requests)
	w.affect("errors", place, w.between(40, 100))
}

func (w *world) podThrottled() {
	w.ask(aboutLatency)
	one := where{"pod": w.somePod().name}
	w.cause(one, throttling...)
	w.affect("throttled", one, w.between(15, 50))
	w.affect("latency", one, w.between(6, 12))
}

// leak lets a pod's memory grow to its limit, again and again.
func (w *world) leak() {
	w.ask(aboutLatency)
	p := w.somePod()
	one := where{"pod": p.name}
	period := w.minutes(8, 16)
	w.cause(one, "container_memory_working_set_bytes", "process_resident_memory_bytes", "go_memstats_heap_alloc_bytes",
		"container_oom_events_total", "kube_pod_container_status_restarts_total").Full = moment(w.onset + period)
	for at := w.onset + period; at <= w.until; at += period {
		p.restarts = append(p.restarts, at)
	}
	saw := func(top float64) func(int64) float64 {
		return func(at int64) float64 {
			if at < w.onset || at > w.until {
				return 1
			}
			return 1 + (top-1)*float64((at-w.onset)%period)/float64(period)
		}
	}
	w.effects = append(w.effects, effect{"memory", one, saw(3.5)}, effect{"latency", one, saw(w.between(8, 16))})
}

// locks slows the two routes that use the service's database.
func (w *world) locks(s *service) {
	w.ask(aboutLatency)
	database := where{"datname": s.name}
	w.cause(database, "pg_locks_count", "pg_stat_activity_max_tx_duration")
	w.affect("locks", database, w.between(15, 50))
	for _, r := range s.routes[1:] {
		w.affect("latency", where{"route": r.name}, w.between(4, 8))
	}
}

func (w *world) badNode(signal string, metrics ...string) {
	w.ask(aboutLatency)
	node := where{"node": w.somePod().node}
	w.cause(node, metrics...)
	w.affect(signal, node, w.between(15, 40))
	w.affect("latency", node, w.between(4, 8))
}

// distract adds events that have nothing to do with the fault.
func (w *world) distract() {
	other := w.bystander()
	at := min(w.onset+w.minutes(-40, 20), w.end-600)
	switch n := w.IntN(4); {
	case len(w.fleet.Causes) > 1:
	case n == 0:
		w.rollOut(other, at)
	case n == 1:
		w.scale(other, at, pick(w.dice, -1, 1, 2))
	}
	at = w.onset + w.minutes(-30, 15)
	one := where{"pod": pick(w.dice, pick(w.dice, w.services...).pods...).name}
	w.effects = append(w.effects, effect{pick(w.dice, "logs", "files"), one, ramp(at, at, w.end, w.between(1.5, 3))})
}

// ask draws a question about the victim or the whole shop.
func (w *world) ask(questions []string) {
	matcher := pick(w.dice, `namespace="shop"`, `job="`+w.job(w.victim)+`"`, `service="`+w.victim.name+`"`)
	if w.large {
		matcher = `service="` + w.victim.name + `"` // One pod does not show among hundreds.
	}
	w.askOf(questions, matcher)
}

func (w *world) askOf(questions []string, matcher string) {
	w.fleet.Question.Query = strings.NewReplacer("$S", matcher, "$W", pick(w.dice, "4m", "5m")).Replace(pick(w.dice, questions...))
}

func (w *world) cause(place where, metrics ...string) *Cause {
	w.fleet.Causes = append(w.fleet.Causes, Cause{metrics, place, moment(w.onset), moment(w.onset), moment(w.until)})
	return &w.fleet.Causes[len(w.fleet.Causes)-1]
}

// affect gives the last cause an effect.
func (w *world) affect(signal string, place where, factor float64) {
	c := w.fleet.Causes[len(w.fleet.Causes)-1]
	if place["version"] != "" {
		c.Full = c.Onset // A new pod has the whole fault from its start.
	}
	w.effects = append(w.effects, effect{signal, place, ramp(c.Onset.Unix(), c.Full.Unix(), c.Until.Unix(), factor)})
}

func ramp(from, full, until int64, factor float64) func(int64) float64 {
	return func(at int64) float64 {
		switch {
		case at < from || at > until:
			return 1
		case at < full:
			return 1 + (factor-1)*float64(at-from)/float64(full-from)
		}
		return factor
	}
}

func (w *world) someRoute() where { return where{"route": pick(w.dice, w.victim.routes...).name} }

func (w *world) somePod() *pod { return pick(w.dice, w.victim.pods...) }

func (w *world) bystander() *service {
	return w.services[(slices.Index(w.services, w.victim)+1+w.IntN(2))%3]
}

func and(place where, name, value string) where {
	place = maps.Clone(place)
	place[name] = value
	return place
}
