package transfer

import (
	"context"
	"math"

	"github.com/varve-db/varve/series"
)

// fileTurn is what a file has of some times.
type fileTurn struct {
	Source
	times reach
}

// turnOf returns what a turn writes of a file. An exemplar may lie outside the whole range, and goes with the nearest turn.
func turnOf(file Source, turn, whole reach) Source {
	if turn == whole {
		return file
	}
	if turn.min == whole.min {
		turn.min = math.MinInt64
	}
	if turn.max == whole.max {
		turn.max = math.MaxInt64
	}
	return fileTurn{file, turn}
}

func (f fileTurn) Read(ctx context.Context, part Part, to Sink) error {
	sink := &turnSink{Sink: to, times: f.times, samples: filteredSink{pack: packer{to: to}}}
	if err := f.Source.Read(ctx, part, sink); err != nil {
		return err
	}
	return sink.samples.pack.flush()
}

// turnSink passes the samples and exemplars of some times, and all metadata.
type turnSink struct {
	Sink
	times   reach
	samples filteredSink
}

func (s *turnSink) Batch(b *series.Batch) error {
	pack := &s.samples.pack
	pack.batch.Metadata = append(pack.batch.Metadata, b.Metadata...)
	for i, row := range b.Rows {
		pack.beginEncoded(b.Labels(i))
		if err := s.samples.packRow(b, row, func(p point) bool { return s.times.has(p.t) }); err != nil {
			return err
		}
		for j := row.Exemplars.Start; j < row.Exemplars.End; j++ {
			if e := b.Exemplars[j]; s.times.has(e.Timestamp) {
				if err := pack.room(1); err != nil {
					return err
				}
				pack.batch.AddEncodedExemplar(e.Timestamp, e.Value, b.ExemplarLabels(j))
			}
		}
	}
	return nil
}
