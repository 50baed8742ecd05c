package head

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
)

// Series is what a frozen epoch holds of one series.
type Series struct {
	Ref index.Ref
	// Open is the chunk of in-order floats; its Count may be 0. Its bytes are
	// valid until the next call of the walk.
	Open chunks.Chunk
	// Start is the start timestamp of all samples of Open, which its bytes do not have.
	Start int64
	// Extra are the other samples, joined and ascending in time.
	Extra []chunks.Sample
	// Exemplars are in order of arrival.
	Exemplars []Exemplar
}

// Series calls visit for every series that has something, in order of
// reference. The epoch must be frozen.
func (e *Epoch) Series(visit func(*Series) error) error {
	var out Series
	var buffer []byte
	for number, s := range *e.stripes.Load() {
		if s == nil {
			continue
		}
		for i := range s.open {
			s.mu.Lock()
			found := s.series(e, uint32(i), &out, &buffer)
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

func (s *stripe) series(e *Epoch, position uint32, out *Series, buffer *[]byte) bool {
	if s.open[position].count == 0 && s.extra[uint16(position)] == nil {
		return false
	}
	out.Open = chunks.Chunk{Encoding: chunks.EncFloat}
	if c := &s.open[position]; c.count > 0 {
		out.Open, *buffer, _ = c.copy(&e.pages, always, (*buffer)[:0]) // whole chunks are not decoded
	}
	s.fillOthers(e, position, out)
	return true
}

// fillOthers sets all of out but its reference and its open chunk.
func (s *stripe) fillOthers(e *Epoch, position uint32, out *Series) {
	out.Start = s.startOf(position)
	out.Extra, out.Exemplars = nil, nil
	if x := s.extra[uint16(position)]; x != nil {
		out.Extra, out.Exemplars = x.joined(e), x.exemplars
	}
}
