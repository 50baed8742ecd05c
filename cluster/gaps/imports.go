package gaps

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/gap"
)

// An import tells the first shard's leader which times it has yet to send.
//
//  1. These times are a pending row, so they outlast a restart and a change of leader.
//  2. The row is lost when the import fails, or has not spoken for gap.StallAfter.
//  3. An import that ends well removes its times from the gaps of all runs with the same source.

const (
	// importsMax bounds the running imports of a tenant.
	importsMax = 100
	// apartMax bounds a tenant's stopped imports that have a row each, and likewise the undelivered imports of a peer
	// and the recordings that ran in imports.
	apartMax = 16
	// several is the source of a row for further imports. No single import ends that row.
	several = "several"
	// ImportParameters are those that ServeImport reads.
	ImportParameters = "id state min max match reads"
)

// importID is the source and the run.
var importID = regexp.MustCompile(`^\w{1,32}-\w{1,32}$`)

// OnImport has listed called after the progress of an import is on the board, and before the import goes on.
// Listed reports whether other regions get the tenant's samples. The node must not serve yet.
func (k *Keeper) OnImport(listed func(tenant string) (shared bool, _ error)) { k.onImport = listed }

// ServeImport stores the progress of a tenant's import. This node has to lead the first shard.
func (k *Keeper) ServeImport(tenant string, args *fasthttp.Args) (any, *door.Refusal) {
	g, state, err := parseImport(tenant, args)
	if err != nil {
		return nil, door.BadRequest("%v", err)
	}
	rewrites := func(label string) bool { return k.o.Rewrites != nil && k.o.Rewrites(label) }
	g.Matchers = slices.DeleteFunc(g.Matchers, func(m *labels.Matcher) bool { return rewrites(m.Name) })
	var reply struct { // It says which recordings the import cannot judge.
		Relabels bool `json:"relabels"`
		Regions  bool `json:"regions"`
	}
	for _, label := range args.PeekMulti("reads") {
		reply.Relabels = reply.Relabels || rewrites(string(label))
	}
	before := k.board.List()
	var refused *door.Refusal
	k.writing.Lock()
	err = k.edit(func(rows map[string]row) { refused = k.noteImportLocked(rows, g, state) })
	k.writing.Unlock()
	if err == nil && k.onImport != nil {
		reply.Regions, err = k.onImport(tenant)
	}
	if err != nil {
		return nil, door.Unavailable("%v", err)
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
		Min: door.Argument(args, "min", millisecond, &wrong), Max: door.Argument(args, "max", millisecond, &wrong),
		Text: "varve import is copying history", Advice: "Wait until the import has ended.",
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
func (k *Keeper) noteImportLocked(rows map[string]row, g gap.Gap, state string) *door.Refusal {
	now := k.o.Now()
	g.Max = min(g.Max, now.Add(k.o.AheadMax).UnixMilli())
	before := rows[g.Key()]
	delete(rows, g.Key())
	source, _, _ := strings.Cut(g.Source, "-")
	running := 0
	for id, r := range rows {
		if r.Cause != gap.Import || r.Tenant != g.Tenant || r.Mirrors.Peer != "" {
			continue
		}
		if r.Pending() {
			running++
		}
		if state == "done" && strings.HasPrefix(r.Source, source+"-") {
			trimRow(rows, id, &g)
		}
	}
	g.Opened = k.importOpening(before.Opened)
	switch {
	case state == "done", g.Min > g.Max:
	case state == "failed":
		loseImport(rows, row{Gap: g}, now)
		bound(rows)
	case running >= importsMax:
		return door.Refuse(http.StatusConflict, "bad_data", "the tenant has %d running imports already", running)
	default:
		rows[g.Key()] = row{Gap: g.Identified()}
		k.imports[g.Key()] = now
	}
	return nil
}

// importOpening returns the stored opening of an import, or else the present.
func (k *Keeper) importOpening(stored time.Time) time.Time {
	return cmp.Or(stored, k.o.Now()).UTC().Truncate(time.Millisecond)
}

// trimRow removes the times that have arrived from both ends of a row.
func trimRow(rows map[string]row, id string, arrived *gap.Gap) {
	r := rows[id]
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

func loseImport(rows map[string]row, r row, now time.Time) {
	r.Text = "varve import has stopped before its end"
	r.Advice = "Run the same import again, which ends this gap. If you import the rest otherwise, or do not need it, run varve gaps forget."
	if _, peer, far := strings.Cut(r.Source, inRegion); far {
		r.Text = "region " + peer + " has not delivered all samples of an import"
		r.Advice = "Run the same import again, in any region. If this gap stays, run varve gaps forget."
	}
	if r.Mirrors.Peer != "" {
		r.Advice = adviceMirrored(r.Mirrors.Peer)
	}
	if OfOwnImport(&r.Gap) {
		joinStopped(rows, &r.Gap)
	}
	r.Gap = lostRow(r.Gap, now).Gap
	if old, known := rows[r.ID]; known {
		r.Widen(&old.Gap)
	}
	rows[r.ID] = r
}

// joinStopped gives a stopped import the identity of the lost row that it has to widen, if any.
// So a periodic import that keeps failing does not fill the list.
func joinStopped(rows map[string]row, g *gap.Gap) {
	stopped := slices.DeleteFunc(sorted(rows), func(r row) bool { return !OfOwnImport(&r.Gap) || r.Pending() || r.Tenant != g.Tenant })
	if len(stopped) >= apartMax {
		source, _, _ := strings.Cut(g.Source, "-")
		if i := slices.IndexFunc(stopped, func(r row) bool { return strings.HasPrefix(r.Source, source+"-") }); i >= 0 {
			g.Source = stopped[i].Source
		} else {
			g.Source = several
			g.Text = "several runs of varve import have stopped before their end"
			g.Advice = "Repeat the imports that have failed. Then run varve gaps forget."
		}
	}
	if i := slices.IndexFunc(stopped, func(r row) bool { return r.Source == g.Source }); i >= 0 {
		g.Opened = stopped[i].Opened
	}
}

// loseSilentImportsLocked ends the gaps of imports that were killed or cut off.
func (k *Keeper) loseSilentImportsLocked(rows map[string]row, now time.Time) {
	maps.DeleteFunc(k.imports, func(_ string, spoke time.Time) bool { return now.Sub(spoke) >= gap.StallAfter })
	for id, r := range rows {
		if r.Cause == gap.Import && r.Pending() && k.imports[id].IsZero() && now.Sub(k.led) >= gap.StallAfter {
			delete(rows, id)
			loseImport(rows, r, now)
		}
	}
	k.joinRecordingsLocked(rows)
}

// joinRecordingsLocked bounds the ended gaps of recordings that ran in imports. Only its text tells the cause of such a gap.
func (k *Keeper) joinRecordingsLocked(rows map[string]row) {
	ended := slices.DeleteFunc(sorted(rows), func(r row) bool {
		return r.Cause != gap.Recording || r.Pending() || !strings.Contains(r.Text, "varve import") || k.lastsLocked(&r.Gap)
	})
	slices.SortFunc(ended, func(a, b row) int { return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), a.Opened.Compare(b.Opened)) })
	for i := len(ended) - 1; i >= apartMax; i-- {
		if ended[i].Tenant == ended[i-apartMax].Tenant {
			ended[i-1].Widen(&ended[i].Gap)
			rows[ended[i-1].ID] = ended[i-1]
			delete(rows, ended[i].ID)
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
