package keyspaces

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/sleep"
)

// collector reads the metrics of a Service when they are scraped.
type collector struct {
	service *Service
	metrics map[string]*prometheus.Desc
}

func newCollector(s *Service) *collector {
	c := &collector{s, map[string]*prometheus.Desc{}}
	describe := func(name, help string, labels ...string) {
		c.metrics[name] = prometheus.NewDesc("varve_space_"+name, help, labels, nil)
	}
	describe("serving", "1 if this node has the keys in memory and serves commands.")
	describe("loading", "1 while stored keys are still loaded in the background.")
	describe("relayed_connections", "Redis clients that this node relays to the leader.")
	describe("log_bytes", "Bytes of the log that wait for a checkpoint.")
	describe("logged_bytes_total", "Bytes that this node has appended to the log.")
	describe("checkpoints_total", "Segments of the log that were folded into rows.")
	describe("checkpoint_failures_total", "Checkpoints that failed.")
	describe("checkpoint_seconds_total", "Time spent in checkpoints.")
	describe("damaged_rows_total", "Damaged rows that were skipped.")
	describe("room_waits_total", "Times that a write waited for a checkpoint, so that keys could leave memory.")
	describe("keys_on_disk", "Keys that are stored and not in memory.", "keyspace")
	describe("loaded_total", "Keys that were read from disk into memory.", "keyspace")
	describe("dropped_total", "Keys that left memory and stayed on disk.", "keyspace")
	describe("keys", "Keys in memory.", "keyspace", "type")
	describe("type_bytes", "Memory of the keys of a type.", "keyspace", "type")
	describe("used_bytes", "Memory that counts against the limit.", "keyspace")
	describe("limit_bytes", "Memory that the keyspace may use now.", "keyspace")
	describe("expiring_keys", "Keys with an expiry time.", "keyspace")
	describe("hits_total", "Reads that found their key.", "keyspace")
	describe("misses_total", "Reads that did not find their key.", "keyspace")
	describe("expired_total", "Keys that expired.", "keyspace")
	describe("evicted_total", "Keys that were evicted.", "keyspace")
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.metrics {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	if !sleep.Ended(c.service.wanted) {
		return
	}
	send := func(name string, value int64, labels ...string) {
		kind := prometheus.GaugeValue
		if strings.HasSuffix(name, "_total") {
			kind = prometheus.CounterValue
		}
		to <- prometheus.MustNewConstMetric(c.metrics[name], kind, float64(value), labels...)
	}
	counters := &c.service.counters
	relayed := c.service.relay.Connections()
	if c.service.cluster != nil {
		relayed += c.service.cluster.toMaster.Connections()
	}
	send("relayed_connections", relayed)
	send("logged_bytes_total", counters.LoggedBytes.Load())
	send("checkpoints_total", counters.Checkpoints.Load())
	send("checkpoint_failures_total", counters.CheckpointFailures.Load())
	send("damaged_rows_total", counters.DamagedRows.Load())
	send("room_waits_total", counters.RoomWaits.Load())
	spent := time.Duration(counters.CheckpointNanoseconds.Load())
	to <- prometheus.MustNewConstMetric(c.metrics["checkpoint_seconds_total"], prometheus.CounterValue, spent.Seconds())
	t := c.service.term.Load()
	if t == nil {
		send("serving", 0)
		return
	}
	log, loading := t.Set.Persistence(), int64(0)
	if log.Loading {
		loading = 1
	}
	send("serving", 1)
	send("loading", loading)
	send("log_bytes", log.LogBytes)
	for _, k := range t.Set.Keyspaces() {
		name := k.Name
		send("used_bytes", k.Stats.UsedBytes, name)
		send("limit_bytes", k.Stats.MaxMemory, name)
		send("expiring_keys", k.Stats.Expiring, name)
		send("keys_on_disk", k.Stats.Stored, name)
		send("loaded_total", k.Stats.Loads, name)
		send("dropped_total", k.Stats.Drops, name)
		send("hits_total", k.Stats.Hits, name)
		send("misses_total", k.Stats.Misses, name)
		send("expired_total", k.Stats.Expired, name)
		send("evicted_total", k.Stats.Evicted, name)
		for _, usage := range k.Stats.Types {
			send("keys", usage.Keys, name, usage.Type)
			send("type_bytes", usage.Bytes, name, usage.Type)
		}
	}
}
