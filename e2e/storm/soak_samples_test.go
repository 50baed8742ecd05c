//go:build e2e

package storm

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	scrapeEvery = 15 * time.Second
	// historyPartitions have ended before the run, and outlast it. One more lies before them, and expires.
	historyPartitions = 12
	// historyLanes divide the series, so that a query reads a part of a partition.
	historyLanes = 16
	// sampleBytes is less than a random value takes on disk.
	sampleBytes = 6
)

// history is the ended partitions of the soak. Its values are random between 1 and 2, so they do not
// compress, and a sum shows one sample that is lost or doubled.
type history struct {
	series int       // of each partition
	begin  time.Time // of the partitions that last. The one before expires.
	// expiring is the time at the end of that partition in which it has samples.
	expiring  time.Duration
	retention time.Duration
	sums      [historyPartitions][historyLanes]float64
}

// newHistory plans for so many bytes on three replicas.
func newHistory(bytes int64, length time.Duration) *history {
	const samplesPerSeries = int64(historyPartitions * partitionWidth / scrapeEvery)
	h := &history{series: max(int(bytes/3/sampleBytes/samplesPerSeries), historyLanes)}
	// The partition that expires lies a day earlier, so that the others do not begin to expire in a run of up to a day.
	h.begin = time.Now().Truncate(partitionWidth).Add(-historyPartitions * partitionWidth)
	// It is to expire in the middle of the run. Loading is allowed a second for 5 MB, and may take half of the run longer.
	left := length/2 + time.Duration(bytes/5e6)*time.Second + time.Minute
	h.expiring = min(left-3*time.Minute, partitionWidth).Truncate(scrapeEvery)
	h.retention = time.Since(h.expiringEnd()).Truncate(time.Second) + left
	return h
}

func (h *history) expiringEnd() time.Time { return h.begin.Add(-24 * time.Hour) }

func (h *history) end(partition int) time.Time {
	return h.begin.Add(time.Duration(partition+1) * partitionWidth)
}

// podSamples returns the samples of a series in a time before an end, and their sum.
func podSamples(pod int, end time.Time, length time.Duration) (series prompb.TimeSeries, sum float64) {
	series.Labels = []prompb.Label{
		{Name: "__name__", Value: "soak_history"}, {Name: "lane", Value: strconv.Itoa(pod % historyLanes)}, {Name: "pod", Value: strconv.Itoa(pod)},
	}
	dice := rand.New(rand.NewPCG(uint64(pod), uint64(end.Unix())))
	for at := end.Add(time.Second - length); at.Before(end); at = at.Add(scrapeEvery) {
		value := 1 + dice.Float64()
		series.Samples = append(series.Samples, prompb.Sample{Timestamp: at.UnixMilli(), Value: value})
		sum += value
	}
	return series, sum
}

// loadPartition sends the series from the pod first on, and returns the sum of each lane.
func (k *soak) loadPartition(first int, end time.Time, length time.Duration) (sums [historyLanes]float64) {
	const seriesPerRequest = 200
	var senders errgroup.Group
	senders.SetLimit(2)
	var batch []prompb.TimeSeries
	for i := range k.history.series {
		series, sum := podSamples(first+i, end, length)
		sums[(first+i)%historyLanes] += sum
		batch = append(batch, series)
		if len(batch) == seriesPerRequest || i == k.history.series-1 {
			request := batch
			senders.Go(func() error { return insistOnWrite(k.t.Context(), k.nodes[i%len(k.nodes)], request) })
			batch = nil
		}
	}
	k.must(senders.Wait())
	return sums
}

// insistOnWrite repeats a write while the node pushes back, as a sender does.
func insistOnWrite(ctx context.Context, n *node, series []prompb.TimeSeries) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		err := n.remoteWrite(ctx, series...)
		if err == nil || isWrong(err) || !sleep.For(ctx, time.Second) {
			return err
		}
	}
}

// loadHistory replaces an eighth of the pods in each partition. It compacts them, to learn their size.
func (k *soak) loadHistory(bytes int64) {
	h, began := k.history, time.Now()
	k.loadPartition(0, h.expiringEnd(), h.expiring)
	for p := range h.sums {
		h.sums[p] = k.loadPartition((p+1)*h.series/8, h.end(p), partitionWidth)
	}
	for _, action := range []string{"flush", "seal"} {
		for _, n := range k.nodes {
			k.poll(n.Name+" can "+action, 10*time.Minute, func() error { return n.admin(action) })
		}
	}
	stored := k.storedBytes()
	k.t.Logf("loading %d series in each of %d partitions took %v; the shards have %d MB of samples",
		h.series, historyPartitions, rounded(time.Since(began)), stored/1e6)
	if stored < bytes {
		k.fatalf("the shards have %d bytes, less than %d", stored, bytes)
	}
	for _, n := range k.nodes {
		if blocks, err := n.blocksBefore(k.t.Context(), h.expiringEnd()); len(blocks) == 0 {
			k.fatalf("%s lacks the partition that is to expire in the run: %v", n, err)
		}
	}
}

// compare asks for the sums of one lane or of all, in the partitions from first to last.
func (h *history) compare(ctx context.Context, n *node, first, last int, lanes []int) error {
	pattern := ".+"
	if len(lanes) == 1 {
		pattern = strconv.Itoa(lanes[0])
	}
	end := h.end(last).UnixMilli()
	query := fmt.Sprintf(`sum by (lane) (sum_over_time(soak_history{lane=~%q}[%dh]))`, pattern, (last-first+1)*int(partitionWidth.Hours()))
	points, err := n.matrix(ctx, "/api/v1/query_range?step=300&start="+seconds(end)+"&end="+seconds(end)+"&query="+url.QueryEscape(query))
	if err != nil {
		return err
	}
	for _, lane := range lanes {
		want := 0.0
		for _, sums := range h.sums[first : last+1] {
			want += sums[lane]
		}
		// A sample adds 1 or more, and rounding far less.
		if got := points[end][strconv.Itoa(lane)]; math.Abs(got-want) > 0.01 {
			return wrongf("%s at %s gives %f for lane %d, not %f", query, seconds(end), got, lane, want)
		}
	}
	return nil
}

// door reads one lane of up to three partitions, from samples or from downsampled data as the server chooses.
func (h *history) door() *door {
	return &door{
		name: "history", every: 3 * time.Second,
		read: func(ctx context.Context, n *node) error {
			last := rand.IntN(historyPartitions)
			return h.compare(ctx, n, max(last-rand.IntN(3), 0), last, []int{rand.IntN(historyLanes)})
		},
		verify: func(ctx context.Context, n *node, _ time.Time) error {
			for p := range historyPartitions {
				if err := h.compare(ctx, n, p, p, rand.Perm(historyLanes)); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// podsDoor sends as many series as the history has, each every 15 s, with one request a second. A pod lives for ten minutes.
func (k *soak) podsDoor() *door {
	const groups, scrapesPerLife = int(scrapeEvery / time.Second), 40
	width := max(k.history.series/groups, 30)
	begin := time.Now()
	sh := k.block("soak_pod", width, groups, begin, time.Second)
	sh.put = func(ctx context.Context, n *node, id int) error {
		at := begin.Add(time.Duration(id) * time.Second)
		sleep.For(ctx, time.Until(at))
		series := make([]prompb.TimeSeries, width)
		for i := range series {
			pod := fmt.Sprintf("%d-%d-%d", id%groups, i, (id/groups+i)/scrapesPerLife)
			series[i] = sample("soak_pod", "pod", pod, at.UnixMilli(), float64((id+1)*(i+1)))
		}
		return n.remoteWrite(ctx, series...)
	}
	return numberedDoor("pods", time.Second/2, sh)
}

type listedBlock struct {
	State, Resolution string
	MinTime           int64
}

// blocksBefore returns the node's generations of the partition that ends at a time.
func (n *node) blocksBefore(ctx context.Context, end time.Time) (found []listedBlock, _ error) {
	var answer struct {
		Data struct{ Blocks []listedBlock }
	}
	err := n.decode(ctx, http.MethodGet, "/api/v1/status/tsdb/blocks", "", &answer)
	for _, b := range answer.Data.Blocks {
		if time.UnixMilli(b.MinTime).Truncate(partitionWidth).Add(partitionWidth).Equal(end) {
			found = append(found, b)
		}
	}
	return found, err
}

// judgePartitions expects that each node has dropped the oldest partition by itself. It also has to compact and
// downsample the newest partition of the history, and one that has ended in the run, unless ended is zero.
func (k *soak) judgePartitions(ended time.Time) {
	ends := []time.Time{k.history.end(historyPartitions - 1)}
	if ended.IsZero() {
		k.t.Log("NOT SHOWN: no partition has ended 25 minutes before the end of the run")
	} else {
		ends = append(ends, ended)
	}
	for _, n := range k.nodes {
		k.poll(n.Name+" has dropped the oldest partition", 3*time.Minute, func() error {
			blocks, err := n.blocksBefore(k.t.Context(), k.history.expiringEnd())
			if len(blocks) > 0 {
				return fmt.Errorf("it has %v", blocks)
			}
			return err
		})
		for _, end := range ends {
			if time.Since(end) < sealedAfter {
				end = end.Add(-partitionWidth)
			}
			k.poll(fmt.Sprint(n, " has compacted and downsampled the partition until ", clock(end)), 3*time.Minute, func() error {
				return n.hasFinished(k.t.Context(), end)
			})
		}
	}
}

func (n *node) hasFinished(ctx context.Context, end time.Time) error {
	blocks, err := n.blocksBefore(ctx, end)
	var sealed, downsampled bool
	for _, b := range blocks {
		sealed = sealed || b.State == "sealed" && b.Resolution == "raw"
		downsampled = downsampled || b.Resolution == "5m"
	}
	if err == nil && !(sealed && downsampled) {
		return fmt.Errorf("it has %v", blocks)
	}
	return err
}
