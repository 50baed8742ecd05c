package archive

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/tsdb/need"
)

// State says how some days stand.
type State string

// The states.
const (
	StateArchived   State = "archived"
	StateWaiting    State = "waiting"    // It is due, and this node still has it.
	StateLost       State = "lost"       // The catalog has it, and a needed object cannot be read.
	StateExpired    State = "expired"    // The bucket has objects that the retention does not keep.
	StateUnlisted   State = "unlisted"   // The bucket has a piece that the catalog lacks.
	StateIncomplete State = "incomplete" // Such a piece lacks an object.
	StateReplaced   State = "replaced"   // The bucket has objects from before a deletion.
	StateUnfinished State = "unfinished" // The bucket has objects of an upload that no catalog has taken.
)

// unfinishedAfter is the age from which an object without a receipt is no upload under way.
const unfinishedAfter = 24 * time.Hour

// Range is neighbouring days of a tenant in one state.
type Range struct {
	State  State  `json:"state"`
	Tenant string `json:"tenant"`
	Start  int64  `json:"start"` // milliseconds
	End    int64  `json:"end"`   // exclusive
	Days   int    `json:"days"`  // partitions
	Bytes  int64  `json:"bytes"`
	Store  string `json:"store,omitempty"`
	Host   string `json:"host,omitempty"` // those that have uploaded the days
	Reason string `json:"reason,omitempty"`
}

// Times returns the first and the last day, as --start and --end take them.
func (r Range) Times() string {
	if day := lifecycleDay.Milliseconds(); r.Start%day != 0 || r.End%day != 0 {
		return gap.TimeText(r.Start) + " to " + gap.TimeText(r.End)
	}
	return time.UnixMilli(r.Start).UTC().Format(time.DateOnly) + " to " + time.UnixMilli(r.End-1).UTC().Format(time.DateOnly)
}

// Remark returns who has uploaded the days, and the reason of their state.
func (r Range) Remark() string {
	if r.Store == "" {
		return r.Reason
	}
	return strings.TrimSuffix(fmt.Sprintf("store %s on %s: %s", r.Store, r.Host, r.Reason), ": ")
}

// Report is the data of GET /api/v1/status/archive.
type Report struct {
	To    string `json:"to"`
	After string `json:"after,omitempty"`
	// Directory says that To is no bucket, and so has no lifecycle rules.
	Directory bool `json:"directory,omitempty"`
	// Days and Bytes are what the catalog has and the retention keeps. A day of several tenants counts once.
	Days    int       `json:"days"`
	Bytes   int64     `json:"bytes"`
	Audited time.Time `json:"audited,omitzero"`
	Error   string    `json:"error,omitempty"` // of the last audit
	Ranges  []Range   `json:"ranges"`
	// LateDays counts the archived days of which this node has late samples that are too few for an upload.
	LateDays int `json:"lateDays,omitempty"`
	// Clock says why days that look old enough are not due, while the node doubts its clock.
	Clock string `json:"clock,omitempty"`
	// Expiring describes the rules of the bucket that are shorter than the retention, and Lifecycle has those that fit.
	Expiring  []string  `json:"expiring,omitempty"`
	Lifecycle Lifecycle `json:"lifecycle,omitzero"`
	// Outliving explains each rule that is longer than the retention of its resolution.
	Outliving []string `json:"outliving,omitempty"`
	// Objects has the addresses of the lost, the replaced and the unfinished objects, and of the expired ones that may be removed.
	Objects map[State][]string `json:"objects,omitempty"`
}

// Report judges the last audit by the present catalog. It sends no request.
func (a *Auditor) Report() (r Report) {
	s, rows := a.known(), a.rows()
	kept := a.kept(s)
	r.Audited, r.Expiring = s.at.UTC(), s.expiring
	if err := a.failure.Load(); err != nil {
		r.Error = (*err).Error()
	}
	if clocks := a.o.Clocks(); a.o.Writes && !clocks.Settles.IsZero() {
		r.Clock = fmt.Sprintf("The node doubts its clock, which has jumped or was far ahead of the newest data at a start. "+
			"Until %s, days become due for the archive as if the time were %s.",
			clocks.Settles.UTC().Format(time.RFC3339), clocks.Believed.UTC().Format(time.RFC3339))
	}
	if a.o.Bucket != nil {
		r.Lifecycle, r.Outliving = a.lifecycle(s, rows)
		r.Directory = a.o.Bucket.IsDirectory()
	}
	if r.Directory {
		r.Outliving = nil
	}
	r.Ranges, r.Objects = a.others(s, rows, kept)
	if expired := a.removable(s, rows); len(expired) > 0 && r.Error == "" {
		r.Objects[StateExpired] = expired
	}
	starts := map[int64]bool{}
	for _, p := range rows {
		coarser := kept.lacksSource(p)
		if p.Objects = kept.objects(p); len(p.Objects) == 0 {
			continue
		}
		one, lost := s.describe(p)
		if coarser && one.State == StateArchived {
			one.Reason = "the bucket has removed the best source of a resolution that was added later, so queries read the other objects"
		}
		for _, name := range lost {
			r.Objects[StateLost] = append(r.Objects[StateLost], a.o.Bucket.Address(name))
		}
		if a.o.Bucket == nil {
			one.State, one.Reason = StateLost, ErrUnset.Error()
		}
		starts[p.Start] = true
		r.Bytes += one.Bytes
		r.Ranges = append(r.Ranges, one)
	}
	r.Days = len(starts)
	r.Ranges = joinRanges(append(r.Ranges, a.waiting(0)...))
	return r
}

// describe returns the state of a row, and the names of its lost objects.
func (s *survey) describe(p catalog.Piece) (one Range, lost []string) {
	one = rangeOf(p, StateArchived)
	for _, o := range p.Objects {
		if flaw := s.lost[o.Name]; flaw != nil {
			one.State, one.Reason = StateLost, flaw.Error()
			lost = append(lost, o.Name)
		}
	}
	return one, lost
}

// waiting returns the due days that this node has had for at least some time.
func (a *Auditor) waiting(least time.Duration) (days []Range) {
	for _, w := range a.o.Waiting() {
		if w.Waited >= least {
			day := Range{State: StateWaiting, Tenant: w.Tenant, Start: w.Start, End: w.End, Bytes: int64(w.Bytes), Reason: w.Reason.Error()}
			days = append(days, day)
		}
	}
	return days
}

// others describes what the bucket has and no query reads.
func (a *Auditor) others(s *survey, rows []catalog.Piece, kept keeping) (all []Range, addresses map[State][]string) {
	alive, days := map[pieceID]catalog.Piece{}, rowsByDay(rows)
	for _, p := range rows {
		alive[idOfRow(p)] = p
	}
	for _, o := range s.open(rows, kept) {
		alive[idOfRow(o.Row)] = o.Row
		all = append(all, o.describe())
	}
	addresses = map[State][]string{}
	for name, n := range s.names {
		id, o := idOfName(n), s.objects[name]
		one := Range{Tenant: n.Tenant, Start: n.Start, End: n.Start + a.o.Width, Bytes: o.Size}
		replaces := func(p catalog.Piece) bool { return slices.Contains(p.Replaces, n.Fingerprint) }
		p, isAlive := alive[id]
		if len(p.Objects) == 0 { // No row tells which other objects the piece has.
			p = a.alone(n)
		}
		switch {
		case !isAlive && slices.ContainsFunc(days[id.tenantDay], replaces):
			one.State = StateReplaced
		case kept.why(kept.remains(p), n.Resolution) == need.None:
			one.State, one.Reason = StateExpired, "past the retention for the resolution "+piece.Folder(n.Resolution)
		case !isAlive && !s.confirmed[id] && s.at.Sub(o.Changed) >= unfinishedAfter:
			one.State = StateUnfinished
		default:
			continue
		}
		if all = append(all, one); one.State != StateExpired {
			addresses[one.State] = append(addresses[one.State], a.o.Bucket.Address(name))
		}
	}
	for name, n := range s.temporary {
		if o := s.objects[name]; s.at.Sub(o.Changed) >= unfinishedAfter {
			all = append(all, Range{State: StateUnfinished, Tenant: n.Tenant, Start: n.Start, End: n.Start + a.o.Width, Bytes: o.Size})
			addresses[StateUnfinished] = append(addresses[StateUnfinished], a.o.Bucket.Address(name))
		}
	}
	for _, list := range addresses {
		slices.Sort(list)
	}
	return all, addresses
}

func (o offer) describe() Range {
	r := rangeOf(o.Row, StateUnlisted)
	r.Store, r.Host = o.store, o.host
	if o.flaw != nil {
		r.Reason = "cannot be attached: " + o.flaw.Error()
	}
	if errors.Is(o.flaw, bucket.ErrMissing) { // So no finding stays after a lost day is forgotten.
		r.State = StateIncomplete
	}
	return r
}

func rangeOf(p catalog.Piece, state State) Range {
	r := Range{State: state, Tenant: p.Tenant, Start: p.Start, End: p.Start + p.Width}
	for _, o := range p.Objects {
		r.Bytes += o.Size
	}
	return r
}

// joinRanges joins ranges of one day each. Several pieces of a day count as one day.
func joinRanges(days []Range) []Range {
	kind := func(a, b Range) int {
		return cmp.Or(cmp.Compare(a.State, b.State), cmp.Compare(a.Tenant, b.Tenant),
			cmp.Compare(a.Store, b.Store), cmp.Compare(a.Reason, b.Reason))
	}
	slices.SortStableFunc(days, func(a, b Range) int { return cmp.Or(kind(a, b), cmp.Compare(a.Start, b.Start)) })
	all := []Range{}
	for _, r := range days {
		if len(all) == 0 || kind(all[len(all)-1], r) != 0 || all[len(all)-1].End < r.Start {
			r.Days = 1
			all = append(all, r)
			continue
		}
		last := &all[len(all)-1]
		last.Bytes += r.Bytes
		if r.End > last.End {
			last.End = r.End
			last.Days++
		}
		if !slices.Contains(strings.Split(last.Host, ", "), r.Host) {
			last.Host += ", " + r.Host
		}
	}
	return all
}
