package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// renamedCopies is the Source of what a rename writes: samples and exemplars under their new labels.
type renamedCopies struct{ plan *rename }

func (c renamedCopies) Name() string { return selectorText(c.plan.filter.Selectors[0]) }
func (renamedCopies) Close() error   { return nil }

func (c renamedCopies) Parts(context.Context) ([]Part, error) {
	return daysOf(c.plan.preview.times.min, c.plan.preview.times.max), nil
}

func (c renamedCopies) Read(ctx context.Context, day Part, to Sink) error {
	if err := c.plan.copiesOf(ctx, day, true)(to); err != nil {
		return err
	}
	pack := &packer{to: to}
	if err := c.packExemplars(ctx, reach{day.from, day.to}, pack); err != nil {
		return fmt.Errorf("copy exemplars: %w", err)
	}
	return pack.flush()
}

func (c renamedCopies) packExemplars(ctx context.Context, times reach, pack *packer) error {
	form := url.Values{"query": {c.Name()}}
	setTime(form, "start", times.min)
	setTime(form, "end", times.max)
	var found []struct {
		SeriesLabels labels.Labels
		Exemplars    []struct {
			Labels    labels.Labels
			Value     model.SampleValue
			Timestamp model.Time
		}
	}
	err := c.plan.server.ask(ctx, "query_exemplars", form, &found)
	if errors.Is(err, io.ErrUnexpectedEOF) && times.min < times.max { // The response exceeds listBytesMax.
		middle := times.min + (times.max-times.min)/2
		if err := c.packExemplars(ctx, reach{times.min, middle}, pack); err != nil {
			return err
		}
		return c.packExemplars(ctx, reach{middle + 1, times.max}, pack)
	}
	if err != nil {
		return err
	}
	for _, one := range found {
		s := c.plan.selected[labelsKey(one.SeriesLabels)]
		if s == nil || s.as == nil {
			continue
		}
		pack.beginEncoded(s.as)
		for _, e := range one.Exemplars {
			if err := pack.room(1); err != nil {
				return err
			}
			pack.batch.AddEncodedExemplar(int64(e.Timestamp), float64(e.Value), series.AppendLabels(nil, e.Labels))
		}
	}
	return nil
}
