package keyspaces

import (
	"time"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
)

// collectMetrics reads the metrics of a Service when they are scraped.
func (s *Service) collectMetrics() {
	with := metric.In(s.options.Registerer, "varve_space_")
	serving := with.Declare("serving", "1 if this node has the keys in memory and serves commands.")
	loading := with.Declare("loading", "1 while stored keys are still loaded in the background.")
	relayedConnections := with.Declare("relayed_connections", "Redis clients that this node relays to the leader.")
	logBytes := with.Declare("log_bytes", "Bytes of the log that wait for a checkpoint.")
	loggedBytes := with.Declare("logged_bytes_total", "Bytes that this node has appended to the log.")
	checkpoints := with.Declare("checkpoints_total", "Segments of the log that were folded into rows.")
	checkpointFailures := with.Declare("checkpoint_failures_total", "Checkpoints that failed.")
	checkpointSeconds := with.Declare("checkpoint_seconds_total", "Time spent in checkpoints.")
	damagedRows := with.Declare("damaged_rows_total", "Damaged rows that were skipped.")
	roomWaits := with.Declare("room_waits_total", "Times that a write waited for a checkpoint, so that keys could leave memory.")
	keysOnDisk := with.Declare("keys_on_disk", "Keys that are stored and not in memory.", "keyspace")
	loaded := with.Declare("loaded_total", "Keys that were read from disk into memory.", "keyspace")
	dropped := with.Declare("dropped_total", "Keys that left memory and stayed on disk.", "keyspace")
	keys := with.Declare("keys", "Keys in memory.", "keyspace", "type")
	typeBytes := with.Declare("type_bytes", "Memory of the keys of a type.", "keyspace", "type")
	usedBytes := with.Declare("used_bytes", "Memory that counts against the limit.", "keyspace")
	limitBytes := with.Declare("limit_bytes", "Memory that the keyspace may use now.", "keyspace")
	expiringKeys := with.Declare("expiring_keys", "Keys with an expiry time.", "keyspace")
	hits := with.Declare("hits_total", "Reads that found their key.", "keyspace")
	misses := with.Declare("misses_total", "Reads that did not find their key.", "keyspace")
	expired := with.Declare("expired_total", "Keys that expired.", "keyspace")
	evicted := with.Declare("evicted_total", "Keys that were evicted.", "keyspace")
	with.Collect(func(to metric.Scrape) {
		if !sleep.Ended(s.wanted) {
			return
		}
		counters := &s.counters
		relayed := s.relay.Connections()
		if s.cluster != nil {
			relayed += s.cluster.toMaster.Connections()
		}
		relayedConnections(to, float64(relayed))
		loggedBytes(to, float64(counters.LoggedBytes.Load()))
		checkpoints(to, float64(counters.Checkpoints.Load()))
		checkpointFailures(to, float64(counters.CheckpointFailures.Load()))
		damagedRows(to, float64(counters.DamagedRows.Load()))
		roomWaits(to, float64(counters.RoomWaits.Load()))
		spent := time.Duration(counters.CheckpointNanoseconds.Load())
		checkpointSeconds(to, spent.Seconds())
		t := s.term.Load()
		if t == nil {
			serving(to, 0)
			return
		}
		log := t.Set.Persistence()
		serving(to, 1)
		loading(to, metric.OneIf(log.Loading))
		logBytes(to, float64(log.LogBytes))
		for _, k := range t.Set.Keyspaces() {
			name := k.Name
			usedBytes(to, float64(k.Stats.UsedBytes), name)
			limitBytes(to, float64(k.Stats.MaxMemory), name)
			expiringKeys(to, float64(k.Stats.Expiring), name)
			keysOnDisk(to, float64(k.Stats.Stored), name)
			loaded(to, float64(k.Stats.Loads), name)
			dropped(to, float64(k.Stats.Drops), name)
			hits(to, float64(k.Stats.Hits), name)
			misses(to, float64(k.Stats.Misses), name)
			expired(to, float64(k.Stats.Expired), name)
			evicted(to, float64(k.Stats.Evicted), name)
			for _, usage := range k.Stats.Types {
				keys(to, float64(usage.Keys), name, usage.Type)
				typeBytes(to, float64(usage.Bytes), name, usage.Type)
			}
		}
	})
}
