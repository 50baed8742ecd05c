package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
)

// seriesOfBothKinds counts a native histogram, its classic buckets with +Inf, its sum and its count.
var seriesOfBothKinds = len(prometheus.DefBuckets) + 4

// nativeService times its requests with client_golang's native histograms.
type nativeService struct {
	routes    int
	traced    bool // It has exemplars and classic buckets too.
	registry  *prometheus.Registry
	durations *prometheus.HistogramVec

	mu       sync.Mutex
	random   *rand.Rand
	requests int // of each route before the next page
}

func newNativeService(routes int, traced bool) *nativeService {
	o := prometheus.HistogramOpts{Name: "http_request_duration_seconds", Help: "The time of requests.", NativeHistogramBucketFactor: 1.1}
	if traced {
		o.Buckets = prometheus.DefBuckets
	}
	s := &nativeService{
		routes: routes, traced: traced, registry: prometheus.NewRegistry(),
		durations: prometheus.NewHistogramVec(o, []string{"code", "handler", "method"}),
		random:    rand.New(rand.NewPCG(1, 1)), requests: 1000, // They fill about 45 buckets.
	}
	s.registry.MustRegister(s.durations)
	return s
}

// writeNextPage serves the requests of an interval, and encodes the page as promhttp does.
func (s *nativeService) writeNextPage(w io.Writer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	const requestsPerInterval, requestsPerTrace = 20, 20
	for route := range s.routes {
		observer := s.durations.WithLabelValues("200", fmt.Sprint("/api/v1/route/", route), "GET").(prometheus.ExemplarObserver)
		for range s.requests {
			var trace prometheus.Labels
			if s.traced && s.random.IntN(requestsPerTrace) == 0 {
				trace = prometheus.Labels{"trace_id": fmt.Sprintf("%016x%016x", s.random.Uint64(), s.random.Uint64())}
			}
			observer.ObserveWithExemplar(0.05*math.Exp(0.7*s.random.NormFloat64()), trace)
		}
	}
	s.requests = requestsPerInterval
	families, err := s.registry.Gather()
	for _, family := range families {
		err = errors.Join(err, expfmt.NewEncoder(w, expfmt.NewFormat(expfmt.TypeProtoDelim)).Encode(family))
	}
	return err
}
