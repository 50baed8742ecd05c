//go:build e2e

package storm

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"
)

func sample(metric, label, value string, at int64, v float64) prompb.TimeSeries {
	return prompb.TimeSeries{
		Labels:  []prompb.Label{{Name: "__name__", Value: metric}, {Name: label, Value: value}},
		Samples: []prompb.Sample{{Timestamp: at, Value: v}},
	}
}

func (n *node) remoteWrite(ctx context.Context, series ...prompb.TimeSeries) error {
	return n.remoteWriteTo(ctx, "/api/v1/write", series...)
}

func (n *node) remoteWriteTo(ctx context.Context, path string, series ...prompb.TimeSeries) error {
	raw, err := (&prompb.WriteRequest{Timeseries: series}).Marshal()
	if err == nil {
		_, err = n.call(ctx, http.MethodPost, path, string(snappy.Encode(nil, raw)),
			"Content-Type", "application/x-protobuf", "Content-Encoding", "snappy")
	}
	return err
}

// onItsWay matches the warnings of what the other region has yet to deliver.
var onItsWay = regexp.MustCompile("a gap is being copied|has yet to carry out a deletion|has not delivered its newest samples")

// causeOnItsWay matches the same gaps in a filtered answer, which names only their causes.
var causeOnItsWay = regexp.MustCompile(`the cause is "(cut|refill)"`)

// matrix asks a query, and returns its values by time in milliseconds and by the label lane.
// A warning says that the answer lacks something, which a cluster must not let happen.
func (n *node) matrix(ctx context.Context, path string) (map[int64]map[string]float64, error) {
	var answer struct {
		Warnings []string
		Data     struct {
			Result []struct {
				Metric struct{ Lane string }
				Values [][2]any
			}
		}
	}
	if err := n.decode(ctx, http.MethodGet, path, "", &answer); err != nil {
		return nil, err
	}
	// The ledgers know which samples may still be on their way from the other region. Only tests with
	// regions delete series, and none of those that a ledger has.
	if warned, accepted := ctx.Value(warnedKey{}).(*atomic.Bool); accepted {
		warned.CompareAndSwap(false, len(answer.Warnings) > 0)
	} else if slices.ContainsFunc(answer.Warnings, func(w string) bool {
		return n.region == "" || !onItsWay.MatchString(w) && !causeOnItsWay.MatchString(w)
	}) {
		return nil, wrongf("%s warns: %q", path, answer.Warnings)
	}
	points := map[int64]map[string]float64{}
	for _, series := range answer.Data.Result {
		for _, point := range series.Values {
			at, _ := point[0].(float64)
			value, err := strconv.ParseFloat(fmt.Sprint(point[1]), 64)
			if err != nil {
				return nil, wrongf("%s answers %v", path, point)
			}
			ms := int64(math.Round(at * 1000))
			if points[ms] == nil {
				points[ms] = map[string]float64{}
			}
			points[ms][series.Metric.Lane] = value
		}
	}
	return points, nil
}

func seconds(ms int64) string { return fmt.Sprintf("%d.%03d", ms/1000, ms%1000) }

// samplesDoor sends small requests by remote write. With one shard each is there whole or not at all.
func samplesDoor(s *storm) *door {
	base := time.Now().Add(-time.Hour).UnixMilli()
	// All requests have one series, every fifth has another, and some have one of their own.
	lanes := func(id int) map[string]float64 {
		values := map[string]float64{"all": float64(id), strconv.Itoa(id % 5): -float64(id) / 3}
		if id%10 == 0 {
			values[fmt.Sprint("new ", id)] = float64(id) + 0.5
		}
		return values
	}
	return numberedDoor("samples", 400*time.Millisecond, shelf{
		parted: s.sharded,
		put: func(ctx context.Context, n *node, id int) error {
			var series []prompb.TimeSeries
			for lane, v := range lanes(id) {
				series = append(series, sample("storm_number", "lane", lane, base+int64(id), v))
			}
			return n.remoteWrite(ctx, series...)
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			query := url.QueryEscape(fmt.Sprintf("storm_number[%dms]", pageSize))
			points, err := n.matrix(ctx, "/api/v1/query?query="+query+"&time="+seconds(base+int64(from+pageSize-1)))
			for at, values := range points {
				id := int(at - base)
				if maps.Equal(values, lanes(id)) {
					found = append(found, id)
					continue
				}
				for lane, v := range values {
					if want, sent := lanes(id)[lane]; !sent || v != want {
						return nil, wrongf("request %d has %v, not %v", id, values, lanes(id))
					}
				}
				found = append(found, inPart(id))
			}
			return found, err
		},
	})
}

// sitesDoor has two sites write one series in turn. Only extra_label keeps their writes and their reads apart.
func sitesDoor(*storm) *door {
	const sites = 2
	base := time.Now().Add(-time.Hour).UnixMilli()
	query := url.QueryEscape(fmt.Sprintf("storm_site[%dms]", pageSize))
	return numberedDoor("sites", time.Second, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			path := fmt.Sprint("/api/v1/write?extra_label=site=", id%sites)
			return n.remoteWriteTo(ctx, path, sample("storm_site", "site", "own", base+int64(id), float64(id)))
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			end := seconds(base + int64(from+pageSize-1))
			for site := range sites {
				points, err := n.matrix(ctx, fmt.Sprintf("/api/v1/query?query=%s&time=%s&extra_label=site=%d", query, end, site))
				if err != nil {
					return nil, err
				}
				for at, values := range points {
					id := int(at - base)
					if id%sites != site || values[""] != float64(id) {
						return nil, wrongf("site %d reads %v of request %d", site, values, id)
					}
					found = append(found, id)
				}
			}
			return found, nil
		},
	})
}

// historyDoor sends many series for a day long ago, which a shorter retention would drop.
func historyDoor(s *storm) *door {
	base := time.Now().Truncate(24 * time.Hour).Add(-40 * 24 * time.Hour)
	return numberedDoor("history", 3*time.Second, s.block("storm_history", 500, 1, base, time.Second))
}

// block stores each write as one sample in so many series, a step after the last. The writes take
// turns among some groups of series.
func (s *storm) block(metric string, width, groups int, begin time.Time, every time.Duration) shelf {
	base := begin.UnixMilli()
	step := every.Milliseconds()
	query := url.QueryEscape(fmt.Sprintf("sum(sum_over_time(%s[%dms]))", metric, step))
	return shelf{
		parted: s.sharded,
		put: func(ctx context.Context, n *node, id int) error {
			series := make([]prompb.TimeSeries, width)
			for i := range series {
				series[i] = sample(metric, "i", strconv.Itoa(id%groups*width+i), base+int64(id)*step, float64((id+1)*(i+1)))
			}
			return n.remoteWrite(ctx, series...)
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			start := base + int64(from)*step
			points, err := n.matrix(ctx, "/api/v1/query_range?step="+seconds(step)+"&query="+query+
				"&start="+seconds(start)+"&end="+seconds(start+(pageSize-1)*step))
			for at, values := range points {
				id := int((at - base) / step)
				switch want := float64((id + 1) * width * (width + 1) / 2); {
				case values[""] == want:
					found = append(found, id)
				case values[""] > want:
					return nil, wrongf("the samples of request %d add up to %v, not %v", id, values[""], want)
				default:
					found = append(found, inPart(id))
				}
			}
			return found, err
		},
	}
}
