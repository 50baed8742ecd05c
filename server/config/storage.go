package config

import (
	"errors"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/backup/snapshot"
)

// Folders in Storage.Path.
const (
	StoreFolder    = "store"
	SnapshotFolder = "snapshots"
	// RestoringFolder is where varve restore puts a store together.
	RestoringFolder = ".restoring"
	// LentPrefix begins the name of a snapshot that varve backup is copying.
	LentPrefix = snapshot.LentPrefix
)

// Storage is where and how samples are stored.
type Storage struct {
	Path                               string
	ReadOnly                           bool
	Sync                               Sync
	Memory                             AutoSize
	MemoryLimit                        AutoSize
	DiskReserve                        AutoSize
	PartitionWidth                     time.Duration
	LogCompression, LogCompressionAuto bool
	EpochAge                           time.Duration
	FutureBound                        time.Duration
	MonthCopies                        bool
	ScrubRate                          uint64
	ScrubInterval                      time.Duration

	overruled *[]Overruled // of all sections; nil: none
}

// Sync says when a write is acknowledged: after its own fsync when Interval is
// zero, else before the fsync that comes every Interval.
type Sync struct{ Interval time.Duration }

func (s *Storage) settings() []Setting {
	return []Setting{
		{Name: "storage.path", Default: "./data", Help: "Data directory. Varve creates it if it does not exist.",
			value: textValue{&s.Path}},
		{Name: ReadOnlySetting, Default: "false", value: boolValue{&s.ReadOnly},
			Help: "Serve storage.path for queries and exports, and change nothing in it. It may be the data directory of any node or shard, " +
				"or a store that is set aside. The node joins no cluster, and runs no rules, scrapes, forwarding, retention or backups."},
		{Name: "storage.sync", Default: "fsync", Help: "When the WAL is synced. With fsync, a write is acknowledged after its fsync. With an interval, such as interval:100ms, it is acknowledged before. That is faster on slow disks, but a crash of the process or the machine loses up to one interval.",
			value: syncValue{&s.Sync}},
		{Name: "storage.log-compression", Default: "auto", Help: "Compress the write-ahead log (WAL) with zstd: fewer bytes written, more CPU time. auto compresses only large writes with start timestamps, as from OpenTelemetry. It has no effect in a cluster.",
			value: autoBoolValue{&s.LogCompression, &s.LogCompressionAuto}},
		{Name: "storage.memory", Default: "auto", Help: "Memory that the node sizes its buffers, caches and garbage collector for. It is no limit on series. auto is storage.memory-limit.",
			value: autoSizeValue{&s.Memory}},
		{Name: "storage.memory-limit", Default: "auto", value: autoSizeValue{&s.MemoryLimit},
			Help: "Memory that the node stays below. Near it, the node flushes early, delays writes, and refuses new series of a metric whose cardinality explodes. auto is what the machine or the container allows, and a higher value has no effect."},
		{Name: "storage.disk-reserve", Default: "auto", Help: "Free disk space below which writes get 503. Reads and retention continue. auto is about 5 % of the disk, 512MiB to 8GiB, and less on a small or nearly full disk.",
			value: autoSizeValue{&s.DiskReserve}},
		{Name: "storage.partition-width", Default: "1d", Help: "Time range of one partition, 2h to 31d: a divisor of a day, or whole days. Retention drops whole partitions. It is fixed when the data directory is created.",
			value: durationValue{&s.PartitionWidth}},
		{Name: "storage.epoch-age", Default: "10m", Help: "Age at which samples in memory are flushed into partitions. Until then, the WAL keeps them durable.",
			value: durationValue{&s.EpochAge}},
		{Name: "storage.future-bound", Default: "10m", Help: "How far ahead of this machine's clock a sample may be; later ones are refused.",
			value: durationValue{&s.FutureBound}},
		{Name: "storage.month-copies", Default: "true", Live: true, Help: "Keep a merged copy of days with few samples per series, for faster queries over months. It uses up to as much disk space as those days. There are no copies while retention.size is set.",
			value: boolValue{&s.MonthCopies}},
		{Name: "storage.scrub-rate", Default: "10MiB", Help: "Bytes per second that the scrubber reads while it checks the store for damage; 0: no limit.",
			value: sizeValue{&s.ScrubRate}},
		{Name: "storage.scrub-interval", Default: "1w", Help: "How often the scrubber checks the whole store; 0: only on request.",
			value: durationValue{&s.ScrubInterval}},
	}
}

func (s *Storage) validate(*Config) error {
	return errors.Join(
		check(s.Path != "", "storage.path is empty: name a folder"),
		within("storage.partition-width", s.PartitionWidth, 2*time.Hour, 31*24*time.Hour),
		check(wholeDays(s.PartitionWidth), "storage.partition-width is %s: use a divisor of a day (2h, 3h, 4h, 6h, 8h, 12h) or whole days", model.Duration(s.PartitionWidth)),
		within("storage.epoch-age", s.EpochAge, 10*time.Second, 2*time.Hour),
		within("storage.future-bound", s.FutureBound, time.Second, 10*365*24*time.Hour),
		check(s.ScrubInterval == 0 || s.ScrubInterval >= time.Second, "storage.scrub-interval is %s: use at least 1s, or 0", model.Duration(s.ScrubInterval)),
		check(s.Sync.Interval <= time.Minute, "storage.sync is an interval of %s: use at most 1m", model.Duration(s.Sync.Interval)),
		check(s.Memory.Auto || s.Memory.Bytes >= 64<<20, "storage.memory is %s: use at least 64MiB, or auto", FormatSize(s.Memory.Bytes)),
		check(s.MemoryLimit.Auto || s.MemoryLimit.Bytes >= 64<<20,
			"storage.memory-limit is %s: use at least 64MiB, or auto", FormatSize(s.MemoryLimit.Bytes)),
	)
}

// wholeDays reports whether windows of that width meet at the ends of days.
func wholeDays(width time.Duration) bool {
	const day = 24 * time.Hour
	return width > 0 && (width%day == 0 || day%width == 0)
}
