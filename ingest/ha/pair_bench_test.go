//go:build unix

package ha

import (
	"fmt"
	"math"
	"runtime"
	"syscall"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

const benchSeries, benchRequest = 100_000, 2000

// kubelet returns the requests of one scrape of all series.
// A stride above 1 scatters the series.
func kubelet(replica string, stride int) (requests []*series.Batch) {
	for n := range benchSeries {
		i := n * stride % benchSeries
		if n%benchRequest == 0 {
			requests = append(requests, new(series.Batch))
		}
		b, pod := requests[len(requests)-1], i/40
		b.AddSeries(labels.FromStrings(
			series.MetricName, fmt.Sprintf("container_network_receive_bytes_%d_total", i%40), "container", "main", "endpoint", "https-metrics",
			"instance", fmt.Sprintf("10.0.%d.%d:10250", pod/250, pod%250), "interface", fmt.Sprint("eth", i%8), "job", "kubelet",
			"namespace", fmt.Sprint("team-", pod%30), "node", fmt.Sprintf("node-%04d.internal", pod/10),
			"pod", fmt.Sprintf("checkout-7f9c6d5b4-%05d", pod), "prometheus", "monitoring/k8s", "prometheus_replica", replica))
		b.AddSample(start.UnixMilli()+int64(pod%7), 0, float64(i))
	}
	return requests
}

// scrape moves the requests on by one interval, and returns their bodies.
func scrape(n *node, requests []*series.Batch) (bodies [][]byte) {
	for _, b := range requests {
		for i := range b.Timestamps {
			b.Timestamps[i] += scrapeMillis
			b.Values[i] += float64(i)
		}
		bodies = append(bodies, n.encode(b))
	}
	return bodies
}

func spent() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return u.Utime.Nano() + u.Stime.Nano()
}

// BenchmarkPairBesideAPlainSender compares the CPU time for 100,000 series from both replicas with
// that for one sender on a node without pairs. It leaves out the sockets and the disk.
func BenchmarkPairBesideAPlainSender(b *testing.B) {
	for _, c := range []struct {
		name            string
		version, stride int // the stride of the standby
	}{{"1.0", 1, 1}, {"2.0", 2, 1}, {"1.0 scattered", 1, 7919}, {"2.0 scattered", 2, 7919}} {
		b.Run(c.name, func(b *testing.B) {
			plain := newNode(b, func(o *Options) { o.ReplicaLabel = "" })
			pair := newNode(b, func(o *Options) { o.ReplicaLabel = "prometheus_replica" })
			plain.version = c.version
			pair.version = c.version
			elected, standby := kubelet("prometheus-k8s-0", 1), kubelet("prometheus-k8s-1", c.stride)
			var took [3]int64 // in the fastest round, which other load disturbs least
			round := func() {
				plain.passed.Add(scrapeMillis)
				pair.passed.Add(scrapeMillis)
				first, second := scrape(pair, elected), scrape(pair, standby)
				runtime.GC()
				for i, n := range []*node{plain, pair, pair} {
					before := spent()
					for _, body := range [][][]byte{first, first, second}[i] {
						if r := n.post(body); r.StatusCode() != []int{204, 204, 202}[i] {
							b.Fatal(r)
						}
					}
					if i == 2 {
						pair.fill(b.Context())
					}
					took[i] = min(took[i], spent()-before)
				}
			}
			for range 4 {
				round()
			}
			took = [3]int64{math.MaxInt64, math.MaxInt64, math.MaxInt64}
			for b.Loop() {
				round()
			}
			for i, name := range []string{"plain", "elected", "standby"} {
				b.ReportMetric(float64(took[i])/benchSeries, name+"-CPU-ns/sample")
			}
			b.ReportMetric(float64(took[1]+took[2])/float64(took[0]), "pair/plain")
		})
	}
}
