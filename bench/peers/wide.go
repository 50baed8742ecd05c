package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/bench"
)

const wideMetric = "api_requests_total"

// wideSet returns a metric whose series each have a path of their own.
func wideSet(series int) bench.DataSet {
	words := []string{"users", "carts", "orders", "items", "search"}
	return bench.DataSet{Name: "wide", Series: series, Interval: 20 * time.Second, Span: 40 * time.Second, Member: func(i int) bench.Member {
		path := fmt.Sprintf("/api/v%d/%s/%012x", 1+i%3, words[i/3%len(words)], uint64(i)*0x9e3779b97f4b%(1<<48))
		return bench.Member{Target: i / 1000, Kind: bench.RestartingCounter, Labels: []bench.Label{
			{Name: "__name__", Value: wideMetric}, {Name: "instance", Value: fmt.Sprint("host-", i%50)},
			{Name: "job", Value: "api"}, {Name: "path", Value: path},
		}}
	}}
}

// wideQuestions returns what is asked of the wide set. The first one is asked of a tenth of it too.
func wideQuestions() []question {
	all := []question{
		{title: "sum of rates", kind: instantQuery, query: `sum by (instance) (rate(` + wideMetric + `[1m]))`},
		{title: "100 series", kind: seriesList, query: wideMetric, limit: 100},
		{title: "100 paths", kind: labelValues, label: "path", limit: 100},
		{title: "100 paths of the metric", kind: labelValues, label: "path", query: wideMetric, limit: 100},
		{title: "2 names of the metric", kind: labelNames, query: wideMetric, limit: 2},
	}
	for _, pattern := range []string{`.*abc1.*`, `/api/v[12]/(users|carts)/[0-9]{3}a.*ff`, `(?i).*ABC1.*`} {
		all = append(all, question{title: pattern, kind: instantQuery, query: fmt.Sprintf(`sum(%s{path=~%q})`, wideMetric, pattern)})
	}
	for i := range all {
		all[i].span = hour
		all[i].ties = all[i].limit > 0 // Prometheus gives any so many
	}
	return all
}

// measureWide asks about a label with a million values, and measures how long writes wait meanwhile.
func measureWide(ctx context.Context, o options, servers []*running) (setReport, error) {
	n, end, questions := o.queries.scaled(1_000_000), time.Now(), o.queries.chosen(wideQuestions())
	own := slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return !s.isVarve() })
	load := func(servers []*running, series int) error {
		for _, s := range servers {
			if err := s.load(ctx, o, wideSet(series), end); err != nil {
				return fmt.Errorf("load %s: %w", s.name, err)
			}
		}
		return settle(ctx, servers, min(o.queries.quiet, 2))
	}
	steps := []func() error{
		func() error { return load(own, max(n/10, 1)) },
		func() error { return askWide(ctx, fmt.Sprint(n/10, " series"), wideQuestions()[:1], own, end) },
		func() error {
			discard(own)
			return load(servers, n)
		},
		func() error { return askWide(ctx, fmt.Sprint(n, " series"), questions, servers, end) },
		func() error { return writeBeside(ctx, own, end) },
		func() error { return askWide(ctx, fmt.Sprint(n, " series, sealed"), questions, own, end) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return setReport{}, err
		}
	}
	return setReport{}, nil
}

// askWide prints the CPU time of each question, at first and when it is repeated.
func askWide(ctx context.Context, title string, questions []question, servers []*running, end time.Time) error {
	fmt.Printf("wide, %s. CPU time in milliseconds: first / again.\n\n| query |", title)
	for _, s := range servers {
		fmt.Printf(" %s |", s.name)
	}
	fmt.Printf(" ratio to the faster peer, again |\n|---|%s\n", strings.Repeat("---:|", len(servers)+1))
	for _, q := range questions {
		results, answers := make([]asked, len(servers)), make([]answer, len(servers))
		fmt.Printf("| `%s` |", strings.ReplaceAll(q.title, "|", `\|`))
		for i, s := range servers {
			var first asked
			err := s.measure(ctx, q, end, 1, &first)
			if err == nil {
				answers[i], err = readAnswer(s.client.reply.Body(), q.ties)
			}
			again := &results[i]
			for began, row := time.Now(), 1; err == nil && time.Since(began) < time.Second && row <= 16; row *= 4 {
				err = s.measure(ctx, q, end, row, again)
			}
			if err != nil {
				return fmt.Errorf("ask %s %q: %w", s.name, q.title, err)
			}
			first.sum()
			again.sum()
			again.Server = s.name
			fmt.Printf(" %s / %s |", millis(first.CPU), millis(again.CPU))
		}
		compareAll(servers, results, answers)
		o := newOutcome(q, title, results)
		if o.Peer == "" {
			fmt.Println(" - |")
		} else {
			fmt.Printf(" %.2f |\n", o.CPURatio)
		}
		if err := judge([]setReport{{Outcomes: []outcome{o}}}); err != nil {
			return err
		}
	}
	fmt.Println()
	return nil
}

// writeBeside prints the longest write beside each kind of work. The last ones seal the data.
func writeBeside(ctx context.Context, servers []*running, end time.Time) error {
	ask := func(q question) func(*running) error {
		return func(s *running) error {
			q.span = hour
			_, err := s.ask(ctx, q, end)
			return err
		}
	}
	call := func(method, path string) func(*running) error {
		return func(s *running) error { return send(ctx, method, s.process.base+path, nil) }
	}
	works := []struct {
		title string
		do    func(*running) error
	}{
		{"nothing", func(*running) error { time.Sleep(time.Second); return nil }},
		{"a sum of rates", ask(question{kind: instantQuery, query: `sum(rate(` + wideMetric + `{job="api"}[1m]))`})},
		{"a count", ask(question{kind: instantQuery, query: `count by (instance) (` + wideMetric + `)`})},
		{"a regular expression", ask(question{kind: instantQuery, query: `sum({path=~"(?i).*A.B.C.*"})`})},
		{"all paths", ask(question{kind: labelValues, label: "path", query: wideMetric})},
		{"the status", call(http.MethodGet, "/api/v1/status/tsdb")},
		{"a flush and a seal", call(http.MethodPost, "/api/v1/admin/tsdb/seal")},
		{"a deletion", call(http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=beside")},
	}
	fmt.Print("wide: the longest write, of a known or a new series, in milliseconds of wall time.\n\n| beside |")
	for _, s := range servers {
		fmt.Printf(" %s |", s.name)
	}
	fmt.Printf("\n|---|%s\n", strings.Repeat("---:|", len(servers)))
	for _, work := range works {
		fmt.Printf("| %s |", work.title)
		for _, s := range servers {
			longest, err := s.longestWrite(ctx, work.do)
			if err != nil {
				return fmt.Errorf("write to %s beside %s: %w", s.name, work.title, err)
			}
			fmt.Printf(" %s |", millis(longest.Seconds()*1000))
		}
		fmt.Println()
	}
	fmt.Println()
	return nil
}

// longestWrite writes a known and a new series in turn, every 10 ms, until work has ended.
func (s *running) longestWrite(ctx context.Context, work func(*running) error) (longest time.Duration, err error) {
	done := make(chan error, 1)
	go func() { done <- work(s) }()
	for i := 0; ; i++ {
		id := strconv.FormatInt(int64(i%2)*time.Now().UnixNano(), 10)
		one := bench.DataSet{Series: 1, Interval: time.Second, Span: time.Second, Member: func(int) bench.Member {
			return bench.Member{Kind: bench.RestartingCounter, Labels: []bench.Label{{Name: "__name__", Value: "beside"}, {Name: "id", Value: id}}}
		}}
		sources, err := one.Sources(bench.DataOptions{Protocol: bench.RemoteWrite1, SamplesPerRequest: 1, End: time.Now()})
		began := time.Now()
		if err == nil {
			err = s.sendBodies(ctx, sources[0])
		}
		if err != nil {
			return 0, errors.Join(err, <-done)
		}
		longest = max(longest, time.Since(began))
		select {
		case err := <-done:
			return longest, err
		case <-time.After(10 * time.Millisecond):
		}
	}
}
