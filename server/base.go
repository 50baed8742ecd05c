package server

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keys"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
	deletions "github.com/varve-db/varve/shard/deletion"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// base is what all parts stand on: the open store, and how a single node or a member reaches it.
// It is complete when openBase returns, and no builder changes it.
type base struct {
	node    *Node
	config  config.Config
	common  *clustered // nil: the node is alone
	store   *pebblekv.Store
	known   *tenant.Registry
	db      *tsdb.DB
	origin  txn.Origin
	queries courtesy
	damage  *mending
	memory  *memory.Budget // that all requests share

	group      lead.Group    // the log of the samples
	values     kv.Store      // of the generic keyspaces
	replicated kv.Replicated // of values; nil on a single node
	rows       kv.Store      // of rules and notifications; only the leader of the samples may write
	delete     deletion
	deleting   deletions.Requests
	confirm    func(context.Context) error // fails unless this node still leads the samples

	archive archiveBase
	regions *regions
	hold    func() uint64 // see tsdb.Options.LogHold

	bottom struct{ store, log part.Part }
}

// openBase opens the store. A single node keeps its log as far as hold says.
func openBase(ctx context.Context, n *Node, hold func() uint64) (*base, error) {
	b := &base{node: n, config: n.Config(), damage: newMending(n, n.Config()), hold: hold}
	open := b.openAlone
	if b.config.Cluster.On() {
		open = b.openMember
	}
	if err := open(ctx); err != nil {
		return nil, err
	}
	b.config = n.Config() // with the retention that the store holds
	b.memory = newMemory(n, b.config)
	b.memory.AddCaches(append(b.db.Caches(), memory.Shrinkable{BytesMax: b.store.CacheBytesMax(), Resize: b.store.ResizeCache})...)
	b.db.ChargeIndexTo(b.memory.Use("index"))
	b.openArchiveReads()
	if b.common != nil {
		b.common.relay = newRelay(n, b.common.Member, b.memory)
	}
	b.group = b.common.member().Group(join.GroupSamples)
	b.regions = newRegions(b)
	return b, nil
}

// openAlone opens the store of a single node. It closes what it has opened if a later step fails.
func (b *base) openAlone(ctx context.Context) (err error) {
	if err := alone(b.config.Storage.Path); err != nil {
		return err
	}
	if err := b.openStore(ctx); err != nil {
		return err
	}
	defer closeFailed(&err, b.store)
	b.values = b.store
	if b.node.folder.reading == nil {
		err = leaveCluster(ctx, b.node, b.config, b.store)
	} else {
		b.values = unwritable{b.store}
		err = b.openReading(ctx)
	}
	if err != nil {
		return err
	}
	if err := b.openDatabase(ctx, nil, nil); err != nil {
		return err
	}
	defer closeFailed(&err, b.db)
	b.rows = b.store
	b.delete = b.inSteps(b.db.Delete, b.deletionCost)
	b.confirm = lead.Alone.Barrier
	b.bottom.store = part.Part{Name: "store", Close: func() error { return errors.Join(b.db.Close(), b.store.CloseFlushed()) }}
	report := func(ctx context.Context) error { return b.damage.queue.RunAlone(ctx, b.store, b.db) }
	b.bottom.log = part.Part{
		Name: "log", Recovered: b.db.Recovered, Jobs: []part.Job{{Name: "flushes", Run: b.db.Run}, {Name: "damage", Run: report}},
	}
	return errors.Join(b.db.SetDownsampling(b.config.Downsample.List()), b.damage.queue.Watch(b.db, false))
}

func (b *base) openStore(ctx context.Context) (err error) {
	if b.store, err = b.damage.openStore(ctx, b.config); err != nil {
		return err
	}
	if err := b.begin(); err != nil {
		return errors.Join(err, b.store.Close())
	}
	b.config = holdRetention(ctx, b.node, b.config, b.store)
	return nil
}

// openDatabase opens the tenants and the samples. A single node passes nil for log and share.
func (b *base) openDatabase(ctx context.Context, log tsdb.SharedLog, share sharing) (err error) {
	if b.origin, err = loadOrigin(ctx, b.node, b.config, b.store); err != nil {
		return err
	}
	c := b.common.obeyed(b.config)
	if b.known, err = openTenants(ctx, b.node, c, b.store, share); err != nil {
		return err
	}
	b.queries.cores = b.node.resources.Cores
	o := tsdb.Options{Yield: b.queries.yield, Quota: b.known, Shared: log, EpochBytesMax: b.store.BufferBytesMax()}
	o.Memory.Blame = b.blame()
	if b.common != nil {
		o.MapVersion = func() uint64 { return b.common.Shards().Logged().Version }
	} else {
		o.LogHold = b.hold
	}
	if b.db, err = openDB(ctx, b.node, c, b.store, o); err != nil {
		return err
	}
	defer closeFailed(&err, b.db)
	if err := b.openArchive(); err != nil {
		return err
	}
	if err := b.checkArchive(); err != nil {
		return err
	}
	return b.noteBeginning()
}

// instance returns that label of the node's own metrics.
func (b *base) instance() string {
	if b.common != nil {
		return b.common.Name() // The address may be the same on all nodes.
	}
	return instance(b.config.HTTP.Listen, b.node.Address())
}

// closeFailed closes what was opened if what followed has failed.
func closeFailed(err *error, opened io.Closer) {
	if *err != nil {
		*err = errors.Join(*err, opened.Close())
	}
}

func openStore(n *Node, c config.Config) (*pebblekv.Store, error) {
	if err := os.MkdirAll(c.Storage.Path, 0o750); err != nil {
		return nil, fmt.Errorf("make the data folder: %w", err)
	}
	reserve := int64(0) // found by the store
	switch r := c.Storage.DiskReserve; {
	case !r.Auto && r.Bytes == 0:
		reserve = -1 // none
	case !r.Auto:
		reserve = int64(r.Bytes)
	}
	return n.beginRun(filepath.Join(c.Storage.Path, config.StoreFolder), pebblekv.Options{
		Logger: n.log, FlushLog: n.options.LogQueue.Flush, Registerer: n.registry, Now: n.options.Now,
		MemoryBytes: int64(n.resources.Memory), Cores: n.resources.Cores, FilesMax: n.resources.StoreFiles(),
		Reserve: reserve, SyncInterval: c.Storage.Sync.Interval,
	})
}

// Bounds of the samples that wait in memory for their flush: an eighth of the
// memory there is, since a few epochs may wait at once. Epochs of many series grow beyond that.
const (
	epochShare    = 8
	epochBytesMin = 32 << 20
	epochBytesMax = 1 << 30
)

// jobBasisMin keeps a low storage.memory from starving seals, which would then compress worse.
const jobBasisMin = 512 << 20

func openDB(ctx context.Context, n *Node, c config.Config, store kv.Store, o tsdb.Options) (*tsdb.DB, error) {
	return tsdb.Start(ctx, store, tsdb.Options{
		Now: n.options.Now, Random: n.options.Random, Log: n.log, Registerer: n.registry,
		Width: c.Storage.PartitionWidth, Retention: c.Retention.Time, AheadMax: c.Storage.FutureBound,
		EpochAgeMax: c.Storage.EpochAge,
		CompressLog: c.Storage.LogCompression, CompressStarts: c.Storage.LogCompressionAuto,
		EpochBytesMax: min(max(int64(n.resources.Memory/epochShare), epochBytesMin), cmp.Or(o.EpochBytesMax, epochBytesMax)),
		Yield:         o.Yield, Quota: o.Quota, Shared: o.Shared, MapVersion: o.MapVersion, LogHold: o.LogHold,
		Journal: c.Cluster.Region.Name != "", LateWrites: true,
		Memory: tsdb.Memory{
			Blame:       o.Memory.Blame,
			Pool:        n.resources.Pool,
			JobBytes:    signed(max(n.resources.Memory, min(n.resources.Limit, jobBasisMin)) / 100 * memory.JobsPercent),
			SealCores:   n.resources.Cores / 2,
			SpillFolder: filepath.Join(c.Storage.Path, keys.SpillFolder),
			FixedEpochs: o.EpochBytesMax > 0,
		},
	})
}

// storeID returns what all nodes of a cluster and its shards have in common, or the id of a single node.
func (b *base) storeID() string {
	if b.common == nil {
		id := b.db.Node().ID
		return hex.EncodeToString(id[:])
	}
	if b.common.directory().InFirstShard() {
		return b.common.ClusterID()
	}
	return b.common.Shards().Newest().Shard(placement.First).ID
}

// leaveCluster makes a store that was a cluster's that of a single node.
func leaveCluster(ctx context.Context, n *Node, c config.Config, store *pebblekv.Store) error {
	ctx, end := sleep.Until(ctx, n.quit, errQuit)
	defer end()
	o := member.Options{Folder: c.Storage.Path, Now: n.options.Now, Random: n.options.Random, Log: n.log}
	remember(ctx, n, c, store)
	return member.Leave(ctx, o, store, func(log tsdb.SharedLog) (*tsdb.DB, error) {
		return openDB(ctx, n, c, store, tsdb.Options{Shared: log})
	})
}

// dataFormat returns the data format of this node's folder, or 0 if that is not known.
func (n *Node) dataFormat() int {
	if n.folder.reading != nil {
		return n.folder.reading.format
	}
	return pebblekv.FormatIn(filepath.Join(n.Config().Storage.Path, config.StoreFolder))
}

// tenantName also has a name for a number whose tenant is lost.
func (b *base) tenantName(id series.TenantID) string {
	if name := b.known.NameOf(id); name != "" {
		return name
	}
	return fmt.Sprintf("lost-%d", id)
}
