package archive

import (
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/need"
)

// forever is the time for which data without an expiry is kept.
const forever time.Duration = math.MaxInt64

// keeping asks need.Of about pieces, for one policy at one moment.
type keeping struct {
	policy retention.Policy
	now    time.Time
	listed map[string]s3client.Object // what an audit has seen in the bucket; may be nil
}

func widthOf(resolution uint8) time.Duration { return block.ID{Resolution: resolution}.WindowWidth() }

func dayOf(p catalog.Piece) need.Day {
	generations := make([]block.Generation, len(p.Objects))
	for i, o := range p.Objects {
		generations[i] = block.Generation{ID: block.ID{Resolution: o.Resolution}, Flushes: []block.Summary{o.Summary}}
	}
	return need.Archived(generations)
}

// planned returns p with the objects that an upload of generations would make. They have no names.
func planned(p catalog.Piece, generations []block.Generation) catalog.Piece {
	p.Objects = make([]catalog.Object, len(generations))
	for i, g := range generations {
		p.Objects[i].Resolution = g.ID.Resolution
		if len(g.Flushes) > 0 {
			p.Objects[i].Summary = g.Flushes[0]
		}
	}
	return p
}

// why says why a piece's object of a resolution is needed.
func (k keeping) why(p catalog.Piece, resolution uint8) need.Reason {
	day := dayOf(p)
	lasts := func(width time.Duration) bool {
		return k.policy.Keeps(p.Tenant, retention.Resolution(width), p.Start+p.Width, k.now)
	}
	return need.Of(day, widthOf(resolution), day.Policy(k.policy.Promised(p.Tenant), lasts))
}

// longest returns how long the policy keeps a width for some series of a tenant.
func (k keeping) longest(tenant string, width time.Duration) time.Duration {
	if keep := k.policy.Longest(tenant, retention.Resolution(width)); keep > 0 {
		return keep
	}
	return forever
}

// term returns how long after the end of its day an object is needed, and which width it serves last.
func (k keeping) term(p catalog.Piece, resolution uint8) (keep, serves time.Duration) {
	day, promised, own := dayOf(p), k.policy.Promised(p.Tenant), widthOf(resolution)
	keep, serves = k.longest(p.Tenant, own), own
	for _, width := range day.Widths(promised) {
		alone := func(other time.Duration) bool { return other == width }
		if longer := k.longest(p.Tenant, width); longer > keep && need.Of(day, own, day.Policy(promised, alone)) != need.None {
			keep, serves = longer, width
		}
	}
	return keep, serves
}

// remains returns a piece without the objects that the bucket has removed after their own retention. A width that is
// added later is then read from the others, as on a disk. If no other object is left, the piece stays whole: it is lost.
func (k keeping) remains(p catalog.Piece) catalog.Piece {
	present := func(o catalog.Object) bool {
		listed, found := k.listed[o.Name]
		return found && !listed.Cold
	}
	if !slices.ContainsFunc(p.Objects, present) {
		return p
	}
	removed := func(o catalog.Object) bool { return !present(o) && k.why(p, o.Resolution) != need.Kept }
	p.Objects = slices.DeleteFunc(slices.Clone(p.Objects), removed)
	return p
}

// lacksSource reports whether remains leaves out an object that would be needed.
func (k keeping) lacksSource(p catalog.Piece) bool {
	left := k.remains(p).Objects
	return slices.ContainsFunc(p.Objects, func(o catalog.Object) bool {
		isLeft := slices.ContainsFunc(left, func(other catalog.Object) bool { return other.Name == o.Name })
		return !isLeft && k.why(p, o.Resolution) != need.None
	})
}

// objects returns those of a piece that a query may read.
func (k keeping) objects(p catalog.Piece) []catalog.Object {
	p = k.remains(p)
	return slices.DeleteFunc(slices.Clone(p.Objects), func(o catalog.Object) bool { return k.why(p, o.Resolution) == need.None })
}

func (k keeping) expired(p catalog.Piece) bool { return len(p.Objects) > 0 && len(k.objects(p)) == 0 }

func keepText(keep time.Duration) string {
	if keep == forever {
		keep = 0
	}
	return retention.KeepText(keep)
}
