//go:build unix

package changes

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/changes/fleettest"
)

// BenchmarkJob searches 15 minutes, and the hour before, of a job with 500 metrics and a sample every 15 seconds.
// A third of the metrics change in one pod.
func BenchmarkJob(b *testing.B) {
	for _, pods := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(500*pods, "series"), func(b *testing.B) {
			s, r := newStore(b), rand.New(rand.NewPCG(1, 1))
			start := testNow.Add(-15 * time.Minute)
			var times []int64
			for at := start.Unix() - 3900; at <= testNow.Unix(); at += 15 {
				times = append(times, at)
			}
			for metric := range 500 {
				for pod := range pods {
					name, total := fmt.Sprint("m", metric, []string{"_total", "_bytes"}[metric%2]), 0.0
					ls := labels.FromStrings("__name__", name, "job", "shop", "pod", fmt.Sprint(pod), "instance", fmt.Sprint(pod, ":80"),
						"node", fmt.Sprint(pod/4), "zone", fmt.Sprint(pod/4%3))
					s.add(ls, times, func(i int) float64 {
						v := float64(100 + r.IntN(20))
						if pod == 7 && metric%3 == 0 && times[i] > start.Unix() {
							v *= float64(2 + metric%50)
						}
						total = total*float64(1-metric%2) + v
						return total
					})
				}
				s.commit()
				if metric%25 == 24 {
					if err := s.db.Flush(b.Context()); err != nil {
						b.Fatal(err)
					}
				}
			}
			began := cpuTime(b)
			for b.Loop() {
				report, err := s.find(Request{Query: `sum(rate(m0_total[1m]))`, Start: start, End: testNow})
				if err != nil || report.Series != 500*pods || report.Metrics[0].Labels["pod"] != "7" {
					b.Fatal(err, describe(report))
				}
			}
			b.ReportMetric((cpuTime(b)-began).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}

// BenchmarkFleet searches 50,000 series with a sample every 30 seconds for a cause that lies in another job.
func BenchmarkFleet(b *testing.B) {
	in := newIncident(b, fleettest.Options{Kind: "pod-throttled", Seed: 1, Marking: fleettest.Late, Series: 50_000,
		Interval: 30 * time.Second, History: 4 * time.Hour, OneDay: true})
	if err := in.db.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	run := func(name string, scope ...*labels.Matcher) {
		b.Run(name, func(b *testing.B) {
			in.TB = b
			began := cpuTime(b)
			for b.Loop() {
				in.ask(scope...)
			}
			b.ReportMetric((cpuTime(b)-began).Seconds()/float64(b.N), "cpu-s/op")
			b.ReportMetric(float64(len(in.fleet.Series)), "series")
			b.ReportMetric(float64(in.report.Series), "rows")
			if !in.namesAllCauses() {
				b.Error(in.story())
			}
		})
	}
	run("default")
	run("alljobs", labels.MustNewMatcher(labels.MatchRegexp, "job", ".+"))
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
