package rules

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

const usedMemory = `system_memory_usage_bytes{state="used"}`

// collector starts a host that sends by OTLP.
func (f *fleet) collector(agent, host string) *exporter {
	e := f.add(agent, "", "", map[string]float64{usedMemory: 50, "system_memory_limit_bytes": 100})
	e.labels = labels.NewBuilder(e.labels).Set("host_name", host).Labels()
	e.unscraped, e.every = true, time.Minute
	return e
}

// strain gives a Collector's host each fault that its metrics can show, or brings it close to each.
func strain(e *exporter, bad bool, cpu string) {
	pick := func(faulty, close float64) float64 { return map[bool]float64{true: faulty, false: close}[bad] }
	e.change = func(minute int) {
		m := float64(minute)
		disk := func(metric, mountpoint, mode, state string, v float64) {
			e.page[fmt.Sprintf(`system_filesystem_%s{device="d",mountpoint=%q,type="ext4",mode=%q,state=%q}`, metric, mountpoint, mode, state)] = v
		}
		maps.DeleteFunc(e.page, func(name string, _ float64) bool { return strings.HasPrefix(name, "system_filesystem") })
		for mountpoint, free := range map[string]float64{"/full": pick(4, 6), "/fills": pick(19-m/30, 19-m/3000)} {
			disk("usage_bytes", mountpoint, "rw", "free", free)
			disk("usage_bytes", mountpoint, "rw", "used", 100-free)
			disk("usage_bytes", mountpoint, "rw", "reserved", 50)
		}
		disk("inodes_usage", "/fills", "rw", "free", pick(4, 6))
		disk("inodes_usage", "/fills", "rw", "used", 95)
		disk("usage_bytes", "/image", "ro", "used", 100)
		disk("usage_bytes", "/image", "ro", "free", 0)
		remounted := minute > 5 && (bad || minute < 8)
		disk("usage_bytes", "/broken", map[bool]string{true: "ro", false: "rw"}[remounted], "used", 1)
		e.page[usedMemory] = pick(96, 94)
		e.page["system_uptime_seconds"] = float64(minute % int(pick(15, 40)))
		for state, share := range map[string]float64{"user": pick(92, 88), "wait": 5, "idle": pick(3, 7)} {
			e.page[fmt.Sprintf(`system_cpu_time_seconds_total{%sstate=%q}`, cpu, state)] = m * share
		}
		e.page[`system_network_errors_total{device="eth0",direction="receive"}`] = m * 12
		e.page[`system_network_packets_total{device="eth0",direction="receive"}`] = m * pick(500, 700)
		e.page[`system_network_packets_total{device="eth0",direction="transmit"}`] = m * 600
	}
}

//test:unraced
func TestTheHostAlertsCoverACollector(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		bad, old := f.collector("web1", "web1"), f.collector("", "")
		old.labels = labels.FromStrings("instance", "old")
		strain(bad, true, "")
		strain(old, true, `cpu="cpu0",`)
		strain(f.collector("close", "close"), false, "")
		strain(f.collector("", ""), true, "") // Without a name, several hosts may share its series.
		for _, process := range []string{"a", "b"} {
			for _, host := range []string{"web1", "app"} {
				sdk := f.collector("", host)
				sdk.labels = labels.FromStrings("host_name", host, "job", "shop", "instance", process)
				sdk.page[usedMemory] = 96
			}
		}
		node := f.collector("", "idle") // The SDK of Node.js has other names for these labels.
		exporter := f.host("", "summed")
		node.change = func(minute int) {
			m := float64(minute)
			node.page[`system_cpu_time_seconds_total{system_cpu_state="idle",system_cpu_logical_number="0"}`] = m * 60
			node.page[`system_network_errors_total{network_io_direction="receive"}`] = m * 60
			node.page[`system_network_packets_total{network_io_direction="receive"}`] = m * 60
			exporter.page[`node_cpu_seconds_total{cpu="0"}`] = m * 60
		}
		want := []string{"firing HostMemoryLow /app", "firing HostNetworkErrors /idle"}
		for _, alert := range strings.Fields("RestartsOften CPUBusy MemoryLow DiskAlmostFull DiskFillsSoon InodesLow DiskReadOnly NetworkErrors") {
			want = append(want, "firing Host"+alert+" web1/web1", "firing Host"+alert+" /old")
		}
		f.hear(68, want...)
		f.wantSummary("/full on web1 has 4% of its space left")
		stopAll(bad)
		f.hear(12, "firing HostDown web1/web1") // Its other alerts go on.
		f.wantSummary("web1 has stopped sending samples")
		f.wantSeries(`builtin:host_silent{agent="web1", host_name="web1", instance="web1", state=""}`, 1)
	})
}

// usualCollector starts a Collector that sends neither the attribute agent nor the limit of the memory.
func (f *fleet) usualCollector(host string, used, cached float64, more ...string) *exporter {
	e := f.collector("", host)
	e.labels = labels.FromStrings(append(more, "host_name", host)...)
	delete(e.page, "system_memory_limit_bytes")
	for state, bytes := range map[string]float64{"used": used, "cached": cached, "buffered": 0, "free": 100 - used - cached, "slab_reclaimable": 9} {
		e.page[fmt.Sprintf(`system_memory_usage_bytes{state=%q}`, state)] = bytes
	}
	return e
}

//test:unraced
func TestACollectorWithItsUsualFilePages(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.usualCollector("full", 99, 0)
		f.usualCollector("cache", 20, 79)
		moved := f.usualCollector("moved", 50, 0)
		unnamed := f.usualCollector("", 50, 0) // as before otlp.separate-resources
		unnamed.labels = labels.EmptyLabels()
		leaving := []*exporter{
			moved, unnamed, f.usualCollector("dead", 50, 0),
			f.usualCollector("laptop", 50, 0, "ephemeral", "true"),
			f.usualCollector("app", 99, 0, "job", "shop"),
			f.usualCollector("script", 50, 0, "process_pid", "7"),
			f.usualCollector("pod", 50, 0, "k8s_pod_name", "pod"),
			f.usualCollector("3f4e5d6c7b8a", 50, 0),
		}
		f.hear(20, "firing HostMemoryLow /full")
		stopAll(leaving...)
		f.usualCollector("moved", 50, 0, "os_type", "linux")
		f.hear(6, "firing HostDown /dead")
		f.wantSummary("dead has stopped sending samples")
		f.hear(70)
		f.usualCollector("dead", 50, 0)
		f.hear(5, "resolved HostDown /dead")
	})
}
