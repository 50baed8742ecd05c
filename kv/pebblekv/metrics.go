package pebblekv

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/varve-db/varve/internal/metric"
)

// fsyncBucketsEvery thins out Pebble's hundred buckets of fsync latency.
const fsyncBucketsEvery = 5

// metrics collects the store's figures when it is asked, from one reading of the
// engine's.
type metrics struct {
	prometheus.Collector
	fsync *prometheus.Desc
}

func newMetrics(s *Store) *metrics {
	m := &metrics{fsync: prometheus.NewDesc("varve_kv_fsync_seconds", "Duration of the fsyncs of the write-ahead log.", nil, nil)}
	with := metric.In(nil, "varve_kv_")
	rows := slices.Concat(workRows, stateRows)
	var report []func(metric.Scrape, float64, ...string)
	for _, row := range rows {
		report = append(report, with.Declare(row.name, row.help))
	}
	m.Collector = with.Collect(func(to metric.Scrape) {
		if s.enter("collect metrics") != nil {
			return
		}
		defer s.leave()
		figures := s.db.Metrics()
		for i, row := range rows {
			report[i](to, row.value(s, figures))
		}
		if fsync := m.fsyncSeconds(figures); fsync != nil {
			to <- fsync
		}
	})
	return m
}

// plainRow is a metric that is one number.
type plainRow struct {
	name, help string
	value      func(*Store, *pebble.Metrics) float64
}

// workRows count what was done.
var workRows = []plainRow{
	{"commits_total", "Batches committed.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.commits.Load()) }},
	{"commit_bytes_total", "Bytes of keys and values in committed batches.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.commitBytes.Load()) }},
	{"written_bytes_total", "Bytes written to the log and to tables.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(writtenBytes(m)) }},
	{"cache_hits_total", "Blocks found in the cache.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.BlockCache.Hits) }},
	{"cache_misses_total", "Blocks read from disk.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.BlockCache.Misses) }},
	{"filter_hits_total", "Table reads that a bloom filter saved.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Filter.Hits) }},
	{"filter_misses_total", "Table reads that a bloom filter did not save.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Filter.Misses) }},
	{"gets_total", "Point reads of keys and documents that reached the store, including those that writes make.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.gets.total.Load()) }},
	{"gets_from_disk_total", "Point reads through bloom filters that read a block from disk. While nearly all keys are found, it is estimated from every 31st read.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.gets.fromDisk.Load()) }},
	{"gets_unfiltered_total", "Point reads that skipped the last level's bloom filters, which do not fit into the cache.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.gets.unfiltered.Load()) }},
	{"compactions_total", "Compactions done.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Compact.Count) }},
	{"ingests_total", "Ingests of tables done.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Ingest.Count) }},
	{"full_refusals_total", "Writes refused because the disk reserve is reached.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.space.refused.Load()) }},
	{"disk_full_total", "Writes that met a full disk.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.space.fullEvents.Load()) }},
	{"corrupt_tables_total", "Tables found damaged.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.corrupt.Load()) }},
	{"corrupt_blocks_total", "Blocks of tables found damaged.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.damage.found.Load()) }},
	{"background_errors_total", "Flushes and compactions that failed.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.backgroundErrors.Load()) }},
	{"slow_disk_total", "Disk operations that took more than five seconds.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.slowWrites.Load()) }},
	{"write_stalls_total", "Times that writers had to wait for flushes or compactions.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.events.stalls.Load()) }},
}

// stateRows tell how things are.
var stateRows = []plainRow{
	{"background_failing", "1 if a flush or compaction failed in the last 30 seconds, for another cause than damage.",
		func(s *Store, _ *pebble.Metrics) float64 { return metric.OneIf(s.events.failures.failing()) }},
	{"cache_bytes", "Bytes of blocks in the cache.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.BlockCache.Size) }},
	{"memtable_bytes", "Bytes allocated by memtables.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.MemTable.Size) }},
	{"compaction_debt_bytes", "Bytes that compactions still have to move.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Compact.EstimatedDebt) }},
	{"l0_files", "Tables in the first level.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Levels[0].TablesCount) }},
	{"l0_sublevels", "Tables of the first level that one read may have to search.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.Levels[0].Sublevels) }},
	{"set_aside_bytes", "Bytes of damaged tables that are kept in the folder damaged.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.SetAsideBytes()) }},
	{"log_bytes", "Bytes of live data in the write-ahead log.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.WAL.Size) }},
	{"disk_bytes", "Bytes that the store uses on disk.",
		func(_ *Store, m *pebble.Metrics) float64 { return float64(m.DiskSpaceUsage()) }},
	{"free_bytes", "Free bytes of the disk, or -1 if the file system does not report them.",
		func(s *Store, _ *pebble.Metrics) float64 {
			if free, known := s.space.left(0); known {
				return float64(free)
			}
			return -1
		}},
	{"reserve_bytes", "Free bytes below which writes are refused.",
		func(s *Store, _ *pebble.Metrics) float64 { return float64(s.Reserve()) }},
}

func writtenBytes(m *pebble.Metrics) uint64 {
	n := m.WAL.BytesWritten
	for i := range m.Levels {
		l := &m.Levels[i]
		n += l.TableBytesFlushed + l.TableBytesCompacted + l.TableBytesIngested
	}
	return n
}

// Describe is part of prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	to <- m.fsync
	m.Collector.Describe(to)
}

// fsyncSeconds turns Pebble's histogram of nanoseconds into one of seconds.
func (m *metrics) fsyncSeconds(figures *pebble.Metrics) prometheus.Metric {
	if figures.LogWriter.FsyncLatency == nil {
		return nil
	}
	var read dto.Metric
	if err := figures.LogWriter.FsyncLatency.Write(&read); err != nil {
		return prometheus.NewInvalidMetric(m.fsync, err)
	}
	h := read.GetHistogram()
	buckets := map[float64]uint64{}
	for i, b := range h.GetBucket() {
		if i%fsyncBucketsEvery == fsyncBucketsEvery-1 {
			buckets[b.GetUpperBound()/float64(time.Second)] = b.GetCumulativeCount()
		}
	}
	sum := h.GetSampleSum() / float64(time.Second)
	metric, err := prometheus.NewConstHistogram(m.fsync, h.GetSampleCount(), sum, buckets)
	if err != nil {
		return prometheus.NewInvalidMetric(m.fsync, err)
	}
	return metric
}
