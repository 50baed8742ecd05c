package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"sync/atomic"
	"time"
)

// A flood is a cardinality explosion. One metric of one job has 20 labels, and its path of
// 98 bytes is new in every sample. Every value is 1.
const (
	FloodMetric = "http_server_requests_total"
	FloodLabel  = "path"
	FloodJob    = "storefront"
)

// A path is /api/v2/customers/UUID/orders/UUID.
const (
	pathStart  = "/api/v2/customers/"
	pathMiddle = "/orders/"
	uuidBytes  = 36
	pathVaried = 2*uuidBytes + len(pathMiddle)
)

// FloodOptions says how large a flood is. IngestOptions.Rate sets its pace.
type FloodOptions struct {
	Series            int
	Seed              uint64  // another seed gives other paths
	Labels            []Label // set on every series
	Protocol          Protocol
	SamplesPerRequest int
	Connections       int
	// The samples are spread evenly over Span from Start on. Without Start they have the clock's time.
	Start time.Time
	Span  time.Duration
}

// NewFlood returns a source for every connection. Together they yield each series once.
func NewFlood(o FloodOptions) ([]Source, error) {
	if o.Protocol == InfluxLines {
		return nil, errors.New("a flood needs remote write 1 or 2")
	}
	if slices.ContainsFunc(o.Labels, func(l Label) bool { return l.Name == FloodLabel }) {
		return nil, errors.New("a flood sets the label " + FloodLabel + " itself")
	}
	sizes := FleetOptions{
		Fleet: Fleet{Series: o.Series}, SamplesPerRequest: o.SamplesPerRequest, Connections: o.Connections,
		Interval: 1, Start: o.timeOf(0),
	}
	if err := errors.Join(sizes.check(), checkTimestamp(o.timeOf(o.Series))); err != nil {
		return nil, err
	}
	taken := new(atomic.Int64)
	sources := make([]Source, o.Connections)
	for i := range sources {
		sources[i] = &floodSource{options: o, taken: taken}
	}
	return sources, nil
}

// timeOf returns the time of a series's sample, in milliseconds.
func (o FloodOptions) timeOf(series int) int64 {
	if o.Start.IsZero() {
		return time.Now().UnixMilli()
	}
	return o.Start.Add(o.Span / time.Duration(max(o.Series, 1)) * time.Duration(series)).UnixMilli()
}

// FloodPods returns the labels of each pod that floods, without the metric's name and the path.
func FloodPods(more ...Label) [][]Label {
	f := Fleet{Labels: append([]Label{{"job", FloodJob}, {"code", "200"}, {"method", "GET"}}, more...)}
	pods := make([][]Label, servicePods)
	for i := range pods {
		pods[i] = f.nodePodLabels(i*nodePods, 0).application
	}
	return pods
}

// FloodPath returns the path of a flood's series.
func FloodPath(seed uint64, series int) string {
	var varied [pathVaried]byte
	putPath(varied[:], seed, series)
	return pathStart + string(varied[:])
}

// floodSource writes new paths and times over one compressed body.
type floodSource struct {
	options FloodOptions
	taken   *atomic.Int64 // series, by all sources

	body         Body
	paths, times []int // where they are in the body
}

// FirstPass implements Source.
func (s *floodSource) FirstPass() int { return 0 }

// Next implements Source.
func (s *floodSource) Next(ctx context.Context) (Body, bool) {
	o := &s.options
	first := int(s.taken.Add(int64(o.SamplesPerRequest))) - o.SamplesPerRequest
	count := min(o.SamplesPerRequest, o.Series-first)
	if count <= 0 || ctx.Err() != nil {
		return Body{}, false
	}
	if count != s.body.Samples {
		s.encode(count)
	}
	s.body.Time = o.timeOf(first)
	for _, at := range s.times {
		putTimestamp(s.body.Bytes[at:], s.body.Time)
	}
	for i, at := range s.paths {
		putPath(s.body.Bytes[at:], o.Seed, first+i)
	}
	return s.body, true
}

// encode makes a body for so many series.
func (s *floodSource) encode(count int) {
	var e encoder
	e.reset(s.options.Protocol)
	pods := FloodPods(s.options.Labels...)
	samples := make([]int, count)
	for i := range samples {
		ls := []Label{{"__name__", FloodMetric}, {FloodLabel, FloodPath(0, i)}}
		for _, l := range pods[i*len(pods)/count] {
			ls = setLabel(ls, l.Name, l.Value)
		}
		sortLabels(ls)
		samples[i] = e.series(ls, timestampMin, 1)
	}
	plain, moved := e.plain()

	var patches []patch
	path := 0
	earlier := -1
	for i, sample := range samples {
		path += bytes.Index(plain[path:], []byte(FloodPath(0, i))) + len(pathStart)
		at := moved + sample + sampleTimestamp
		patches = append(patches, patch{path, pathVaried, -1}, patch{at, timestampBytes, earlier})
		earlier = at
	}
	// Remote write 2.0 has all paths before all samples.
	slices.SortFunc(patches, func(a, b patch) int { return a.at - b.at })
	block, places := new(compressor).compress(nil, plain, patches)

	s.body = Body{Bytes: block, Plain: len(plain), Samples: count}
	s.paths = nil
	s.times = nil
	for i, at := range places {
		switch {
		case patches[i].size == pathVaried:
			s.paths = append(s.paths, at)
		case at >= 0:
			s.times = append(s.times, at)
		}
	}
}

// putPath writes what follows pathStart.
func putPath(dst []byte, seed uint64, series int) {
	n := scramble(seed) + 4*uint64(series)
	putUUID(dst, scramble(n), scramble(n+1))
	copy(dst[uuidBytes:], pathMiddle)
	putUUID(dst[uuidBytes+len(pathMiddle):], scramble(n+2), scramble(n+3))
}

func putUUID(dst []byte, high, low uint64) {
	var raw [16]byte
	binary.BigEndian.PutUint64(raw[:], high)
	binary.BigEndian.PutUint64(raw[8:], low)
	at := hex.Encode(dst, raw[:4])
	for _, group := range [...][]byte{raw[4:6], raw[6:8], raw[8:10], raw[10:]} {
		dst[at] = '-'
		at += 1 + hex.Encode(dst[at+1:], group)
	}
}

// scramble is a step of SplitMix64. Different numbers give different results.
func scramble(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
