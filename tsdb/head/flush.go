package head

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
)

// Series is what a frozen epoch holds of one series.
type Series struct {
	Ref index.Ref
	// Open is the chunk of in-order floats; its Count may be 0. Only Cut gives its bytes.
	Open chunks.Chunk
	// Starts belong to Open.
	Starts Starts
	// Extra are the other samples, joined and ascending in time.
	Extra []chunks.Sample
	// Exemplars are in order of arrival.
	Exemplars []Exemplar
}

// Series calls visit for every series that has something, in order of
// reference. The epoch must be frozen.
func (e *Epoch) Series(visit func(*Series) error) error {
	var out Series
	for number, s := range *e.stripes.Load() {
		if s == nil {
			continue
		}
		for i := range s.open {
			s.mu.Lock()
			found := s.series(e, uint32(i), &out)
			s.mu.Unlock()
			if found {
				out.Ref = index.Ref(number*index.PageRefs + i)
				if err := visit(&out); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *stripe) series(e *Epoch, position uint32, out *Series) bool {
	if s.open[position].count == 0 && s.extra[position] == nil {
		return false
	}
	out.Open = chunks.Chunk{Encoding: chunks.EncFloat}
	if c := &s.open[position]; c.count > 0 {
		out.Open = chunks.Chunk{Encoding: chunks.EncFloat, Count: int(c.count), MinTime: c.minTime, MaxTime: c.state.Time}
	}
	s.fillOthers(e, position, out)
	return true
}

// fillOthers sets all of out but its reference and its open chunk.
func (s *stripe) fillOthers(e *Epoch, position uint32, out *Series) {
	out.Starts = s.startsOf(position)
	out.Extra, out.Exemplars = nil, nil
	if x := s.extra[position]; x != nil {
		out.Extra, out.Exemplars = x.joined(e), x.exemplars
	}
}
