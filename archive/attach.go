package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/gap"
)

// Why an order cannot be carried out.
var (
	ErrUnset = errors.New("the server runs without archive.to")
	ErrStore = errors.New("name a store with --store, as varve archive list shows it")
)

const (
	// changeRows bounds an entry of the log.
	changeRows = 200
	// offerReads is how often wrong bytes are read before the object gets the blame, and not the network.
	offerReads = 4
)

// offer is a receipt whose piece the catalog lacks.
type offer struct {
	receipt
	store, host string
	flaw        error // why it cannot be attached
	unread      bool  // The row has only what the receipt's name says.
}

// readOffers reads the receipts of the unlisted pieces, except on days that have expired.
func (a *Auditor) readOffers(ctx context.Context, s *survey, rows []catalog.Piece) (map[string]offer, error) {
	kept, listed, needed := a.kept(s), idsOf(rows), map[tenantDay]bool{}
	for _, n := range s.names {
		if !kept.expired(a.alone(n)) {
			needed[idOfName(n).tenantDay] = true
		}
	}
	sizes := map[string]int64{}
	for name, o := range s.objects {
		n, ok := parseReceiptName(name)
		if id := idOfName(n); ok && !listed[id] && (needed[id.tenantDay] || !kept.expired(a.alone(n))) {
			sizes[name] = o.Size
		}
	}
	earlier := cmp.Or(a.last.Load(), &survey{}).offers
	return askAll(ctx, sizes, func(ctx context.Context, name string, size int64) (o offer, err error) {
		if o = earlier[name]; o.store == "" || o.flaw != nil { // A sound one is read once.
			for range offerReads {
				if o, err = a.readOffer(ctx, s, name, size); !errors.Is(o.flaw, bucket.ErrChanged) && !errors.Is(o.flaw, piece.ErrCorrupt) {
					break
				}
			}
		}
		if err != nil || o.flaw != nil {
			return o, err
		}
		lost, err := a.findLost(ctx, s, []catalog.Piece{o.Row})
		o.flaw = cmp.Or(slices.Collect(maps.Values(lost))...)
		return o, err
	})
}

// alone returns a piece that has only the named object. The name of a receipt stands for the samples.
func (a *Auditor) alone(n piece.Name) catalog.Piece {
	return catalog.Piece{Tenant: n.Tenant, Start: n.Start, Width: a.o.Width, Objects: []catalog.Object{{Resolution: n.Resolution}}}
}

func (a *Auditor) readOffer(ctx context.Context, s *survey, name string, size int64) (o offer, err error) {
	if o.receipt, err = readReceipt(ctx, a.o.Bucket, name, size); err != nil {
		n, _ := parseReceiptName(name)
		o.Row, o.unread = catalog.Piece{Tenant: n.Tenant, Start: n.Start, Width: a.o.Width, Fingerprint: n.Fingerprint}, true
	} else if o.Row.Width != a.o.Width {
		o.flaw = fmt.Errorf("it needs storage.partition-width=%s", model.Duration(time.Duration(o.Row.Width)*time.Millisecond))
		return o, nil
	} else if needed := a.kept(s).objects(o.Row); len(needed) > 0 {
		var t piece.Trailer
		get := func(offset, length int64) ([]byte, error) { return a.o.Bucket.Get(ctx, needed[0].Name, offset, length) }
		t, err = piece.ReadTrailer(get, needed[0].Name, needed[0].Size)
		o.store, o.host = t.Store, t.Host
	}
	o.flaw, err = flawOf(err)
	return o, err
}

// open returns the offers that are not listed, replaced or expired, in the order of their days.
func (s *survey) open(rows []catalog.Piece, kept keeping) (all []offer) {
	listed, days := idsOf(rows), rowsByDay(rows)
	offered, unread, sound := map[tenantDay][]offer{}, map[tenantDay]error{}, map[pieceID]bool{}
	for name, o := range s.offers {
		id := idOfRow(o.Row)
		offered[id.tenantDay] = append(offered[id.tenantDay], o)
		sound[id] = sound[id] || o.flaw == nil
		if o.unread { // It may replace any piece of its day.
			unread[id.tenantDay] = fmt.Errorf("%s: %w", name, o.flaw)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.offers)) {
		o := s.offers[name]
		id := idOfRow(o.Row)
		replaced := slices.ContainsFunc(days[id.tenantDay], o.replacedBy) || slices.ContainsFunc(offered[id.tenantDay], o.yieldsTo)
		if listed[id] || replaced || kept.expired(o.Row) || o.flaw != nil && sound[id] {
			continue
		}
		if o.flaw = cmp.Or(unread[id.tenantDay], o.flaw); o.flaw == nil && slices.ContainsFunc(days[id.tenantDay], o.forksFrom) {
			o.flaw = errForked
		}
		all = append(all, o)
	}
	return all
}

func (o offer) replacedBy(p catalog.Piece) bool {
	return slices.Contains(p.Replaces, o.Row.Fingerprint)
}

// yieldsTo reports whether another offer of the day takes this one's place. A deletion at another store may be a clone's,
// so the operator chooses between two sound pieces.
func (o offer) yieldsTo(other offer) bool {
	return o.replacedBy(other.Row) && (o.store == other.store || o.flaw != nil || other.flaw != nil || other.store == "")
}

var errForked = errors.New("it is from another deletion in the same piece: repeat that deletion here if you want it")

// forksFrom reports whether the offer and a row come from different deletions in one piece, as after a restore.
// The offer then adds only the samples that were deleted from the row.
func (o offer) forksFrom(p catalog.Piece) bool {
	return !slices.Contains(o.Row.Replaces, p.Fingerprint) &&
		slices.ContainsFunc(p.Replaces, func(fingerprint string) bool { return slices.Contains(o.Row.Replaces, fingerprint) })
}

// Outcome is what an order has changed, or would.
type Outcome struct {
	Added   []Range `json:"added,omitempty"`
	Removed []Range `json:"removed,omitempty"`
	// Skipped are the days of the bucket that stay out of the catalog.
	Skipped []Range `json:"skipped,omitempty"`
	// Objects are the addresses of the removed pieces' objects.
	Objects []string `json:"objects,omitempty"`
}

// Attach adds the unlisted pieces of a store, or of any, and removes the rows that they replace. It can be repeated.
func (a *Auditor) Attach(ctx context.Context, store string, dryRun bool) (out Outcome, err error) {
	s, err := a.audit(ctx)
	if err != nil {
		return out, err
	}
	if a.o.Bucket.IsDirectory() && len(s.objects) == 0 {
		return out, fmt.Errorf("%s holds no archive: check archive.to, and that the directory is mounted", a.o.Bucket.Address(""))
	}
	rows, kept := a.rows(), a.kept(s)
	offers := slices.DeleteFunc(s.open(rows, kept), func(o offer) bool {
		return o.flaw != nil || store != "" && cmp.Or(o.store, store) != store
	})
	days, taken := rowsByDay(rows), map[pieceID]bool{}
	if err := a.checkOneStore(offers, days); err != nil && store == "" {
		return out, err
	}
	offers = slices.DeleteFunc(offers, func(o offer) bool { // A restored store uploads some pieces again.
		again := taken[idOfRow(o.Row)]
		taken[idOfRow(o.Row)] = true
		return again
	})
	var added, removed []catalog.Piece
	for some := range slices.Chunk(offers, changeRows) {
		var add, remove []catalog.Piece
		for _, o := range some {
			add = append(add, o.Row)
			out.Added = append(out.Added, o.describe())
			for _, p := range days[idOfRow(o.Row).tenantDay] {
				if slices.Contains(o.Row.Replaces, p.Fingerprint) && !taken[idOfRow(p)] {
					remove, taken[idOfRow(p)] = append(remove, p), true
				}
			}
		}
		if !dryRun {
			if err := a.add(ctx, add, remove); err != nil {
				return Outcome{}, fmt.Errorf("%d of %d pieces are attached: %w", len(added), len(offers), err)
			}
		}
		added, removed = append(added, add...), append(removed, remove...)
	}
	out.Added = joinRanges(out.Added)
	out.Removed, out.Objects = a.describeRemoved(removed, StateReplaced)
	rest, _ := a.others(s, slices.Concat(rows, added), kept)
	out.Skipped = joinRanges(rest)
	return out, nil
}

// checkOneStore fails if a day would get different pieces from several stores, because one may be a clone with other samples.
func (a *Auditor) checkOneStore(offers []offer, listed map[tenantDay][]catalog.Piece) error {
	stores := map[pieceID][]string{}
	for _, o := range offers {
		stores[idOfRow(o.Row)] = append(stores[idOfRow(o.Row)], o.store)
	}
	common := map[tenantDay][]string{} // the stores that have all pieces so far
	for _, o := range offers {
		id := idOfRow(o.Row)
		before, seen := common[id.tenantDay]
		if o.store == "" { // A piece without objects has no trailer.
			continue
		}
		common[id.tenantDay] = slices.DeleteFunc(slices.Clone(stores[id]), func(store string) bool {
			return seen && !slices.Contains(before, store) || len(listed[id.tenantDay]) > 0 && !a.o.Continues(store)
		})
		if len(common[id.tenantDay]) == 0 {
			return fmt.Errorf("the store %s and %s have different pieces of %s for the tenant %s: %w",
				o.store, cmp.Or(strings.Join(before, ", "), "this one"), gap.TimeText(id.start), id.tenant, ErrStore)
		}
	}
	return nil
}

func (a *Auditor) add(ctx context.Context, add, remove []catalog.Piece) error {
	for _, p := range add {
		if err := a.o.Register(p.Tenant); err != nil {
			return err
		}
	}
	return a.o.Publish(ctx, catalog.Change{Add: add, Remove: remove})
}

// describeRemoved gives rows a state, or without one that of the last audit.
func (a *Auditor) describeRemoved(rows []catalog.Piece, state State) (ranges []Range, objects []string) {
	s := a.known()
	for _, p := range rows {
		one, _ := s.describe(p)
		one.State = cmp.Or(state, one.State)
		ranges = append(ranges, one)
		for _, o := range p.Objects {
			if a.o.Bucket != nil {
				objects = append(objects, a.o.Bucket.Address(o.Name))
			}
		}
	}
	return joinRanges(ranges), objects
}

// Forget removes the pieces of a tenant's days that lie wholly between two milliseconds. It sends no request to the bucket.
// It stores their gaps first, so that no answer is short in silence.
func (a *Auditor) Forget(ctx context.Context, tenant string, first, last int64, dryRun bool) (out Outcome, err error) {
	rows := slices.DeleteFunc(slices.Clone(a.rows()), func(p catalog.Piece) bool {
		return p.Tenant != tenant || p.Start < first || p.Start+p.Width-1 > last
	})
	out.Removed, out.Objects = a.describeRemoved(rows, "")
	if dryRun || len(rows) == 0 {
		return out, nil
	}
	start, end := out.Removed[0].Start, out.Removed[len(out.Removed)-1].End
	err = a.o.Lose(ctx, gap.Gap{
		Tenant: tenant, Cause: gap.Repair, Source: "archive " + strconv.FormatInt(start, 10), Min: start, Max: end - 1, Ordered: true,
		Text:   "varve archive forget has removed archived days",
		Advice: "If the bucket has their objects, run varve archive attach. Otherwise import the samples again. Then run varve gaps forget.",
	})
	for some := range slices.Chunk(rows, changeRows) {
		if err == nil {
			err = a.o.Publish(ctx, catalog.Change{Remove: some})
		}
	}
	return out, err
}
