package pebblekv

import (
	"log/slog"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/kv/keyspace"
)

// Options tunes a Store; the zero value works.
type Options struct {
	// FS holds all files; the default is the operating system's.
	FS vfs.FS
	// Logger takes events; the default drops them.
	Logger *slog.Logger
	// Registerer takes the metrics, if set. Close unregisters them.
	Registerer prometheus.Registerer

	// MemoryBytes is the memory of the machine or its cgroup, from which caches
	// and memtables are sized. The default is 1 GiB.
	MemoryBytes int64
	// FilesMax bounds the tables that are open at a time; 0 and more than the
	// engine's default of 1,000 mean that.
	FilesMax int
	// Cores bounds concurrent compactions; the default is 1.
	Cores int

	// Reserve is how many bytes of disk stay free: below it Apply returns
	// kv.ErrFull. 0 means three memtables and 5 % of the disk (8 GiB at most),
	// at least 512 MiB, and less on a small or nearly full disk: see reserve.go.
	// A negative value turns the check off.
	Reserve int64
	// FreeBytes tells the free bytes of the disk; the default asks FS.
	FreeBytes func() (uint64, error)

	// SyncInterval above 0 trades durability for speed: Apply with kv.Sync
	// returns once the batch is in the log's buffer, and the log is fsynced
	// every interval. A crash may lose what was acknowledged since.
	SyncInterval time.Duration
	// Fatal is told that a commit, an fsync or a write of the MANIFEST has failed
	// for good. It has to end the process; the default logs and calls os.Exit(1).
	// If it returns, the call that failed never does, because nothing may be
	// acknowledged any more, and the store must be abandoned.
	Fatal func(error)
	// FlushLog is called by the default of Fatal, so that its line is written before the exit. It may be nil.
	FlushLog func()

	// ReadOnly opens an existing folder without changing it.
	ReadOnly bool
	// BeforeRaise is called with a store of an earlier data format, before that gets the current one. It may be nil.
	BeforeRaise func(*Store) error
	// Now is the clock; the default is time.Now.
	Now func() time.Time
}

func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.MemoryBytes <= 0 {
		o.MemoryBytes = 1 << 30
	}
	if o.Cores <= 0 {
		o.Cores = 1
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Fatal == nil {
		log := o.Logger
		o.Fatal = func(err error) {
			log.Error("store failed for good, ending the process", "error", err)
			if o.FlushLog != nil {
				o.FlushLog()
			}
			os.Exit(1)
		}
	}
	return o
}

const (
	// memtableBytes does not grow with the machine: the engine keeps one or two full
	// ones for the next, and the log that a start has to read is as long. Rows that live
	// for minutes, as those of samples not flushed yet, are written once more in turn.
	memtableBytes = 8 << 20
	// memtablesMax is how many memtables may wait for their flush before writers
	// have to wait too.
	memtablesMax  = 8
	baseBytes     = 64 << 20 // of the first level below the one that memtables go to
	cacheBytesMin = 32 << 20
	cacheBytesMax = 4 << 30
	// cacheBytesLimited is for blocks while LimitCache holds.
	cacheBytesLimited = 8 << 20

	levels = 7
)

// cacheBytes is an eighth of the memory for blocks. Pebble takes the memtables
// out of its cache's budget, so those in use come on top.
func (o Options) cacheBytes() int64 {
	return min(max(o.MemoryBytes/8, cacheBytesMin), cacheBytesMax) + 2*memtableBytes
}

// memtables is how many memtables may wait. Below 1 GiB they are fewer, so that they leave most of
// the memory that no share counts to the collector's garbage.
func (o Options) memtables() int {
	if o.MemoryBytes < 1<<30 {
		return memtablesMax / 2
	}
	return memtablesMax
}

// openFiles is for tables; the log and others come on top.
func (o Options) openFiles() int {
	const most, least = 1000, 64
	if o.FilesMax <= 0 {
		return most
	}
	return min(max(o.FilesMax, least), most)
}

// compactions leaves half of the cores to queries, and one at a time is enough
// where there is little memory.
func (o Options) compactions() int {
	if o.MemoryBytes < 1<<30 {
		return 1
	}
	return min(max(o.Cores/2, 1), 8)
}

// pebbleOptions builds the engine's options. Format and levels are part of what
// is on disk: the format is named, so that a newer Pebble does not raise it by
// itself.
func (o Options) pebbleOptions() *pebble.Options {
	p := &pebble.Options{
		FormatMajorVersion:          pebble.FormatValueSeparation,
		MemTableSize:                memtableBytes,
		MemTableStopWritesThreshold: o.memtables(),
		L0CompactionThreshold:       8, // half as many tables over each other
		L0StopWritesThreshold:       36,
		LBaseMaxBytes:               baseBytes,
		ReadOnly:                    o.ReadOnly,
		MaxOpenFiles:                o.openFiles(),
		CompactionConcurrencyRange:  func() (lower, upper int) { return 1, o.compactions() },
	}
	p.TargetFileSizes = [levels]int64{4 << 20, 8 << 20, 16 << 20, 32 << 20, 64 << 20, 64 << 20, 64 << 20}
	// Most rows arrive as tables that overlap nothing and stay where they land:
	// compactions triggered by reads would only rewrite them.
	p.Experimental.ReadSamplingMultiplier = -1
	p.Experimental.SpanPolicyFunc = family
	// Fast compression above, zstd on the last level; a block that does not
	// shrink, as a sealed column, is stored as it is.
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionBalanced })
	setBlockSizes(p)
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = levelFilter(i)
		p.Levels[i].FilterType = pebble.TableFilter
	}
	return p
}

// compactLater lets more rows gather before each compaction, so that scattered keys are written less often.
// That takes space, so a small disk goes without it. Still more tables in level 0 would slow reads: see ADR 0162.
func compactLater(p *pebble.Options) {
	p.L0CompactionThreshold *= 2
	p.LBaseMaxBytes = baseBytes + baseBytes/2
	p.TargetFileSizes[0] = memtableBytes // A flush writes one table for each family.
	p.Experimental.MultiLevelCompactionHeuristic = pebble.NoMultiLevel{}
}

// family has tables end where the first byte of their keys changes. One that went
// from the marks of epochs to the log's rows would lie over everything between, and
// each flush of a memtable have the latest chunks written again.
func family(key []byte) (policy pebble.SpanPolicy, end []byte, err error) {
	if len(key) > 0 && key[0] < 0xff {
		end = []byte{key[0] + 1}
		switch key[0] {
		// For rows of this size zstd takes 8 MiB a table. The log's rows are deleted within seconds.
		case keyspace.Blobs, keyspace.Replicated:
			policy.PreferFastCompression = true
		// A read that misses the cache unpacks a whole block for one value.
		case keyspace.Generic, keyspace.Regional, keyspace.Copies:
			policy.PreferFastCompression = true
		}
	}
	// The log of the memory keyspaces is short-lived too, and would have their rows written again.
	if len(key) > 0 && key[0] == keyspace.Structures && string(key) < keyspace.StructuresLogEnd {
		end = []byte(keyspace.StructuresLogEnd)
		policy.PreferFastCompression = true
	}
	return policy, end, nil
}
