package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/klauspost/compress/snappy"

	"github.com/varve-db/varve/bench"
)

// senderKind is how a sender cuts a scrape of all hosts into requests.
type senderKind struct {
	name           string
	goal           float64 // ratio to the faster peer; 0: none
	perRequest     int     // samples
	within, across bool    // shuffled
	paced          bool    // each request of a scrape has a TLS connection of its own, and a scrape takes a second
}

var senderKinds = []senderKind{
	{name: "in order", perRequest: 2000},
	{name: "shuffled within each request", goal: 0.35, perRequest: 2000, within: true},
	{name: "shuffled across requests", goal: 0.35, perRequest: 2000, across: true},
	{name: "TLS connections of 100 samples a second", goal: 0.5, perRequest: 100, paced: true},
}

// hostSeries is a series that each host has.
type hostSeries struct {
	metric string
	labels []bench.Label // without the name and the instance
	values []float64
}

// readHostSeries returns the series of the first target in the capture of a node exporter.
func readHostSeries(path string) ([]hostSeries, error) {
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	capture, err := bench.ReadCapture(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	var all []hostSeries
	for _, c := range capture {
		ls, err := bench.ParseSeries(c.Name)
		if err != nil {
			return nil, err
		}
		if c.Group == 0 {
			own := slices.DeleteFunc(ls[1:], func(l bench.Label) bool { return l.Name == "instance" || l.Value == "" })
			all = append(all, hostSeries{ls[0].Value, own, c.Values})
		}
	}
	return all, nil
}

// hostSample is a series of a host in one scrape.
type hostSample struct {
	*hostSeries
	host  int
	value float64
}

func (s hostSample) instance() string { return fmt.Sprintf("host-%04d.example.net:9100", s.host) }

// bodies returns the requests of each scrape of so many series. The last scrape is at end.
func (k senderKind) bodies(page []hostSeries, series, scrapes int, end time.Time) [][][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	shuffle := func(s []hostSample) { random.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] }) }
	all := make([][][]byte, scrapes)
	samples := make([]hostSample, series)
	for scrape := range all {
		for i := range samples {
			s, host := &page[i%len(page)], i/len(page)
			samples[i] = hostSample{s, host, s.values[(scrape+host%100)%len(s.values)]}
		}
		if k.across {
			shuffle(samples)
		}
		at := end.Add(time.Duration(scrape+1-scrapes) * 15 * time.Second)
		for request := range slices.Chunk(samples, k.perRequest) {
			if k.within {
				shuffle(request)
			}
			all[scrape] = append(all[scrape], snappy.Encode(nil, remoteWriteOf(request, at)))
		}
	}
	return all
}

// protoMessage is an encoded message of protobuf.
type protoMessage []byte

func (m protoMessage) bytes(field byte, b []byte) protoMessage {
	return append(binary.AppendUvarint(append(m, field<<3|2), uint64(len(b))), b...)
}

func (m protoMessage) text(field byte, s string) protoMessage { return m.bytes(field, []byte(s)) }

func (m protoMessage) fixed(field byte, v uint64) protoMessage {
	return binary.LittleEndian.AppendUint64(append(m, field<<3|1), v)
}

func (m protoMessage) varint(field byte, v uint64) protoMessage {
	return binary.AppendUvarint(append(m, field<<3), v)
}

// remoteWriteOf returns a WriteRequest.
func remoteWriteOf(samples []hostSample, at time.Time) (request protoMessage) {
	var one, part protoMessage
	var ls []bench.Label
	for _, s := range samples {
		ls = append(ls[:0], bench.Label{Name: "__name__", Value: s.metric}, bench.Label{Name: "job", Value: "node"})
		ls = append(append(ls, bench.Label{Name: "instance", Value: s.instance()}), s.labels...)
		slices.SortFunc(ls, func(a, b bench.Label) int { return cmp.Compare(a.Name, b.Name) })
		one = one[:0]
		for _, l := range ls {
			part = part[:0].text(1, l.Name).text(2, l.Value)
			one = one.bytes(1, part)
		}
		part = part[:0].fixed(1, math.Float64bits(s.value)).varint(2, uint64(at.UnixMilli()))
		one = one.bytes(2, part)
		request = request.bytes(1, one)
	}
	return request
}
