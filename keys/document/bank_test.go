package document

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv/pebblekv"
)

const bankAccounts, bankTransfers = 8, "app.transfers"

var bankBranches = [2]string{users, "app.firms"}

// bank moves money from an account of one collection to one of another, and lists each transfer in a third.
type bank struct {
	*fixture
	last atomic.Int64

	mu      sync.Mutex
	certain []int // transfers that were acknowledged or read
}

func accountsOfTransfer(id int) [2]int { return [2]int{id % bankAccounts, id / 3 % bankAccounts} }

func (b *bank) known(more ...int) []int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.certain = append(b.certain, more...)
	slices.Sort(b.certain)
	b.certain = slices.Compact(b.certain)
	return slices.Clone(b.certain)
}

func (b *bank) transfer(ctx context.Context) error {
	open, err := b.Begin(ctx, "app", holdAny)
	if err != nil {
		return err
	}
	defer open.Abort(context.Canceled)
	id := int(b.last.Add(1))
	for i, account := range accountsOfTransfer(id) {
		w := Write{Filter: parse("{'_id':%d}", account), Update: parseValue("{'$inc':{'n':%d}}", id*(2*i-1)), Upsert: true}
		if _, err := b.Write(open.Within(ctx), bankBranches[i], w); err != nil {
			return err
		}
	}
	runtime.Gosched()
	if _, err = b.Write(open.Within(ctx), bankTransfers, setting(id, "'done':true")); err == nil {
		err = open.Commit(ctx, recordNothing)
	}
	if err == nil {
		b.known(id)
	}
	return err
}

// interfere writes outside of transactions: to an account, and to a new document.
func (b *bank) interfere(ctx context.Context) error {
	id := int(b.last.Add(1))
	_, err := b.Bulk(ctx, users, []Write{setting(0, fmt.Sprintf("'seen':%d", id)), setting(-id, "'n':0")}, WriteOptions{})
	return err
}

// audit checks that one snapshot has all certain transfers, and that its transfers explain its balances.
func (b *bank) audit(ctx context.Context) error {
	certain := b.known()
	open, err := b.Begin(ctx, "app", holdAny)
	if err != nil {
		return err
	}
	defer open.Abort(context.Canceled)
	var read [3][]bson.Raw
	for i, name := range append(bankBranches[:], bankTransfers) {
		cursor, err := b.Find(open.Within(ctx), name, Query{Filter: parse("{'_id':{'$gte':0}}")})
		if err == nil {
			read[i], err = drain(ctx, cursor)
		}
		if err != nil {
			return err
		}
	}
	var got, want [2][bankAccounts]int64
	transfers := ids(read[2])
	for i := range bankBranches {
		for at, account := range ids(read[i]) {
			got[i][account], _ = read[i][at].Lookup("n").AsInt64OK()
		}
		for _, id := range transfers {
			want[i][accountsOfTransfer(id)[i]] += int64(id * (2*i - 1))
		}
	}
	if got != want {
		return fmt.Errorf("the transfers give %v, but the bank has %v", want, got)
	}
	for _, id := range certain {
		if _, found := slices.BinarySearch(transfers, id); !found {
			return fmt.Errorf("transfer %d is lost", id)
		}
	}
	b.known(transfers...)
	return nil
}

// VARVE_KILLS is the number of power cuts.
func TestBankKeepsItsMoneyThroughPowerCuts(t *testing.T) {
	random, files, b := rand.New(rand.NewPCG(seeds.Of(t), 0)), fault.NewCrashableFS(), &bank{}
	for round, cuts := 0, seeds.Count(t, "VARVE_KILLS", 3, 50); round <= cuts && !t.Failed(); round++ {
		store, err := pebblekv.Open("/data", pebblekv.Options{FS: files, Reserve: -1, Fatal: func(err error) { t.Error(err) }})
		must(t, err)
		b.fixture = fixtureOn(t, store, Options{})
		b.index("{'n':1}")
		must(t, b.audit(t.Context()))
		b.verify()
		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for _, do := range []func(context.Context) error{b.transfer, b.transfer, b.transfer, b.transfer, b.interfere, b.interfere, b.audit} {
			clients.Go(func() {
				for ; ctx.Err() == nil; runtime.Gosched() {
					err := do(ctx)
					if e := value.AsError(err); err != nil && ctx.Err() == nil && (e == nil || e.Code != value.WriteConflict) {
						t.Error(err)
						cancel()
					}
				}
			})
		}
		certain := b.known()
		for goal := len(certain) + 20 + random.IntN(40); len(certain) < goal && ctx.Err() == nil; certain = b.known() {
			time.Sleep(100 * time.Microsecond)
		}
		files = &fault.CrashableFS{MemFS: files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(3) * 45, RNG: random})}
		cancel()
		clients.Wait()
		b.rows.Close()
		must(t, store.Close())
		b.certain = certain
	}
	t.Logf("%d transfers", len(b.certain))
}
