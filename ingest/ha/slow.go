package ha

import (
	"bytes"
	"math"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/varve-db/varve/ingest/remotewrite"
)

// shrinkSlow replaces the requests that wait only for slow series by their open samples. Such a sample may wait
// for half of its interval, and the whole requests of that time would fill the buffer.
func (r *round) shrinkSlow() {
	for _, part := range r.parts {
		if part.slow || len(part.open) == 0 || !r.isLate(r.now.Sub(part.arrived)) {
			continue
		}
		r.mu.Lock()
		spent := r.spentLocked(part.held)
		r.mu.Unlock()
		if !spent {
			continue
		}
		small, err := r.openPart(part.held)
		if err != nil { // The request waits as it is.
			continue
		}
		r.mu.Lock()
		if i := slices.Index(part.sender.buffer, part.held); i >= 0 {
			r.releaseLocked(part.sender, part.held)
			r.takeLocked(part.sender, small.bytes())
			part.sender.buffer[i] = small
			small.trimmed = part.trimmed
		}
		r.mu.Unlock()
	}
}

// openPart returns a request with the open samples of h, and the exemplars of their series.
func (t *Tracker) openPart(h *held) (*held, error) {
	w := t.workers.Get().(*worker)
	defer t.putWorker(w)
	if err := t.unpack(w, h.request(), func(from source) { w.plain = from.extract(w.plain[:0]) }); err != nil {
		return nil, err
	}
	charged, err := t.decode(w, h.Version, w.plain, true)
	defer t.options.Memory.Give(int64(charged))
	if err != nil {
		return nil, err
	}
	small := &held{head: h.head, owner: h.owner, arrived: h.arrived, slow: true}
	small.Group = remotewrite.Group{Pair: h.Pair, Replica: h.Replica, Oldest: math.MaxInt64, Newest: math.MinInt64}
	small.keepOpen(w, h.open)
	encode := remotewrite.AppendV1
	if h.Version == 2 {
		encode = remotewrite.AppendV2
	}
	w.packed = encode(w.packed[:0], &w.batch)
	small.snappy = bytes.Clone(s2.EncodeSnappy(nil, w.packed))
	return small, nil
}

// keepOpen leaves only the samples with these stamps in w's batch, and describes the rest of the batch in h.
func (h *held) keepOpen(w *worker, stamps []remotewrite.Stamp) {
	open, wanted := map[remotewrite.Stamp]bool{}, map[uint64]bool{}
	for _, s := range stamps {
		open[s] = true
		wanted[s.Series] = true
	}
	w.hashRows()
	b, kept := &w.batch, 0
	for i, row := range b.Rows {
		row = keepSamples(b, row, func(s sample) bool {
			stamp := remotewrite.Stamp{Series: w.hashes[i], At: s.at, Stale: s.stale()}
			if open[stamp] {
				h.open = append(h.open, stamp)
				h.Oldest = min(h.Oldest, s.at)
				h.Newest = max(h.Newest, s.at)
			}
			return open[stamp]
		})
		if wanted[w.hashes[i]] && !isEmpty(row) {
			h.Samples += row.Samples.Len()
			h.Histograms += row.Histograms.Len()
			h.Exemplars += row.Exemplars.Len()
			b.Rows[kept] = row
			kept++
		}
	}
	h.oldest = h.Oldest
	b.Rows = b.Rows[:kept]
	b.Metadata = b.Metadata[:0] // The elected replica has sent these series before.
}
