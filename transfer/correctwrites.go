package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// A correction learns in two steps that the server would refuse its series.
//
//  1. The plan asks a node, which knows the relabelling, its own disk and the series of its own shard.
//  2. If the tenant has limits or a disk has been full, Apply first writes a stale marker for each series. That
//     reaches all shards, and takes the series' place within the limits. A value at the same time wins over the marker.

// askedBytesMax bounds the labels of one request. The form's escapes may triple them.
const askedBytesMax = 128 << 10

// checkWritable takes step 1. Restricted credentials learn nothing.
func (c *corrector) checkWritable(ctx context.Context, left []labels.Labels) error {
	needed := map[string]int{}
	for len(left) > 0 {
		form := url.Values{}
		for size := 0; len(left) > 0 && size < askedBytesMax; left = left[1:] {
			text, _ := left[0].MarshalJSON() // Strings cannot fail.
			form.Add("series[]", string(text))
			size += len(text)
		}
		var reply struct {
			Refusal           string
			Relabels, Limited bool
			Quotas            map[string]struct{ Max, Have, New int }
		}
		if err := c.server.ask(ctx, "status/writable", form, &reply); err != nil && !errors.As(err, new(closedError)) {
			return fmt.Errorf("ask whether the server takes the series: %w", err)
		}
		if reply.Refusal != "" {
			return fmt.Errorf("%s. Nothing was changed", reply.Refusal)
		}
		for name, q := range reply.Quotas {
			needed[name] += q.New
			// At the limit, series that were refused so far would take the places that the deletion frees.
			if least := q.Have + max(needed[name], 1); least > q.Max {
				return fmt.Errorf("the tenant's limit %s is %d, and the command needs at least %d. Nothing was changed: "+
					"raise the limit, or correct fewer series at a time", name, q.Max, least)
			}
		}
		c.mayBeRefused = c.mayBeRefused || reply.Limited
		if !reply.Relabels && !reply.Limited {
			break
		}
	}
	return nil
}

// reserve takes step 2. Each marker has a time at which its series has or gets a value.
func (c *corrector) reserve(ctx context.Context, all markers) error {
	if !c.mayBeRefused {
		return nil
	}
	if err := c.write(ctx, all); err != nil {
		return fmt.Errorf("try whether the server takes the series: %w. No value was changed", err)
	}
	return nil
}

// markers is a Source of stale markers. It has their times by encoded labels.
type markers map[string]int64

func (markers) Name() string { return "stale markers" }
func (markers) Close() error { return nil }

func (m markers) Parts(context.Context) ([]Part, error) { return []Part{{Name: m.Name()}}, nil }

func (m markers) Read(_ context.Context, _ Part, to Sink) error {
	pack := &packer{to: to}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		pack.beginEncoded(series.Labels(key))
		if err := pack.float(m[key], 0, math.Float64frombits(value.StaleNaN)); err != nil {
			return err
		}
	}
	return pack.flush()
}
