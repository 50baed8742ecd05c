package gaps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/gap"
)

// An import tells the first shard's leader which times it has yet to send, and which times and metrics it has seen.
//
//  1. The seen part of those times is a pending row, so it outlasts a restart and a change of leader.
//  2. The row is lost when the import fails, or has not spoken for gap.StallAfter. It then covers the unseen times too.
//  3. An import that ends well removes its times from the gaps of all runs with the same source.
//
// A correction that has stopped may leave samples doubled. Its row stays pending for correctionWaitMax, so that rules wait.

const (
	// correctionWaitMax counts from the opening. It is the default of rules.alert.for-outage-tolerance.
	correctionWaitMax = time.Hour
	// correctionAge is the age to which a running correction returns. It exceeds gap.ShortImport.
	correctionAge = time.Minute
	// importsMax bounds the running imports of a tenant.
	importsMax = 100
	// These bound the names in the imports' rows of a tenant, and of all tenants. A further row covers all metrics.
	tenantNamesBytesMax, allNamesBytesMax = 2 * gap.NamesBytesMax, 4 * gap.NamesBytesMax
	// ImportParameters are those that ServeImport reads, beside any number of extra_label.
	ImportParameters = "id state min max match reads"
)

// importID is the source and the run.
var importID = regexp.MustCompile(`^\w{1,32}-\w{1,32}$`)

// literals matches a pattern that only lists values. Any other pattern may compile to much more memory than its text.
var literals = regexp.MustCompile(`^([^\\.+*?()[\]{}^$]|\\\W)*$`)

// OnImport has listed called after the progress of an import is on the board, and before the import goes on.
// Listed reports whether other regions get the tenant's samples. The node must not serve yet.
func (k *Keeper) OnImport(listed func(tenant string) (shared bool, _ error)) { k.onImport = listed }

// ServeImport stores the progress of a tenant's import. Body is empty, or a gap.Seen. This node has to lead the first shard.
func (k *Keeper) ServeImport(tenant string, args *fasthttp.Args, body []byte) (any, *api.Refusal) {
	g, state, err := parseImport(tenant, args)
	seen := gap.Seen{Min: gap.Earliest, Max: gap.Open}
	if err == nil && len(body) > 0 && (json.Unmarshal(body, &seen) != nil || len(seen.Content) > 32) {
		err = errors.New("the body has to be a JSON object with min, max, names, and a content of up to 32 bytes")
	}
	if err != nil {
		return nil, api.BadRequest("%v", err)
	}
	g.Marks.Content = seen.Content
	forced := labelImport(&g, args.PeekMulti("extra_label"))
	rewrites := func(label string) bool { return k.o.Rewrites != nil && k.o.Rewrites(label) }
	g.Matchers = slices.DeleteFunc(g.Matchers, func(m *labels.Matcher) bool {
		isPattern := m.Type == labels.MatchRegexp || m.Type == labels.MatchNotRegexp
		return rewrites(m.Name) || isPattern && !literals.MatchString(m.Value)
	})
	if !rewrites("__name__") && !slices.Contains(forced, "__name__") {
		g.Names = slices.Compact(slices.Sorted(slices.Values(seen.Names)))
	}
	var reply struct { // It says which recordings the import cannot judge.
		Relabels bool `json:"relabels"`
		Regions  bool `json:"regions"`
	}
	for _, label := range args.PeekMulti("reads") {
		reply.Relabels = reply.Relabels || rewrites(string(label)) || slices.Contains(forced, string(label))
	}
	before := k.board.List()
	var refused *api.Refusal
	err = k.lockAndEdit(context.Background(), func(rows map[string]row) {
		refused = k.noteImportLocked(rows, g, state, span{seen.Min, seen.Max})
	})
	if err == nil && k.onImport != nil {
		reply.Regions, err = k.onImport(tenant)
	}
	if err != nil {
		return nil, api.Unavailable("%v", err)
	}
	k.spread(context.Background(), before)
	return reply, refused
}

func parseImport(tenant string, args *fasthttp.Args) (g gap.Gap, state string, wrong error) {
	millisecond := func(text string) (int64, error) {
		at, err := strconv.ParseInt(text, 10, 64)
		return min(max(at, gap.Earliest), gap.Open), err
	}
	g = gap.Gap{
		Tenant: tenant, Cause: gap.Import, Source: string(args.Peek("id")), State: gap.Filling, Ordered: true,
		Min: api.Argument(args, "min", millisecond, &wrong), Max: api.Argument(args, "max", millisecond, &wrong),
		Text: "varve import is copying history", Advice: "Wait until the import has ended.",
	}
	if g.Corrects() {
		g.Text = "varve correct is changing history, and samples may also be doubled"
		g.Advice = "Wait until the command has ended."
	}
	state = string(args.Peek("state"))
	switch match := args.Peek("match"); {
	case wrong != nil:
	case !importID.MatchString(g.Source):
		wrong = errors.New("id has to be SOURCE-RUN, each of up to 32 letters or digits")
	case state != "running" && state != "failed" && state != "done":
		wrong = errors.New("state has to be running, failed or done")
	case !args.Has("min") || !args.Has("max"):
		wrong = errors.New("min and max have to be set")
	case len(match) > 0 && len(match) <= gap.MatchBytesMax:
		wrong = g.Matchers.UnmarshalText(match)
	}
	return g, state, wrong
}

// noteImportLocked edits the rows. G has the times that are left, or all times of an import that is done.
func (k *Keeper) noteImportLocked(rows map[string]row, g gap.Gap, state string, seen span) *api.Refusal {
	now := k.o.Now()
	g.Max = min(g.Max, now.Add(k.o.AheadMax).UnixMilli())
	before := rows[g.Key()]
	delete(rows, g.Key())
	left := span{g.Min, g.Max}
	running := 0
	tenantBytes := gap.NamesBytes(g.Names...)
	allBytes := tenantBytes
	for id, r := range rows {
		if r.Cause != gap.Import || r.Mirrors.Peer != "" {
			continue
		}
		allBytes += gap.NamesBytes(r.Names...)
		if r.Tenant != g.Tenant {
			continue
		}
		tenantBytes += gap.NamesBytes(r.Names...)
		if r.Pending() {
			running++
		}
		if state == "done" && g.Repeats(r.Gap) {
			trimRow(rows, id, left)
		} else if state == "done" && g.Completes(r.Gap) {
			trimRow(rows, id, seen)
		}
	}
	if tenantBytes > tenantNamesBytesMax || allBytes > allNamesBytesMax {
		g.Names = nil
	}
	g.Opened = k.importOpening(&g, before.Opened)
	switch {
	case state == "done", g.Min > g.Max:
	case state == "failed" && g.Corrects() && before.Corrects():
		rows[g.Key()] = before.stoppedCorrection()
	case state == "failed":
		loseImport(rows, row{Gap: g}, now)
		k.boundLocked(rows)
	case running >= importsMax:
		return api.Refuse(http.StatusConflict, "bad_data", "the tenant has %d running imports already", running)
	default:
		// Between two parts the import has seen none of the times that are left. The newest seen time then keeps the gap open.
		g.Min = max(min(max(left.Min, seen.Min), left.Max, seen.Max), gap.Earliest)
		g.Max = max(min(left.Max, seen.Max), g.Min)
		rows[g.Key()] = row{Gap: g.Identified(), Left: &left}
		k.imports[g.Key()] = now
	}
	return nil
}

// importOpening returns the stored opening of an import, or else the present. All waits count from the opening,
// so that of a correction follows the clock while the command runs.
func (k *Keeper) importOpening(g *gap.Gap, stored time.Time) time.Time {
	correcting := g.Corrects() && g.State == gap.Filling
	if now := k.o.Now(); correcting && !stored.IsZero() && now.Sub(stored).Abs() >= 2*correctionAge {
		stored = now.Add(-correctionAge)
	}
	return cmp.Or(stored, k.o.Now()).UTC().Truncate(time.Millisecond)
}

// trimRow removes the times that have arrived from both ends of a row.
func trimRow(rows map[string]row, id string, arrived span) {
	r := rows[id].withUnseen()
	if arrived.Min <= r.Min {
		r.Min = max(r.Min, arrived.Max+1)
	} else if arrived.Max >= r.Max {
		r.Max = min(r.Max, arrived.Min-1)
	}
	rows[id] = r
	if r.Min > r.Max {
		delete(rows, id)
	}
}

// withUnseen returns the row of an import with all times that are left.
func (r row) withUnseen() row {
	if r.Left != nil {
		r.Min, r.Max = r.Left.Min, r.Left.Max
		r.Left = nil
	}
	return r
}

func (r row) stoppedCorrection() row {
	r.State = gap.Away
	r.Text = "varve correct has stopped before its end, and samples may also be doubled"
	r.Advice = "Run the same command again, which ends this gap. To let rules and alerts go on without that, run varve gaps accept."
	return r
}

func loseImport(rows map[string]row, r row, now time.Time) {
	r.Text = "varve import has stopped before its end"
	r.Advice = "Run the same import again, which ends this gap. If you import the rest otherwise, or do not need it, run varve gaps forget."
	if r.Corrects() {
		r.Text = r.stoppedCorrection().Text
		r.Advice = "Run the same command again, which ends this gap. If you mend the range otherwise, run varve gaps forget."
	}
	if _, peer := r.ImportSource(); peer != "" {
		r.Text = "region " + peer + " has not delivered all samples of an import"
		r.Advice = "Run the same import again, in any region. If this gap stays, run varve gaps forget."
	}
	if r.Mirrors.Peer != "" {
		r.Advice = adviceMirrored(r.Mirrors.Peer)
	}
	if r.OfOwnImport() {
		r.Gap = gap.JoinStopped(gapsOf(sorted(rows)), r.Gap)
	}
	r.Gap = lostRow(r.Gap, now).Gap
	if old, known := rows[r.ID]; known {
		r.Widen(&old.Gap)
	}
	rows[r.ID] = r
}

// loseSilentImportsLocked ends the gaps of imports that were killed or cut off.
func (k *Keeper) loseSilentImportsLocked(rows map[string]row, now time.Time) {
	maps.DeleteFunc(k.imports, func(_ string, spoke time.Time) bool { return now.Sub(spoke) >= gap.StallAfter })
	for id, r := range rows {
		if r.Cause == gap.Import && r.Pending() && k.imports[id].IsZero() && now.Sub(k.led) >= gap.StallAfter {
			if r.Corrects() && r.OfOwnImport() && now.Sub(r.Opened).Abs() < correctionWaitMax {
				rows[id] = r.stoppedCorrection()
				continue
			}
			delete(rows, id)
			loseImport(rows, r.withUnseen(), now)
		}
	}
}

// stoppedImportLocked returns the lost gap of an import in which some recordings ran, or nil. Like an accepted gap,
// that gap ends when its samples come. So the recordings need a gap of their own for as long.
func (k *Keeper) stoppedImportLocked(recordings *gap.Gap) *gap.Gap {
	if g := k.storedLocked(gap.LostID(recordings.Source, recordings.Opened)); g != nil && g.Cause == gap.Import {
		return g
	}
	return nil
}
