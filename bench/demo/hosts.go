package demo

import (
	"strconv"
	"time"
)

const gib = 1 << 30

// host is a machine with a node exporter. cpu, memory and disk are the shares in use.
type host struct {
	name              string
	cores             int
	cpu, memory, disk float64
	diskBytes         float64 // written per second
	networkBytes      float64 // sent per second
	uptime            time.Duration
}

var hosts = []host{
	{name: "web-1", cores: 4, cpu: 0.34, memory: 0.46, disk: 0.38, diskBytes: 3e5, networkBytes: 4.2e6, uptime: 19 * day},
	{name: "web-2", cores: 4, cpu: 0.37, memory: 0.49, disk: 0.41, diskBytes: 3e5, networkBytes: 4.1e6, uptime: 19 * day},
	{name: "web-3", cores: 4, cpu: 0.31, memory: 0.44, disk: 0.27, diskBytes: 3e5, networkBytes: 4.3e6, uptime: 6 * day},
	{name: "db-1", cores: 8, cpu: 0.52, memory: 0.78, disk: 0.91, diskBytes: 18e6, networkBytes: 2.6e6, uptime: 83 * day},
	{name: "cache-1", cores: 2, cpu: 0.12, memory: 0.67, disk: 0.14, diskBytes: 9e5, networkBytes: 1.4e6, uptime: 41 * day},
}

func (w *world) scrapeHosts() {
	for _, h := range hosts {
		l := target("node", h.name+":9100")
		w.gauge("up", l, 1)
		w.gauge("node_boot_time_seconds", l, float64(w.start.Add(-h.uptime).Unix()))
		w.scrapeCPU(h, l)
		w.scrapeMemory(h, l)
		w.scrapeDisk(h, l)
		w.scrapeNetwork(h, l.with("device", "eth0"))
	}
}

func (w *world) scrapeCPU(h host, l labels) {
	for core := range h.cores {
		cpu := l.with("cpu", strconv.Itoa(core))
		busy := min(1, w.about(h.cpu*w.traffic, 0.1)) * interval.Seconds()
		w.count("node_cpu_seconds_total", cpu.with("mode", "user"), 0.75*busy)
		w.count("node_cpu_seconds_total", cpu.with("mode", "system"), 0.2*busy)
		w.count("node_cpu_seconds_total", cpu.with("mode", "iowait"), 0.05*busy)
		w.count("node_cpu_seconds_total", cpu.with("mode", "idle"), interval.Seconds()-busy)
	}
	load := h.cpu * float64(h.cores)
	w.gauge("node_load1", l, w.about(load*w.traffic, 0.08))
	w.gauge("node_load5", l, load*(1+(w.traffic-1)/2))
	w.gauge("node_load15", l, load*(1+(w.traffic-1)/5))
}

func (w *world) scrapeMemory(h host, l labels) {
	total := float64(h.cores) * 4 * gib
	w.gauge("node_memory_MemTotal_bytes", l, total)
	w.gauge("node_memory_MemAvailable_bytes", l, w.whole(w.about(total*(1-h.memory), 0.01)))
	w.gauge("node_memory_SwapTotal_bytes", l, 2*gib)
	w.gauge("node_memory_SwapFree_bytes", l, 2*gib)
}

func (w *world) scrapeDisk(h host, l labels) {
	const size, bytesPerSecondMax = 200 * gib, 60e6
	disk, written := l.with("device", "sda"), w.events(h.diskBytes)
	w.count("node_disk_written_bytes_total", disk, written)
	w.count("node_disk_read_bytes_total", disk, w.events(h.diskBytes/3))
	w.count("node_disk_io_time_seconds_total", disk, written/bytesPerSecondMax)

	root := l.with("device", "/dev/sda1").with("fstype", "ext4").with("mountpoint", "/")
	logs := 0.3 * gib * w.at.Sub(w.at.Truncate(time.Hour)).Hours() // They are rotated every hour.
	free := w.whole(size*(1-h.disk) - logs)
	w.gauge("node_filesystem_size_bytes", root, size)
	w.gauge("node_filesystem_free_bytes", root, free)
	w.gauge("node_filesystem_avail_bytes", root, free)
	w.gauge("node_filesystem_readonly", root, 0)
}

func (w *world) scrapeNetwork(h host, l labels) {
	w.count("node_network_transmit_bytes_total", l, w.events(h.networkBytes))
	w.count("node_network_receive_bytes_total", l, w.events(h.networkBytes/3))
	w.count("node_network_receive_drop_total", l, w.events(0.02))
	w.count("node_network_transmit_drop_total", l, 0)
	w.count("node_network_receive_errs_total", l, 0)
	w.count("node_network_transmit_errs_total", l, 0)
}
