package fleettest

import (
	"fmt"
	"math"
	"slices"
)

// scrape records all jobs.
func (w *world) scrape() {
	state := w.target("job", "kube-state-metrics", "instance", "10.9.0.2:8080")
	state.constant("up", 1)
	database := w.target("job", "postgres", "instance", "10.9.0.3:9187")
	database.constant("up", 1)
	onNode := map[string][]*process{}
	for _, s := range w.services {
		s.serving = w.countPods(s, (*pod).answers)
		for _, of := range s.pods {
			p := w.scrapeApplication(s, of)
			onNode[p.node] = append(onNode[p.node], p)
			w.scrapePodState(state.with("namespace", "shop", "pod", p.name).while(p.exists), p)
		}
		replicas := w.countPods(s, (*pod).exists)
		state.with("namespace", "shop", "deployment", s.name).gauge(Replicas, func(i int) float64 { return replicas[i] })
		w.scrapeDatabase(database.with("datname", s.name), s)
	}
	for k, node := range w.nodes {
		address := fmt.Sprintf("10.0.%d.%d", k/200, 11+k%200)
		kubelet := w.target("job", "kubelet", "instance", address+":10250", "node", node)
		kubelet.constant("up", 1)
		for _, p := range onNode[node] {
			w.scrapeContainer(kubelet.with("namespace", "shop", "pod", p.name, "container", p.service.name), p)
		}
		w.scrapeNode(w.target("job", "node", "instance", address+":9100", "node", node), onNode[node])
	}
	w.scrapeSchedules(state, database)
}

// Replicas is the metric that counts the pods of a service.
const Replicas = "kube_deployment_status_replicas"

func (w *world) countPods(s *service, counts func(*pod, int64) bool) []float64 {
	return w.each(func(i int) (n float64) {
		for _, p := range s.pods {
			n += oneIf(counts(p, w.fleet.times[i]))
		}
		return n
	})
}

func (p *process) image() string { return "registry.example/" + p.service.name + ":" + p.version }

func (w *world) scrapePodState(t target, p *process) {
	t.with("node", p.node, "pod_ip", p.address, "created_by_name", p.replicaSet).constant("kube_pod_info", 1)
	t.with("condition", "true").gauge("kube_pod_status_ready", func(i int) float64 { return oneIf(p.answers(w.fleet.times[i])) })
	t = t.with("container", p.service.name)
	t.with("image", p.image()).constant("kube_pod_container_info", 1)
	limit := w.factors("limit", p.place)
	t.with("resource", "cpu", "node", p.node).gauge("kube_pod_container_resource_limits", func(i int) float64 { return 2 * limit[i] })
	t.gauge("kube_pod_container_status_restarts_total", func(i int) float64 {
		_, restarts := p.started(w.fleet.times[i])
		return float64(restarts)
	})
}

func (w *world) scrapeContainer(t target, p *process) {
	t = t.with("image", p.image()).while(p.exists, p.restarts...)
	factor := w.factors("throttled", p.place)
	periods := 10 * w.interval
	throttled := w.each(func(i int) float64 { return min(periods, w.poisson(periods*0.012*factor[i]*w.noise(0.3))) })
	t.counter("container_cpu_usage_seconds_total", func(i int) float64 { return 1.02 * p.cores[i] * w.interval })
	t.counter("container_cpu_cfs_periods_total", func(int) float64 { return periods })
	t.counter(throttling[0], func(i int) float64 { return throttled[i] })
	t.counter(throttling[1], func(i int) float64 { return 0.05 * throttled[i] * w.noise(0.2) })
	t.gauge("container_memory_working_set_bytes", func(i int) float64 { return p.memory[i] + 2e7 })
	t.counter("container_network_receive_bytes_total", func(i int) float64 { return math.Round(900 * p.served[i] * w.noise(0.1)) })
	t.while(p.exists).counter("container_oom_events_total", func(i int) float64 {
		return oneIf(w.fleet.times[i] > w.onset && slices.Contains(t.resets, i))
	})
}

func (w *world) scrapeNode(t target, processes []*process) {
	const cores = 16
	times := w.fleet.times
	neighbour, drops := w.factors("neighbour", t.labels), w.factors("drops", t.labels)
	drift := w.drift(0.08)
	sum := func(i int, of func(*process) []float64) (total float64) {
		for _, p := range processes {
			total += oneIf(p.exists(times[i])) * of(p)[i]
		}
		return total
	}
	wanted := w.each(func(i int) float64 {
		return (3+neighbour[i])*drift() + sum(i, func(p *process) []float64 { return p.cores })
	})
	t.constant("up", 1)
	t.with("mode", "user").counter("node_cpu_seconds_total", func(i int) float64 { return 0.8 * min(cores, wanted[i]) * w.interval })
	t.with("mode", "system").counter("node_cpu_seconds_total", func(i int) float64 { return 0.2 * min(cores, wanted[i]) * w.interval })
	t.with("mode", "idle").counter("node_cpu_seconds_total", func(i int) float64 { return max(0, cores-wanted[i]) * w.interval })
	t.gauge("node_load1", func(i int) float64 { return math.Round(100*wanted[i]*w.noise(0.2)) / 100 })
	t.counter("node_pressure_cpu_waiting_seconds_total", func(i int) float64 { return 0.015 * neighbour[i] * w.interval * w.noise(0.2) })
	free := w.drift(0.02)
	t.gauge("node_memory_MemAvailable_bytes", func(i int) float64 {
		return math.Round(4e10*free()) - sum(i, func(p *process) []float64 { return p.memory })
	})
	t.counter("node_netstat_Tcp_RetransSegs", func(i int) float64 { return w.poisson(0.5 * w.interval * drops[i] * w.noise(0.3)) })
	t.with("device", "eth0").counter("node_network_receive_drop_total", func(i int) float64 {
		return w.poisson(0.02 * w.interval * drops[i])
	})
	space := w.factors("space", t.labels)
	growth := w.between(1e3, 5e4)
	t.with("mountpoint", "/").gauge("node_filesystem_avail_bytes", func(i int) float64 {
		return math.Round(space[i] * (8e10 - growth*float64(times[i]-times[0]) + 1e6*w.NormFloat64()))
	})
	phase := w.minutes(0, 30)
	t.with("device", "sda").counter("node_disk_written_bytes_total", func(i int) float64 { // Logs rotate twice an hour.
		return math.Round((1e5 + 2e6*oneIf((times[i]+phase)%1800 < 120)) * w.interval * w.noise(0.3))
	})
}

func (w *world) scrapeDatabase(t target, s *service) {
	locks := w.factors("locks", t.labels)
	t.with("mode", "accesssharelock").gauge("pg_locks_count", func(i int) float64 { return w.poisson(12 * s.load[i]) })
	t.with("mode", "exclusivelock").gauge("pg_locks_count", func(i int) float64 { return w.poisson(1.5 * s.load[i] * locks[i]) })
	t.gauge("pg_stat_activity_max_tx_duration", func(i int) float64 {
		return math.Round(200*locks[i]*math.Exp(0.5*w.NormFloat64())) / 1000
	})
	t.gauge("pg_stat_database_numbackends", func(i int) float64 { return 20 + w.poisson(5*s.load[i]+locks[i]/3) })
	t.counter("pg_stat_database_xact_commit", func(i int) float64 { return w.poisson(80 * w.interval * s.load[i]) })
	t.counter("pg_stat_database_xact_rollback", func(i int) float64 { return w.poisson(0.05 * w.interval * s.load[i]) })
	t.gauge("pg_database_size_bytes", func(i int) float64 { return 5e9 + 2048*float64(w.fleet.times[i]-w.fleet.times[0]) })
}

// scrapeSchedules records a backup that runs each day near the time of the incident, and the pods of a cron job.
func (w *world) scrapeSchedules(state, database target) {
	times := w.fleet.times
	backup := w.onset + w.minutes(-30, 15) - 2*day
	database.counter("pg_backup_bytes_total", func(i int) float64 {
		return oneIf((times[i]-backup)%day < 2400) * math.Round(2e6*w.interval*w.noise(0.2))
	})
	for start := times[0] / 1800 * 1800; start < w.end; start += 1800 {
		job := fmt.Sprint("report-", start/60)
		t := state.with("namespace", "batch", "pod", job+"-"+w.suffix(5), "node", pick(w.dice, w.nodes...), "created_by_name", job)
		t.while(func(at int64) bool { return start <= at && at < start+300 }).constant("kube_pod_info", 1)
	}
}
