package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/bench"
)

// edgeSets is what -sets=edges stands for: the work beyond plain queries of steady series.
const edgeSets = "limit,shortlived,month,deletion,backfill,paths,federation,terms,single,names,sealednative"

// shortLives returns so many pods at a time, each of which is replaced after so many samples.
// A pod has four series of each metric.
func shortLives(pods, samples int, span, every time.Duration) history {
	var page []bench.Member
	for i, le := range []string{"0.1", "1", "10", "+Inf"} {
		pairs := fmt.Sprint("job=api pod=POD code=", 200+100*i)
		page = slices.Concat(page, pageOf(bench.Counter, 0, "ch", pairs), pageOf(bench.CountGauge, 1000, "lim", pairs),
			pageOf(bench.Constant, 1, "chinfo", pairs+" node=NODE"), pageOf(bench.Bucket, float64(i+1)/4, "b_bucket", "job=api pod=POD le="+le))
	}
	h, life := history{span: span}, time.Duration(samples)*every
	for pod := range pods {
		for from := -span - time.Duration(pod%samples)*every; from < 0; from += life {
			names := map[string]string{"POD": fmt.Sprintf("api-%016x", scramble(uint64(len(h.targets)))), "NODE": fmt.Sprint("node-", pod%10)}
			h.targets = append(h.targets, target{page: page, names: names, from: from, to: from + life, paces: []pace{{-span, every}}})
		}
	}
	return h
}

// tryLimit asks a node of 512 MiB about short-lived series. Prometheus has the same limit of samples.
func tryLimit(ctx context.Context, t *trial) {
	t.flags = map[string][]string{"varve": {"--storage.memory=512MiB"}, "prometheus": {"--query.max-samples=8388608"}}
	t.load(ctx, shortLives(t.scaled(25), 5, 16*hour, 2*minute))
	for _, query := range []string{`sum(ch/lim)`, `quantile(0.9, ch)`, `max(histogram_quantile(0.9, rate(b_bucket[5m])))`, `max(sum by (pod, code) (ch))`} {
		t.ask(ctx, question{title: "`" + query + "`, 16h", kind: rangeQuery, query: query, span: 16 * hour, step: tick, target: 0.1})
	}
}

// tryShortLived asks about 2 and 20 hours of series that live for ten minutes.
func tryShortLived(ctx context.Context, t *trial) {
	t.load(ctx, shortLives(t.scaled(25), 10, 20*hour, minute))
	for _, query := range []string{`sum(rate(ch[5m]))`, `sum(ch)`, `sum by (node) (ch * on (pod, code) group_left (node) chinfo)`, `topk(3, ch)`} {
		over := func(span time.Duration, goal float64) outcome {
			title := fmt.Sprintf("`%s`, %s", query, short(span.String()))
			ties := strings.HasPrefix(query, "topk")
			return t.ask(ctx, question{title: title, kind: rangeQuery, query: query, span: span, step: minute, ties: ties, target: goal})
		}
		t.grow("ten times the range of `"+query+"`", over(2*hour, 0), over(20*hour, 0.1), 12)
	}
}

// tryMonth asks what a rule for a service level asks each minute. All caches are on.
func tryMonth(ctx context.Context, t *trial) {
	const cacheReset = 6 // seconds after old samples, in which VictoriaMetrics empties its cache
	t.flags = map[string][]string{"victoria-metrics": {"-search.disableCache=false"}}
	for _, s := range t.servers {
		s.params = nil
	}
	h := steadyHistory(t.scaled(100), 31*day, tick, func(i int) []bench.Member {
		return pageOf(bench.RestartingCounter, 0, "c", fmt.Sprint("job=api instance=h", i))
	})
	h.slice = day
	t.load(ctx, h)
	t.settle(ctx, cacheReset)
	for _, form := range []string{`sum(rate(c[%s]))`, `sum(sum_over_time(c[%s]))`, `max(max_over_time(c[%s]))`} {
		over := func(window string, goal float64) outcome {
			query := fmt.Sprintf(form, window)
			return t.ask(ctx, question{title: "`" + query + "`", kind: instantQuery, query: query, moving: true, target: goal})
		}
		t.grow("ten times the window of `"+fmt.Sprintf(form, "3d")+"`", over("3d", 0), over("30d", 1), 2)
	}
}

// twentyMetrics returns the counters m0 to m19 of some hosts.
func twentyMetrics(hosts int, span, every time.Duration) history {
	return steadyHistory(hosts, span, every, func(host int) (page []bench.Member) {
		for metric := range 20 {
			page = append(page, pageOf(bench.Counter, 0, fmt.Sprint("m", metric), fmt.Sprint("job=api instance=h", host))...)
		}
		return page
	})
}

// tryDeletion deletes single series of sealed days. The peers only mark a series as deleted.
func tryDeletion(ctx context.Context, t *trial) {
	among := func(hosts int, span, every time.Duration) outcome {
		t.load(ctx, twentyMetrics(hosts, span, every))
		left := question{
			title: fmt.Sprintf("delete one of %d series of %s", 20*hosts, short(span.String())),
			kind:  rangeQuery, query: `sum by (__name__) ({job="api"})`, span: span, step: span / 60,
		}
		return t.spend(ctx, left, 4, func(s *running, i int) error {
			form := url.Values{"match[]": {fmt.Sprintf(`m%d{instance="h%d"}`, 5*i, i*hosts/4)}}
			return send(ctx, http.MethodPost, s.process.base+"/api/v1/admin/tsdb/delete_series?"+form.Encode(), nil)
		})
	}
	among(t.scaled(25), 60*day, hour)
	t.grow("ten times the other series", among(t.scaled(100), hour, minute), among(10*t.scaled(100), hour, minute), 2)
}

// tryBackfill writes whole series with few samples a day, seals them, and waits for an idle
// second. Prometheus keeps all of them in its head, so it only gives the right answers.
func tryBackfill(ctx context.Context, t *trial) {
	q := question{kind: rangeQuery, query: `sum(last_over_time(m1[1d]))`, step: day, target: 0.8, noRival: "prometheus"}
	fill := func(hosts int, span, every time.Duration) outcome {
		h := twentyMetrics(hosts, span, every)
		t.open(ctx, h)
		q.title = fmt.Sprintf("write and seal %d series, %d days, a sample each %s", 20*hosts, span/day, short(every.String()))
		q.span = span
		return t.spend(ctx, q, 1, func(s *running, _ int) error {
			if err := s.sendHistory(ctx, h, t.end); err != nil || s.name == q.noRival {
				return err
			}
			if err := s.seal(ctx); err != nil {
				return err
			}
			return settle(ctx, []*running{s}, 1)
		})
	}
	fill(t.scaled(25), 60*day, hour)
	t.grow("ten times the days", fill(t.scaled(10), 100*day, day), fill(t.scaled(10), 1000*day, day), 12)
	t.settle(ctx, monthsQuiet)
	q.title = "then `" + q.query + "` over all days"
	q.target = 0
	t.ask(ctx, q)
}

// tryPaths asks three hours of counters for a subquery, for info(), and by remote read.
func tryPaths(ctx context.Context, t *trial) {
	t.load(ctx, steadyHistory(t.scaled(50), 3*hour, tick, func(i int) []bench.Member {
		page := pageOf(bench.Constant, 1, "target_info", fmt.Sprintf("job=api instance=h%d zone=z%d", i, i%3))
		for route := range 10 {
			page = append(page, pageOf(bench.Counter, 0, "c", fmt.Sprintf("job=api instance=h%d route=r%d", i, route))...)
		}
		return page
	}))
	const subquery, info = `rate(c[5m])[1h:1m]`, `sum by (zone) (info(rate(c[5m])))`
	t.ask(ctx, question{title: "`" + subquery + "`", kind: instantQuery, query: subquery, target: 0.3})
	t.leaveOut("victoria-metrics") // it has neither info() nor remote read
	t.ask(ctx, question{title: "`" + info + "`, 2h", kind: rangeQuery, query: info, span: 2 * hour, step: tick, target: 0.05})
	t.ask(ctx, question{title: "`" + info + "`, instant", kind: instantQuery, query: info, target: 0.3})
	t.ask(ctx, question{title: "remote read, streamed", kind: readChunks, query: "c", span: 3 * hour, target: 1})
	t.ask(ctx, question{title: "remote read, as samples", kind: readSamples, query: "c", span: 3 * hour, target: 0.4})
}

// tryFederation asks for the newest samples of hosts with 200 metrics, which are in memory.
func tryFederation(ctx context.Context, t *trial) {
	h := steadyHistory(t.scaled(50), 5*minute, tick, func(i int) (page []bench.Member) {
		for metric := range 200 {
			page = append(page, pageOf(bench.FloatCounter, 0, fmt.Sprint("m", metric), fmt.Sprint("job=api instance=h", i))...)
		}
		return page
	})
	t.open(ctx, h)
	t.end = time.Now().Truncate(time.Second)
	t.each(func(s *running) error { return s.sendHistory(ctx, h, t.end) })
	t.settle(ctx, 1)
	const host = `{instance="h0"}[5m]`
	t.ask(ctx, question{title: "federation of all series", kind: federation, query: `{job="api"}`, state: asItLies, target: 0.3})
	t.ask(ctx, question{title: "`" + host + "`", kind: instantQuery, query: host, state: asItLies, target: 0.6})
}

// tryTerms asks for a sum of 200 terms.
func tryTerms(ctx context.Context, t *trial) {
	t.flags = map[string][]string{"victoria-metrics": {"-search.maxQueryLen=1MB"}}
	terms := make([]string, 10*t.scaled(20))
	for i := range terms {
		terms[i] = fmt.Sprintf(`sum(m{pod="p%d"})`, i)
	}
	t.load(ctx, steadyHistory(len(terms), hour, tick, func(i int) []bench.Member { return pageOf(bench.CountGauge, 1, "m", fmt.Sprint("pod=p", i)) }))
	for _, n := range []int{len(terms) / 10, len(terms)} {
		t.ask(ctx, question{title: fmt.Sprintf("a sum of %d terms", n), kind: instantQuery, query: strings.Join(terms[:n], " + "), target: 1})
	}
}

// trySingle asks a tenth of the live set for the last hour of one series, which is not sealed.
func trySingle(ctx context.Context, t *trial) {
	set := countersAndBuckets("live", t.scaled(1600))
	set.Interval = liveInterval
	set.Span = liveEpochs * liveEpoch
	t.report.Series = len(liveSenders) * set.Series
	t.report.Samples = len(liveSenders) * set.Samples()
	t.end = time.Now().Truncate(minute)
	t.each(func(s *running) error {
		return s.loadLive(ctx, set, bench.DataOptions{Protocol: bench.RemoteWrite1, SamplesPerRequest: t.options.perBody, End: t.end})
	})
	t.settle(ctx, 1)
	t.ask(ctx, question{
		title: "one series over the last hour, not sealed", kind: rangeQuery, query: `c{sender="steady",h="host-0000",code="200"}`,
		span: 6 * liveEpoch, step: liveInterval, state: asItLies, target: 0.6,
	})
}

// tryNames asks a tenth of the set of variables for the names of labels and metrics.
func tryNames(ctx context.Context, t *trial) {
	f := fleet{active: t.scaled(5000), churn: t.scaled(2500), scrapes: 21, interval: minute, start: time.Now().Add(-25 * minute)}
	t.open(ctx, history{})
	t.report.Series = f.report("").Series
	t.report.Samples = f.report("").Samples
	t.each(func(s *running) (err error) {
		t.end, err = s.sendFleet(ctx, t.options, f)
		return err
	})
	askLists := func(state string) {
		for _, q := range []question{
			{title: "all label names", kind: labelNames},
			{title: "all metric names", kind: labelValues, label: "__name__"},
			{title: "label names of a metric", kind: labelNames, query: "http_requests_total"},
			{title: "metric names of a job", kind: labelValues, label: "__name__", query: `{job="service-000"}`},
		} {
			t.ask(ctx, question{title: q.title + ", " + state, kind: q.kind, label: q.label, query: q.query, span: hour, state: state, target: 0.6})
		}
	}
	t.settle(ctx, 1)
	askLists(asItLies)
	t.seal(ctx)
	askLists(sealed)
}

// trySealedNative asks half of the native set for an instant quantile.
func trySealedNative(ctx context.Context, t *trial) {
	t.leaveOut("victoria-metrics")
	t.report.Series = t.scaled(1000)
	t.report.Samples = t.report.Series * nativeScrapes
	bodies := nativeBodies(t.report.Series, t.end)
	t.each(func(s *running) error { return s.loadNative(ctx, bodies) })
	t.seal(ctx)
	t.ask(ctx, question{
		title: "instant quantile of sealed native histograms", kind: instantQuery,
		query: `histogram_quantile(0.99, sum by (job) (rate(request_seconds[5m])))`, target: 0.35,
	})
}
