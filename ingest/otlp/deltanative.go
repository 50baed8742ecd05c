package otlp

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/series"
)

// A native delta takes the first free millisecond from its own on. The memory knows the milliseconds after stream.unseen.
// The storage is asked about earlier ones: after a restart, in a new term, and for a late delta.

// likeness is what a stored sample tells of its delta. A retry has the same, but so may the delta of another sender.
type likeness struct {
	start        int64
	value, count uint64 // the bits of a float, or those of a histogram's sum and count
}

func newLikeness(start int64, value, count float64) likeness {
	return likeness{start, math.Float64bits(value), math.Float64bits(count)}
}

// neighbour is a stored sample that may be in the way of a delta.
type neighbour struct {
	at int64
	likeness
}

// neighbourhood is what the storage has of a series near the deltas of a request.
type neighbourhood struct {
	times   []int64     // of the deltas
	samples []neighbour // in order
	newest  int64       // No stored sample is later.
}

// placeDeltas gives each native delta of the request its millisecond.
func (d *Decoder) placeDeltas(ctx context.Context) error {
	b, x := d.dst, d.options.Deltas
	stored, err := d.readNeighbours(ctx)
	if err != nil {
		return err
	}
	for _, r := range d.deltas.rows {
		row, key, given := b.Rows[r.row], d.deltas.stored[r.row], delta{sample: sample{at: r.at}, id: r.id}
		var doubtful bool
		switch {
		case r.at > x.timeMax():
			d.refuseDelta(r, series.ReasonTooFarAhead, func() string { return x.problem(d.Tenant, series.ReasonTooFarAhead, given) })
		case r.stale:
		case row.Histograms.Len() == 0:
			i := row.Samples.Start
			b.Timestamps[i], doubtful = x.place(d.Tenant, key, given, newLikeness(b.StartOf(i), b.Values[i], 0), stored[string(key)])
			doubtful = doubtful && b.Values[i] != 0 // Empty buckets are often alike, and change no total.
		default:
			h := &b.Histograms[row.Histograms.Start]
			like := newLikeness(h.Start, h.Int.Sum, float64(h.Int.Count))
			h.Timestamp, doubtful = x.place(d.Tenant, key, given, like, stored[string(key)])
		}
		if doubtful {
			d.changed.presumedRetries++
		}
	}
	return nil
}

// readNeighbours reads the storage near those deltas for which the memory does not suffice.
func (d *Decoder) readNeighbours(ctx context.Context) (map[string]*neighbourhood, error) {
	x := d.options.Deltas
	if x.options.Read == nil {
		return nil, nil
	}
	all := map[string]*neighbourhood{}
	wanted := tail.Selection{From: math.MaxInt64, To: x.timeMax()}
	oldest := x.options.Now().Add(-resumeAgeMax).UnixMilli()
	for _, r := range d.deltas.rows {
		key := d.deltas.stored[r.row]
		if r.at < oldest || r.at > wanted.To || !x.lacksTime(d.Tenant, key, r.at) {
			continue
		}
		n := all[string(key)]
		if n == nil {
			if err := d.charge(tailBytes + len(key)); err != nil {
				return nil, err
			}
			n = &neighbourhood{newest: r.at - 1}
			all[string(key)] = n
			wanted.Series = append(wanted.Series, key)
		}
		n.times = append(n.times, r.at)
		wanted.From = min(wanted.From, r.at)
	}
	if len(all) == 0 {
		return nil, nil
	}
	var tooLarge error
	err := x.options.Read.Visit(ctx, d.Tenant, wanted, func(key string, it chunkenc.Iterator) error {
		all[key].read(it)
		tooLarge = d.charge(cap(all[key].samples) * int(unsafe.Sizeof(neighbour{})))
		return tooLarge
	})
	if err != nil {
		return nil, cmp.Or(tooLarge, fmt.Errorf("%w: %w", ErrSumsUnread, err))
	}
	return all, nil
}

// read keeps the samples that follow a delta closely, or follow such a sample at once.
// A millisecond between them may belong to a delta that is not stored yet.
func (n *neighbourhood) read(it chunkenc.Iterator) {
	slices.Sort(n.times)
	n.samples = n.samples[:0]
	ahead, until := n.times, int64(never)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		at := it.AtT()
		n.newest = max(n.newest, at)
		for ; len(ahead) > 0 && ahead[0] <= at; ahead = ahead[1:] {
			until = max(until, ahead[0]+piecesMax)
		}
		if at > until {
			continue
		}
		until = max(until, at+1)
		if kind == chunkenc.ValFloat {
			_, v := it.At()
			n.samples = append(n.samples, neighbour{at, newLikeness(it.AtST(), v, 0)})
		} else {
			_, h := it.AtFloatHistogram(nil)
			n.samples = append(n.samples, neighbour{at, newLikeness(it.AtST(), h.Sum, h.Count)})
		}
	}
}

// lacksTime reports whether the storage may have samples from a time on that the memory has not, although there is room.
func (x *Deltas) lacksTime(tenant series.TenantID, key series.Labels, at int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.findLocked(tenant, key); s != nil {
		return at <= s.unseen
	}
	return !x.fullLocked(tenant, key)
}

// place is stream.separate for a series that may be new. stored is nil if the storage was not asked.
func (x *Deltas) place(tenant series.TenantID, key series.Labels, d delta, like likeness, stored *neighbourhood) (int64, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.findLocked(tenant, key)
	if s == nil {
		if x.fullLocked(tenant, key) {
			return d.at, false
		}
		s = x.beginLocked(tenant, key)
		s.unseen = x.options.Now().UnixMilli()
		if stored != nil {
			s.unseen = stored.newest
		}
	}
	defer x.chargeLocked(s)
	var samples []neighbour
	if stored != nil {
		samples = stored.samples
	}
	return s.separate(d, like, samples, x.piecesMaxLocked(s))
}

// separate returns the first millisecond, from its own on, that no other delta has.
// It is doubtful if it has a stored sample that is like the delta. Only one delta is taken for the retry of that sample.
func (s *stream) separate(d delta, like likeness, stored []neighbour, limit int) (at int64, doubtful bool) {
	if i, again := s.find(d); again {
		return s.pieces[i].at, false
	}
	at = d.at
	for next := s.index(at); ; at++ {
		if next < len(s.pieces) && s.pieces[next].at == at {
			next++
			continue
		}
		i, taken := slices.BinarySearchFunc(stored, at, func(n neighbour, at int64) int { return cmp.Compare(n.at, at) })
		if !taken || stored[i].likeness == like {
			s.keep(piece{id: d.id, own: d.at, at: at}, limit)
			return at, taken
		}
	}
}
