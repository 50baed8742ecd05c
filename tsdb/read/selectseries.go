package read

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// selectSeries finds the series that satisfy ms and may have samples in
// [mint, maxt].
func (q *Querier) selectSeries(ctx context.Context, mint, maxt int64, ms []*labels.Matcher) (*selection, error) {
	b := selectionBuilder{q: q, ctx: ctx, budget: series.BudgetFrom(ctx)}
	prepared, text := index.Prepare(ms), matchersText(ms)
	for i := range q.readers {
		if !slices.ContainsFunc(q.readers[i].flushes, func(f block.Summary) bool { return f.MinTime <= maxt && f.MaxTime >= mint }) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := q.tolerate(b.addReader(i, prepared, text), q.readers[i].held.ID, DamagedIndex); err != nil {
			return nil, err
		}
		b.endList()
	}
	if err := b.addMemory(q.matching(q.memory(mint, maxt), mint, maxt, ms), text); err != nil {
		return nil, err
	}
	b.endList()
	entries, err := b.merged()
	if err != nil {
		return nil, err
	}
	return &selection{entries: q.expire(entries, mint, maxt)}, nil
}

// chargeSeries is after how many series the budget and the context are looked at.
const chargeSeries = 128

// merged merges the lists, neighbours first: days mostly have the same series.
func (b *selectionBuilder) merged() ([]entry, error) {
	b.addAgain()
	b.stackAlike()
	for len(b.lists) > 1 {
		half := b.lists[:0]
		for i := 0; i < len(b.lists); i += 2 {
			if i+1 == len(b.lists) {
				half = append(half, b.lists[i])
				continue
			}
			if err := b.ctx.Err(); err != nil {
				return nil, err
			}
			half = append(half, b.merge(b.lists[i], b.lists[i+1]))
		}
		b.lists = half
	}
	if len(b.lists) == 0 {
		return nil, nil
	}
	return b.lists[0], b.charge(len(b.lists[0]))
}

// stackAlike makes one list of neighbours that have the same series.
func (b *selectionBuilder) stackAlike() {
	alike := func(x, y []entry) bool {
		return slices.EqualFunc(x, y, func(e, o entry) bool { return labels.Equal(e.labels, o.labels) })
	}
	out := b.lists[:0]
	for rest := b.lists; len(rest) > 0; {
		n, places := 1, 0
		for n < len(rest) && alike(rest[0], rest[n]) {
			n++
		}
		if n > 1 {
			for _, list := range rest[:n] {
				for i := range list {
					places += len(list[i].rows)
				}
			}
			stack(rest[:n], make([]rowPlace, 0, places))
		}
		out = append(out, rest[0])
		rest = rest[n:]
	}
	b.lists = out
}

// stack adds to the first list the places of the others, in the memory of rows.
func stack(lists [][]entry, rows []rowPlace) {
	for i := range lists[0] {
		e, from := &lists[0][i], len(rows)
		for _, list := range lists {
			rows, e.ref = append(rows, list[i].rows...), max(e.ref, list[i].ref)
		}
		e.rows = rows[from:len(rows):len(rows)]
	}
}

// merge merges two lists; the places of x come first.
func (b *selectionBuilder) merge(x, y []entry) []entry {
	out := make([]entry, 0, max(len(x), len(y)))
	for len(x) > 0 && len(y) > 0 {
		switch c := labels.Compare(x[0].labels, y[0].labels); {
		case c < 0:
			out, x = append(out, x[0]), x[1:]
		case c > 0:
			out, y = append(out, y[0]), y[1:]
		default:
			out = append(out, x[0])
			b.join(&out[len(out)-1], &y[0])
			x, y = x[1:], y[1:]
		}
	}
	return append(append(out, x...), y...)
}

// matchersText names matchers, as long as their order is the same.
func matchersText(ms []*labels.Matcher) string {
	var text strings.Builder
	for _, m := range ms {
		text.WriteString(m.String())
		text.WriteByte(',')
	}
	return text.String()
}

// addReader adds the series of a generation; text stands for ms.
func (b *selectionBuilder) addReader(reader int, ms []index.Matcher, text string) error {
	r := &b.q.readers[reader]
	if kept := r.Selected(text); kept != nil {
		return b.addKept(reader, kept)
	}
	found, pending, err := r.Match(ms)
	if err != nil {
		return err
	}
	ordinals := found.ToArray()
	if len(pending) == 0 {
		b.list = make([]entry, 0, len(ordinals))
	}
	places := make([]rowPlace, len(ordinals)) // one allocation for all entries
	err = r.Labels(ordinals, func(i int, ls series.Labels) error {
		if i%4096 == 4095 {
			if err := b.ctx.Err(); err != nil {
				return err
			}
		}
		if !block.Accepts(pending, ls) {
			return nil
		}
		places[i] = rowPlace{reader: int32(reader), ordinal: ordinals[i]}
		return b.add(ls, entry{rows: places[i : i+1 : i+1]})
	})
	if err == nil && r.Keeps(len(b.list)) {
		b.keep(r, text)
	}
	return err
}

// keep keeps the list, which is all that text selects of a generation.
func (b *selectionBuilder) keep(r *generationReader, text string) {
	order(b.list) // buckets are not: their numbers are in the order of bounds
	s := &block.Selected{Ordinals: make([]uint32, len(b.list)), Labels: make([]labels.Labels, len(b.list))}
	for i := range b.list {
		s.Ordinals[i], s.Labels[i] = b.list[i].rows[0].ordinal, b.list[i].labels
	}
	kept := r.Keep(text, s)
	for i := range b.list {
		b.list[i].rows[0].newest = kept.NewestAt(i)
	}
}

// addKept adds the series of a generation that were selected before.
func (b *selectionBuilder) addKept(reader int, kept *block.Selected) error {
	same := func(e entry, ls labels.Labels) bool { return labels.Equal(e.labels, ls) }
	if n := len(b.lists); n > 0 && slices.EqualFunc(b.lists[n-1], kept.Labels, same) {
		b.again = append(b.again, keptPlaces{int32(reader), kept})
		return nil
	}
	b.list = make([]entry, 0, len(kept.Ordinals))
	places := make([]rowPlace, len(kept.Ordinals))
	for i, ordinal := range kept.Ordinals {
		places[i] = rowPlace{int32(reader), ordinal, kept.NewestAt(i)}
		if err := b.append(entry{labels: kept.Labels[i], rows: places[i : i+1 : i+1]}); err != nil {
			return err
		}
	}
	return nil
}
