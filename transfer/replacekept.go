package transfer

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// keptMax bounds the entries of a kept.
const keptMax = 4_000_000

// kept is what a replacement writes again because its file cannot hold it. The keys are encoded labels.
type kept struct {
	Starts    map[string][]startRun // in the order of time
	Markers   map[string][]int64
	Exemplars map[string][]listedExemplar
	entries   int
}

// startRun stands for successive samples with the same start timestamp.
type startRun struct{ First, Last, Start int64 }

func newKept() *kept {
	return &kept{Starts: map[string][]startRun{}, Markers: map[string][]int64{}, Exemplars: map[string][]listedExemplar{}}
}

// include takes the next stored sample of a series.
func (k *kept) include(key string, p point) {
	switch runs := k.Starts[key]; {
	case p.stale:
		k.Markers[key] = append(k.Markers[key], p.t)
		k.entries++
	case len(runs) > 0 && runs[len(runs)-1].Start == p.start:
		runs[len(runs)-1].Last = p.t
	case len(runs) > 0 || p.start != 0:
		k.Starts[key] = append(runs, startRun{p.t, p.t, p.start})
		k.entries++
	}
}

func (k *kept) checkRoom() error {
	if k.entries <= keptMax {
		return nil
	}
	return fmt.Errorf("a replacement keeps at most %d start timestamps, stale markers and exemplars: replace a shorter range", keptMax)
}

// loadKept returns nil if no run has left the file.
func loadKept(path string) (*kept, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	k := newKept()
	return k, errors.Join(gob.NewDecoder(f).Decode(k), f.Close())
}

// save writes the file whole or not at all.
func (k *kept) save(path string) error {
	f, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(gob.NewEncoder(f).Encode(k), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return syncName(path)
}

func startAt(runs []startRun, t int64) int64 {
	if i := sort.Search(len(runs), func(i int) bool { return runs[i].Last >= t }); i < len(runs) && runs[i].First <= t {
		return runs[i].Start
	}
	return 0
}

// startFiller gives the samples without a start timestamp the stored one.
type startFiller struct {
	Sink
	starts map[string][]startRun
}

func (s startFiller) Batch(b *series.Batch) error {
	b.Starts = append(b.Starts, make([]int64, len(b.Timestamps)-len(b.Starts))...)
	for i, row := range b.Rows {
		runs := s.starts[string(b.Labels(i))]
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			if !value.IsStaleNaN(b.Values[j]) {
				b.Starts[j] = cmp.Or(b.Starts[j], startAt(runs, b.Timestamps[j]))
			}
		}
		for j := row.Histograms.Start; j < row.Histograms.End; j++ {
			h := &b.Histograms[j]
			h.Start = cmp.Or(h.Start, startAt(runs, h.Timestamp))
		}
	}
	return s.Sink.Batch(b)
}

// completedFile is a file with what is kept. A last part has the stale markers and exemplars.
type completedFile struct {
	Source
	*kept
}

const keptPart = "kept"

func (f completedFile) Parts(ctx context.Context) ([]Part, error) {
	parts, err := f.Source.Parts(ctx)
	return append(slices.Clip(parts), Part{Name: "stale markers and exemplars", key: keptPart}), err
}

func (f completedFile) Read(ctx context.Context, part Part, to Sink) error {
	if part.key != keptPart {
		return f.Source.Read(ctx, part, startFiller{to, f.Starts})
	}
	pack := &packer{to: to}
	for key, times := range f.Markers {
		pack.beginEncoded(series.Labels(key))
		for _, t := range times {
			if err := pack.float(t, 0, math.Float64frombits(value.StaleNaN)); err != nil {
				return err
			}
		}
	}
	for key, all := range f.Exemplars {
		if err := pack.exemplars(series.Labels(key), all); err != nil {
			return err
		}
	}
	return pack.flush()
}
