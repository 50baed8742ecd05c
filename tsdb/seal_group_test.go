package tsdb

import (
	"context"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

const groupTenants, groupDays = 4, 9

func groupSamples(t *testing.T, db *DB) (all []any) {
	t.Helper()
	for tenant := range series.TenantID(groupTenants) {
		all = append(all, readAll(t, db, tenant+1))
	}
	return all
}

// sealedRows returns the rows of all partitions, and expects that many generations and no orphan.
func sealedRows(t *testing.T, store kv.Store, generations int) map[string]string {
	t.Helper()
	damaged := func(_ []byte, err error) { t.Error(err) }
	listed, err := block.List(context.Background(), store, damaged)
	if err != nil || len(listed.Orphans) > 0 || len(listed.Readable) != generations {
		t.Fatalf("%d generations, want %d; orphans %v; %v", len(listed.Readable), generations, listed.Orphans, err)
	}
	rows := map[string]string{}
	err = block.Rows{Reader: store, Damaged: damaged}.Walk(context.Background(), []byte{keyspace.Partitions}, func(key, value []byte) ([]byte, error) {
		rows[string(key)] = string(value)
		return nil, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// TestGroupSealWritesTheSameRows also shows that replicas have equal digests either way.
func TestGroupSealWritesTheSameRows(t *testing.T) {
	store, plain := &faultyStore{Store: memkv.New(memkv.Options{})}, memkv.New(memkv.Options{})
	grouped, single := openDB(t, store, testOptions()), openDB(t, plain, testOptions())
	for offset := range int64(2) { // the second round has sealed inputs
		fillTenants(t, grouped, groupTenants, groupDays, offset)
		fillTenants(t, single, groupTenants, groupDays, offset)
		calls := map[string]int{}
		store.setFault(func(what string) (bool, bool) { calls[what]++; return false, false })
		reports, err := grouped.Seal(context.Background())
		if err != nil || calls["ingest"] != 1 {
			t.Fatal(calls, err)
		}
		for _, r := range reports {
			plan := sealPlan{Partition: view.Partition{Tenant: r.Tenant, Start: r.Start}, all: true, level: column.Balanced}
			if want, err := single.sealPartition(context.Background(), plan); err != nil || r != want {
				t.Fatalf("report %+v, want %+v; %v", r, want, err)
			}
		}
		if !reflect.DeepEqual(sealedRows(t, store, groupTenants*groupDays), sealedRows(t, plain, groupTenants*groupDays)) {
			t.Fatal("the rows differ")
		}
	}
}

// ingestCounter notes how many tables each ingest has.
type ingestCounter struct {
	Store
	ingests []int
}

func (c *ingestCounter) Ingest(ctx context.Context, tables []kv.Table) error {
	c.ingests = append(c.ingests, len(tables))
	return c.Store.Ingest(ctx, tables)
}

func TestMediumPartitionsOfAGroupGetOneFileEach(t *testing.T) {
	store := &ingestCounter{Store: memkv.New(memkv.Options{})}
	db := openDB(t, store, testOptions())
	backfill{2, 2, groupPartitionsMin, 1}.write(t, db)
	backfill{1100, 20, 2, 1}.write(t, db)
	mustFlush(t, db)
	want := readAll(t, db, series.DefaultTenant)
	store.ingests = nil
	if _, err := db.Seal(t.Context()); err != nil || !reflect.DeepEqual(store.ingests, []int{3}) {
		t.Fatalf("ingests of %v tables, want one of 3; %v", store.ingests, err)
	}
	if !reflect.DeepEqual(readAll(t, db, series.DefaultTenant), want) {
		t.Error("the samples differ")
	}
	sealedRows(t, store, groupPartitionsMin)
}

// TestGroupSealSurvivesFailedWrites fails the ingest, the switch and the first removal, before
// and after they take effect.
func TestGroupSealSurvivesFailedWrites(t *testing.T) {
	for n := range 6 {
		store := &faultyStore{Store: memkv.New(memkv.Options{})}
		db := openDB(t, store, testOptions())
		fillTenants(t, db, groupTenants, groupDays, 0)
		want, writes := groupSamples(t, db), 0
		store.setFault(func(string) (before, after bool) {
			writes++
			return 2*writes-2 == n, 2*writes-1 == n
		})
		if _, err := db.Seal(context.Background()); (err != nil) != (n < 4) {
			t.Fatalf("fault %d: %v", n, err)
		}
		for range 2 {
			if !reflect.DeepEqual(groupSamples(t, db), want) {
				t.Fatalf("fault %d: the samples differ", n)
			}
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			db = openDB(t, store, testOptions())
		}
		sealedRows(t, store, groupTenants*groupDays)
	}
}

// TestGroupSealBesideDropAndWrite drops two days and flushes a late sample while the group is merged.
func TestGroupSealBesideDropAndWrite(t *testing.T) {
	var db *DB
	var want []any
	now, o, store, pauses := testNow, testOptions(), memkv.New(memkv.Options{}), 0
	o.Now = func() time.Time { return now }
	o.Yield = func(ctx context.Context) error {
		if pauses++; pauses != 5 {
			return nil
		}
		fillTenants(t, db, 1, 1, 1)
		err := db.DropBefore(ctx, db.window(testNow.UnixMilli())-(groupDays-2)*dayMillis)
		want = groupSamples(t, db)
		return err
	}
	db = openDB(t, store, o)
	fillTenants(t, db, groupTenants, groupDays, 0)
	now = now.Add(time.Hour)
	if err := db.SealDue(context.Background()); err != nil || !reflect.DeepEqual(groupSamples(t, db), want) {
		t.Fatalf("the samples differ, or %v", err)
	}
	sealedRows(t, store, groupTenants*(groupDays-2)+1)
}

// TestGroupSealSurvivesPowerLoss cuts the power before writes of a flush and a group seal. The
// log is compressed, and read without that option.
//
//test:both
func TestGroupSealSurvivesPowerLoss(t *testing.T) {
	files := fault.NewCrashableFS()
	hooks, round := fault.NewWriteHooks(files), powerLossRound{t: t}
	db, closeDB := round.open(hooks)
	fillTenants(t, db, groupTenants, groupDays, 0)
	db.options.CompressLog = true
	var b series.Batch
	steadyBatch(&b, encodedSeries("logged", 300), testNow.UnixMilli(), 1)
	mustAppend(t, db, 1, &b)
	want, random := groupSamples(t, db), rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	var clones []vfs.FS
	hooks.Before(func(string) error {
		mu.Lock()
		defer mu.Unlock()
		clones = append(clones, files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * random.IntN(3), RNG: random}))
		return nil
	})
	if _, err := db.Seal(context.Background()); err != nil {
		t.Fatal(err)
	}
	closeDB()
	step := 1
	if raceEnabled {
		step += len(clones) / 6
	}
	t.Logf("%d moments", len(clones))
	for i := 0; i < len(clones); i += step {
		db, closeDB := round.open(clones[i])
		if !reflect.DeepEqual(groupSamples(t, db), want) {
			t.Errorf("write %d: the samples differ", i)
		}
		closeDB()
	}
}

// TestSharedBlocksCountOnce guards retention by size, which adds up the partitions' bytes.
func TestSharedBlocksCountOnce(t *testing.T) {
	db, closeDB := (&powerLossRound{t: t}).open(vfs.NewMem())
	defer closeDB()
	fillTenants(t, db, 1, 40, 0)
	if _, err := db.Seal(context.Background()); err != nil {
		t.Fatal(err)
	}
	parts, err := db.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	sum := uint64(0)
	for _, p := range parts {
		sum += p.Bytes
	}
	if all := uint64(len(parts)) * 2000; len(parts) != 40 || sum == 0 || sum > all {
		t.Errorf("%d partitions of 240 samples take %d bytes", len(parts), sum)
	}
}

// TestRestsOfSealedInputsDoNotCount seals days one by one, as time does. Retention by size
// would drop days if they measured more than their own rows.
func TestRestsOfSealedInputsDoNotCount(t *testing.T) {
	db, closeDB := (&powerLossRound{t: t}).open(vfs.NewMem())
	defer closeDB()
	for offset := range int64(3) {
		fillTenants(t, db, 1, 12, offset)
	}
	parts, err := db.Partitions()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		plan := sealPlan{Partition: view.Partition{Tenant: p.Tenant, Start: p.Start}, all: true, level: column.Balanced}
		if _, err := db.sealPartition(t.Context(), plan); err != nil {
			t.Fatal(err)
		}
	}
	if parts, err = db.Partitions(); err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		if p.Bytes == 0 || p.Bytes > 2*tablesBytes {
			t.Fatalf("a partition of 720 samples takes %d bytes", p.Bytes)
		}
	}
}
