package compact

import (
	"context"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/tsdb/block"
)

// Copy takes the place of Plan and Run for one sealed input. It copies the input's bytes without
// what o names, and asks no Taker. The Writer must have the input's slices.
func (s *Merge) Copy(ctx context.Context, o block.Omission) (g block.Generation, err error) {
	defer Guard(&err)
	s.Pace.Bound(ctx, s.Writer, 1)
	in := &s.Inputs[0]
	s.Pace.env.Sealing.begin(s.Pace.started, uint64(in.Series()), in.Held.Flushes[0].Samples)
	if err := s.step(ctx); err != nil {
		return g, err
	}
	if err := s.Writer.Copy(in.Reader, o, func(series, samples int) error { return s.advance(ctx, series, samples) }); err != nil {
		return g, err
	}
	return s.finish()
}

// Visit shows the Taker some series, merged as in Run, and needs no Writer. Selected has the
// ordinals for each input.
func (s *Merge) Visit(ctx context.Context, selected []*roaring.Bitmap) (err error) {
	defer Guard(&err)
	defer s.Pace.env.Sealing.End()
	return s.addSeries(ctx, selected)
}
