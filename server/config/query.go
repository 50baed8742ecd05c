package config

import (
	"errors"
	"time"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/query/plan"
)

// Query bounds queries.
type Query struct {
	SamplesMax     int // 0: as many as the memory allows
	SeriesMax      int
	Timeout        time.Duration
	ConcurrencyMax int
	QueueMax       int
	QueueWait      time.Duration
	LookbackDelta  time.Duration
	Coarsest       plan.Coarsest // windows that queries read in place of samples
	PointsMax      int
	BytesMax       uint64
	CacheBytes     AutoSize
	BodyBytesMax   uint64
	Usage          Usage
	Dialect        string

	// These are feature flags in Prometheus.
	UseStartTimestamps, DelayedNameRemoval, FillModifiers, UnquotedUTF8Names bool
}

func (q *Query) settings() []Setting {
	return []Setting{
		{Name: "query.max-samples", Default: "auto", Help: "Maximum number of samples that a query holds in memory, and of steps in a subquery. Its intermediate results may use three times as much again (at least 16 MiB), within the memory that all requests share. auto is what a quarter of the memory holds, at most 50 million.",
			value: autoCountValue{&q.SamplesMax}},
		{Name: "query.max-series", Default: "5000000", Help: "Maximum number of series per selector; 0 means no limit.",
			value: countValue{&q.SeriesMax}},
		{Name: "query.timeout", Default: "2m", Help: "Maximum duration of a query; a request may set a shorter timeout.",
			value: durationValue{&q.Timeout}},
		{Name: "query.max-concurrency", Default: "20", Help: "Maximum number of concurrent queries; others wait.",
			value: countValue{&q.ConcurrencyMax}},
		{Name: "query.max-queue", Default: "500", Help: "Maximum number of queued queries; more get 503.",
			value: countValue{&q.QueueMax}},
		{Name: "query.queue-wait", Default: "30s", Help: "How long a query waits in the queue before it gets 503. A wide query waits twice as long for its turn.",
			value: durationValue{&q.QueueWait}},
		{Name: "query.lookback-delta", Default: "5m", Help: "How far back an instant selector looks for a sample.",
			value: durationValue{&q.LookbackDelta}},
		{Name: "query.max-source-resolution", Default: "auto", Help: "Coarsest downsampling resolution that a query may read, if it suits the step and the range: auto for any, raw for none, or a resolution such as 5m. A request may override it.",
			value: coarsestValue{&q.Coarsest}},
		{Name: "query.max-bytes", Default: "4GiB", Help: "Maximum bytes of chunks that one query may decode; 0 means no limit.",
			value: sizeValue{&q.BytesMax}},
		{Name: "query.cache-bytes", Default: "auto", Help: "Memory for caching results of range queries, so that a refresh computes only what is new; 0 disables the cache, which otherwise has at least 32MiB. auto is 1/32 of the memory, at most 512MiB.",
			value: autoSizeValue{&q.CacheBytes}},
		{Name: "query.max-points", Default: "11000", Help: "Maximum number of steps in a range query.",
			value: countValue{&q.PointsMax}},
		{Name: "query.max-body-bytes", Default: "4MiB", Help: "Maximum size of a query request's form; larger ones get 400.",
			value: sizeValue{&q.BodyBytesMax}},
		{Name: "query.dialect", Default: metricsql.PromQL, value: choiceValue{&q.Dialect, []string{metricsql.PromQL, metricsql.MetricsQL}},
			Help: "The language of queries; metricsql is VictoriaMetrics's. The parameter dialect overrides it. Rules may use its syntax too, but rules.dialect decides what a rule in valid PromQL means."},
		{Name: "query.use-start-timestamps", Default: "false", value: boolValue{&q.UseStartTimestamps},
			Help: "Let rate, irate, increase and resets use start timestamps in queries and rules, so that a counter's first value counts. rate and increase then cannot use downsampled data. The header X-Prometheus-Use-Start-Timestamps overrides it."},
		{Name: "query.delayed-name-removal", Default: "false", value: boolValue{&q.DelayedNameRemoval},
			Help: "Remove metric names at the end of a query, as Prometheus's promql-delayed-name-removal does. Results are not cached then."},
		{Name: "query.fill-modifiers", Default: "false", value: boolValue{&q.FillModifiers},
			Help: "Accept fill, fill_left and fill_right after binary operators."},
		{Name: "query.unquoted-utf8-names", Default: "false", value: boolValue{&q.UnquotedUTF8Names},
			Help: "Accept UTF-8 names without quotes, as Prometheus's promql-unquoted-utf8-names does."},
	}
}

func (q *Query) validate(*Config) error {
	return errors.Join(
		check(q.ConcurrencyMax > 0, "query.max-concurrency is 0: no query could run"),
		within("query.timeout", q.Timeout, time.Millisecond, 24*time.Hour),
		within("query.lookback-delta", q.LookbackDelta, time.Millisecond, 30*24*time.Hour),
		check(q.BytesMax == 0 || q.BytesMax >= 1<<20, "query.max-bytes is %s: use at least 1MiB, or 0 for no bound", FormatSize(q.BytesMax)),
		check(q.CacheBytes.Auto || q.CacheBytes.Bytes == 0 || q.CacheBytes.Bytes >= 1<<20, "query.cache-bytes is %s: use at least 1MiB, auto, or 0 to keep no results", FormatSize(q.CacheBytes.Bytes)),
		check(q.PointsMax > 0, "query.max-points is 0: no range query could run"),
		within("query.queue-wait", q.QueueWait, time.Millisecond, time.Hour),
		check(q.BodyBytesMax >= 1<<10, "query.max-body-bytes is %s: use at least 1KiB", FormatSize(q.BodyBytesMax)),
	)
}
