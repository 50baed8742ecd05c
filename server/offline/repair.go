package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/replica/repair/spans"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// ErrLoss says that a repair would give up acknowledged data, and was not told to.
var ErrLoss = errors.New("acknowledged data may be gone")

// Repair makes a data folder usable that is damaged.
type Repair struct {
	Inspection
	AcceptLoss bool // go on although acknowledged data is gone
}

// repairReport says what a repair found and did.
type repairReport struct {
	Damage []pebblekv.Lost `json:"damage"`
	Lost   []tsdb.Loss     `json:"lost"` // of partitions
	Log    []tsdb.LogLoss  `json:"log"`  // of what waited to be flushed
	Rows   []rowLoss       `json:"rows"` // of all else
	// Nameless samples waited to be flushed, and the labels of their series are gone.
	Nameless int64  `json:"nameless"`
	Repaired bool   `json:"repaired"`
	Kept     string `json:"kept,omitempty"` // the damaged store's new folder
	// Disowned says that the folder is a cluster member's, and that its store does not vote again.
	Disowned bool `json:"disowned,omitempty"`
	// Differing names data that a member was to replace, such as samples that have missed a deletion.
	Differing []string `json:"differing,omitempty"`
}

// What a repair tells about the folder of a cluster's member.
const (
	adviceMember = "this folder belongs to a cluster. If the other nodes have a leader, start the node, which replaces what is damaged, " +
		"or move the folder away and start it with an empty one. If most nodes are damaged, run varve cluster reset on a sound one " +
		`(see "Most nodes do not start" in docs/operating/CLUSTER-DAMAGE.md). --accept-loss repairs the folder without the lost data, and ends its vote. ` +
		"Use it to export from the folder, or before varve cluster reset if no node is sound"
	adviceDisowned = "the repaired store differs from those of the other nodes, so it does not vote again: at its next start the node copies " +
		"their data. If they are lost or damaged, run varve cluster reset to go on with this store"
)

// Run repairs the folder, or inspects it if its files and partitions are whole.
func (r Repair) Run(ctx context.Context) error { return r.run(ctx, false) }

// inspect looks at a store whose files are whole. A node may have removed a damaged table from it.
func (r Repair) inspect(ctx context.Context, dir string, known repair.Record) error {
	store, err := pebblekv.Open(dir, pebblekv.Options{ReadOnly: true, Reserve: -1})
	if err != nil {
		return err
	}
	lacking, _ := tsdb.Lacking(ctx, store, known.Discarded) // The inspection reports a failure.
	if err := store.Close(); err != nil {
		return err
	}
	if len(lacking) > 0 {
		return r.run(ctx, true)
	}
	if err := r.Inspection.Run(ctx); err != nil {
		return err
	}
	return join.Reinstate(r.Path) // An earlier repair may have ended before this step.
}

func (r Repair) run(ctx context.Context, lacksRows bool) (err error) {
	dir := filepath.Join(r.Path, config.StoreFolder)
	known, err := repair.ReadRecord(r.Path, dir)
	if err != nil {
		return err
	}
	old, err := pebblekv.Examine(ctx, dir, pebblekv.Options{})
	if err != nil {
		return err
	}
	if len(old.Lost()) == 0 && !lacksRows {
		return errors.Join(old.Close(), r.inspect(ctx, dir, known))
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	report := repairReport{Lost: []tsdb.Loss{}, Log: []tsdb.LogLoss{}, Rows: []rowLoss{}, Differing: known.Differing}
	gone := false
	fmt.Fprintf(r.Progress, "\rrepairing, which uses up to %s of disk ", terminal.Bytes(uint64(old.Needs())))
	err = old.Build(ctx, func(store *pebblekv.Store) error {
		if _, err := keyspaces.CopyTail(store, dir); err != nil {
			return err
		}
		replica, err := join.WasReplica(r.Path, store)
		if err != nil {
			return err
		}
		if replica {
			old.DoubtReplaced(spans.Families())
		}
		if _, o := weighLoss(old.Lost()); !o.Relist && (!o.Verify || len(known.Discarded) > 0) {
			lacking, err := tsdb.Lacking(ctx, store, known.Discarded)
			if err != nil {
				return err
			}
			for _, keys := range lacking {
				old.NoteMissing(keys.From, keys.To)
			}
		}
		report.Damage = old.Lost()
		var options tsdb.SettleOptions
		gone, options = weighLoss(old.Lost())
		if gone { // watchers may have seen what is lost
			err := errors.Join(store.MarkRestored(), crdt.Uncheck(store, keyspace.Regional), crdt.Uncheck(store, keyspace.Copies))
			if err = errors.Join(err, samples.NoteRepair(store)); err != nil {
				return err
			}
		}
		found, err := r.settle(ctx, store, options, lostRanges(old.Lost()))
		report.Lost, report.Log = append(report.Lost, found.Lost...), append(report.Log, found.Log...)
		report.Nameless = found.Nameless
		rules, unread := rows.ReadAll(store)
		if err := errors.Join(err, unread, tenant.Restore(store, append(found.Tenants, rules.Tenants()...), time.Now())); err != nil {
			return err
		}
		err = report.name(ctx, store, options.Relist)
		unplaced := slices.ContainsFunc(report.Rows, func(l rowLoss) bool { return strings.Contains(l.Of, "day") || l.Of == "partition" })
		return errors.Join(err, gaps.WriteRepair(store, report.Lost, unplaced, time.Now()))
	})
	fmt.Fprint(r.Progress, "\r\x1b[K")
	if err != nil {
		return err
	}
	return r.finish(old, report, gone || len(report.Lost)+len(report.Rows)+len(report.Differing) > 0)
}

// settle puts the samples right, and the logs of a member if they may have lost rows.
func (r Repair) settle(ctx context.Context, store *pebblekv.Store, o tsdb.SettleOptions, lost []lostRange) (_ tsdb.Settled, err error) {
	if o.Shared, err = join.HadLogs(r.Path, store); err != nil {
		return tsdb.Settled{}, err
	}
	found, err := tsdb.Settle(ctx, store, o)
	ofLogs := func(r lostRange) bool { return r.family.Prefix == keyspace.Replicated || r.family.Prefix == anyFamily }
	if err == nil && o.Shared && slices.ContainsFunc(lost, ofLogs) {
		err = join.SalvageLogs(r.Path, store, found.Flushed)
	}
	return found, err
}

// finish takes the new store, unless it has a loss that is not accepted.
func (r Repair) finish(old *pebblekv.Salvage, report repairReport, loss bool) error {
	member, err := join.Read(r.Path)
	if err != nil {
		return errors.Join(err, old.Discard())
	}
	if loss && !r.AcceptLoss {
		advice := "--accept-loss repairs the folder without it"
		if member.Cluster != "" && !member.Leaving {
			advice = adviceMember
		}
		return errors.Join(fmt.Errorf("%w: nothing was changed; %s", ErrLoss, advice), old.Discard(), r.write(report))
	}
	// The vote goes before the store changes, so that a crash leaves no voter with a loss.
	if loss || !old.Exact() {
		if report.Disowned, err = join.Disown(r.Path); err != nil {
			return errors.Join(err, old.Discard())
		}
	}
	if report.Kept, err = old.Take(); err != nil {
		return err
	}
	report.Repaired = true
	if loss { // Nothing else names the lost keys.
		if err := os.WriteFile(filepath.Join(report.Kept, "LOST.txt"), []byte(report.text()), 0o600); err != nil {
			fmt.Fprintln(r.Progress, "keep the list of losses, which is not saved:", err)
		}
	}
	return errors.Join(join.Reinstate(r.Path), r.write(report)) // Disown has left nothing to reinstate.
}

// weighLoss finds out what has to be put right, and whether acknowledged writes are gone
// besides those of partitions, of which the settled store tells.
func weighLoss(lost []pebblekv.Lost) (gone bool, o tsdb.SettleOptions) {
	o = tsdb.SettleOptions{Now: time.Now, Log: slog.New(slog.DiscardHandler)}
	for _, r := range lostRanges(lost) {
		switch r.family.Prefix {
		case keyspace.Partitions:
			o.Verify = true
			o.Gone = append(o.Gone, r.KeyRange)
		case keyspace.Generations, keyspace.FlushedEpochs, keyspace.Node: // can be found out
			o.Relist = true
		case anyFamily:
			o.Verify, o.Relist, o.Gaps, gone = true, true, true, true
		default:
			o.Gaps, gone = o.Gaps || r.family.Prefix == keyspace.WriteAhead, true
		}
	}
	return gone, o
}

func (r Repair) write(report repairReport) error {
	if r.JSON {
		encoder := json.NewEncoder(r.Out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(report)
	}
	_, err := io.WriteString(r.Out, report.text())
	return err
}

func (report *repairReport) text() string {
	var s strings.Builder
	for _, d := range report.Damage {
		fmt.Fprintf(&s, "damaged: %s, offset %d: %s\n", d.File, d.Offset, d.Reason)
	}
	for _, l := range report.Lost {
		fmt.Fprintf(&s, "lost: %s\n", l)
	}
	for _, l := range report.Rows {
		fmt.Fprintf(&s, "lost: %s\n", l)
	}
	for _, l := range report.Log {
		const clock = "2006-01-02 15:04:05.000"
		fmt.Fprintf(&s, "lost: %s of the log, written from %s to %s\n",
			readable.Plural(int64(l.Records), "record"), l.From.Format(clock), l.To.Format(clock))
	}
	for _, what := range report.Differing {
		fmt.Fprintf(&s, "differs from the cluster: %s\n", what)
	}
	if report.Nameless > 0 {
		fmt.Fprintf(&s, "lost: %s whose series only such records name\n", readable.Plural(report.Nameless, "sample"))
	}
	if len(report.Rows) > 0 {
		s.WriteString("a key or document among the losses may also have an older value, or be back from a deletion\n")
	}
	if report.Repaired {
		fmt.Fprintf(&s, "repaired; the damaged store is kept in %s\n", report.Kept)
	}
	if report.Disowned {
		s.WriteString(adviceDisowned + "\n")
	}
	return s.String()
}
