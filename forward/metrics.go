package forward

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// reason is why a sample is not sent.
type reason int

const (
	droppedByRule reason = iota
	droppedAsOld
	droppedAsCustom
	droppedAsHistogram
	droppedAsHistory
	droppedByDamage
	droppedAsRewritten
	droppedAsStandby
	droppedAsLone
	droppedAtRestart
	droppedAsFill
	reasons
)

// reasonNames are the values of the label reason. The first three are Prometheus's.
var reasonNames = [reasons]string{
	"dropped_series", "too_old", "nhcb_in_rw1_not_supported", "send_native_histograms_off", "before_first_configuration", "damaged",
	"repeated_write", "ha_standby", "no_sample", "sender_restarted", "ha_fill",
}

// byKind counts samples, histograms and exemplars.
type byKind [kinds]atomic.Uint64

func (c *byKind) add(n [kinds]uint64) {
	for k := range c {
		c[k].Add(n[k])
	}
}

// counts are those of one destination since the node's start.
type counts struct {
	sent, failed, retried           byKind
	inferred, undecided             byKind // see Uncertain
	dropped                         [kinds][reasons]atomic.Uint64
	bytes, metadata, metadataFailed atomic.Uint64
	unconfirmed                     atomic.Uint64 // those failed samples and histograms that the receiver may have
	lanes                           atomic.Int64
	seconds                         prometheus.Histogram
	withheld                        withheld

	// These are as of the last status. The highest queued timestamp is when the log last grew.
	pending, highestSent, highestQueued atomic.Int64
}

func newSeconds() prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Buckets: []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 25, 60}})
}

func (c *counts) drop(n *[kinds][reasons]uint64) {
	for k := range n {
		for why, count := range n[k] {
			if count > 0 {
				c.dropped[k][why].Add(count)
			}
		}
	}
}

// droppedAs counts samples and histograms.
func (c *counts) droppedAs(why reason) uint64 {
	return c.dropped[kindFloat][why].Load() + c.dropped[kindHistogram][why].Load()
}

func (c *counts) totals() (n Counts) {
	n.Uncertain.Unconfirmed = c.unconfirmed.Load() // first, because it grows after failed
	for k := range kindExemplar {
		n.Sent += c.sent[k].Load()
		n.Uncertain.Inferred += c.inferred[k].Load()
		n.Uncertain.Undecided += c.undecided[k].Load()
		n.Refused += c.failed[k].Load()
		for why := range reasons {
			n.Dropped += c.dropped[k][why].Load()
		}
	}
	n.Refused -= n.Uncertain.Unconfirmed
	return n
}

// collector exports the destinations that this node sends to. What means the same as in Prometheus has
// its name there.
type collector struct {
	f       *Forwarder
	values  []perDestination
	dropped [kinds]*prometheus.Desc
	seconds *prometheus.Desc
	highest *prometheus.Desc
}

// perDestination is a metric with one series for each destination.
type perDestination struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(*Status, *counts) float64
}

const remoteStorage = "prometheus_remote_storage_"

func newCollector(f *Forwarder) *collector {
	describe := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, append([]string{"remote_name", "url"}, more...), nil)
	}
	c := &collector{
		f: f, seconds: describe(remoteStorage+"sent_batch_duration_seconds", "Duration of requests to the destination."),
		highest: prometheus.NewDesc(remoteStorage+"highest_timestamp_in_seconds", "Time of the newest sample of any queue.", nil, nil),
	}
	counter := func(name, help string, of func(*counts) *atomic.Uint64) {
		read := func(_ *Status, n *counts) float64 { return float64(of(n).Load()) }
		c.values = append(c.values, perDestination{describe(name, help), prometheus.CounterValue, read})
	}
	gauge := func(name, help string, read func(*Status, *counts) float64) {
		c.values = append(c.values, perDestination{describe(name, help), prometheus.GaugeValue, read})
	}
	for k, what := range [kinds]string{"samples", "histograms", "exemplars"} {
		counter(remoteStorage+what+"_total", "Number of "+what+" that the destination accepted.",
			func(n *counts) *atomic.Uint64 { return &n.sent[k] })
		counter(remoteStorage+what+"_failed_total", "Number of "+what+" that it refused for good.",
			func(n *counts) *atomic.Uint64 { return &n.failed[k] })
		counter(remoteStorage+what+"_retried_total", "Number of "+what+" that were sent again.",
			func(n *counts) *atomic.Uint64 { return &n.retried[k] })
		counter("varve_forward_"+what+"_inferred_total", "Number of "+what+" that it seems to have from a try whose response was lost.",
			func(n *counts) *atomic.Uint64 { return &n.inferred[k] })
		counter("varve_forward_"+what+"_undecided_total", "Number of "+what+" of an HA replica that it may have discarded with 202.",
			func(n *counts) *atomic.Uint64 { return &n.undecided[k] })
		c.dropped[k] = describe(remoteStorage+what+"_dropped_total", "Number of "+what+" that were not to be sent.", "reason")
	}
	counter(remoteStorage+"bytes_total", "Compressed bytes of samples sent.", func(n *counts) *atomic.Uint64 { return &n.bytes })
	counter(remoteStorage+"metadata_total", "Descriptions of metrics sent.", func(n *counts) *atomic.Uint64 { return &n.metadata })
	counter(remoteStorage+"metadata_failed_total", "Descriptions of metrics not accepted.",
		func(n *counts) *atomic.Uint64 { return &n.metadataFailed })
	gauge(remoteStorage+"samples_pending", "Samples of the present round.",
		func(_ *Status, n *counts) float64 { return float64(n.pending.Load()) })
	gauge(remoteStorage+"shards", "Parallel requests of the last round.",
		func(_ *Status, n *counts) float64 { return float64(n.lanes.Load()) })
	gauge(remoteStorage+"queue_highest_sent_timestamp_seconds", "Highest timestamp sent.",
		func(_ *Status, n *counts) float64 { return float64(n.highestSent.Load()) / 1000 })
	gauge(remoteStorage+"queue_highest_timestamp_seconds", "Time of the newest sample in the queue.",
		func(_ *Status, n *counts) float64 { return float64(n.highestQueued.Load()) / 1000 })
	gauge("varve_forward_delay_seconds", "How long the oldest unsent sample has waited.",
		func(s *Status, _ *counts) float64 { return s.Delay })
	gauge("varve_forward_queue_bytes", "Bytes of the log that wait to be sent.",
		func(s *Status, _ *counts) float64 { return float64(s.QueuedBytes) })
	gauge("varve_forward_queue_max_bytes", "Bound of the queue.", func(s *Status, _ *counts) float64 { return float64(s.BytesMax) })
	gauge("varve_forward_last_gap_timestamp_seconds", "When samples were last found to be lost to the destination; 0: never.", lastGap)
	gauge("varve_forward_last_inferred_timestamp_seconds", "When samples were last inferred to be at the destination; 0: never.",
		func(s *Status, _ *counts) float64 { return float64(s.LastInferred.Found) / 1000 })
	return c
}

func lastGap(s *Status, _ *counts) float64 {
	if len(s.Gaps) == 0 || s.Region != "" { // A region closes its gaps.
		return 0
	}
	return float64(s.Gaps[len(s.Gaps)-1].Found) / 1000
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, v := range c.values {
		to <- v.desc
	}
	for _, d := range append(c.dropped[:], c.seconds, c.highest) {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	_, destinations, _ := c.f.current()
	highest := int64(0)
	for _, s := range c.f.sending() {
		d := destinations[s.Name]
		if d == nil { // A reload has just added it.
			continue
		}
		highest = max(highest, d.counts.highestQueued.Load())
		for _, v := range c.values {
			to <- prometheus.MustNewConstMetric(v.desc, v.kind, v.read(&s, &d.counts), s.Name, s.URL)
		}
		for k, desc := range c.dropped {
			for why, name := range reasonNames {
				if n := d.counts.dropped[k][why].Load(); n > 0 || why == 0 {
					to <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), s.Name, s.URL, name)
				}
			}
		}
		var m dto.Metric
		if d.counts.seconds.Write(&m) == nil {
			buckets := map[float64]uint64{}
			for _, b := range m.Histogram.GetBucket() {
				buckets[b.GetUpperBound()] = b.GetCumulativeCount()
			}
			h := m.GetHistogram()
			to <- prometheus.MustNewConstHistogram(c.seconds, h.GetSampleCount(), h.GetSampleSum(), buckets, s.Name, s.URL)
		}
	}
	if highest > 0 {
		to <- prometheus.MustNewConstMetric(c.highest, prometheus.GaugeValue, float64(highest)/1000)
	}
}
