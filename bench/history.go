package bench

import (
	"context"
	"encoding/binary"

	"github.com/klauspost/compress/snappy"
)

// NewHistory returns sources that send a fleet from Start to End as a migration does, by remote
// write 1.0. A request has whole pods, and the given number of scrapes of each series. No pod is replaced.
func NewHistory(o FleetOptions, scrapes int) ([]Source, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	lines := o.lines()
	var sources []Source
	for i := range o.Connections {
		s := &historySource{options: o, scrapes: scrapes, at: o.Start, scrape: scrape{random: newRandom(o.Seed + uint64(i) + 1)}}
		for number := i; number*len(lines) < o.Series; number += o.Connections {
			labelsOf := o.labeller(number, 0)
			pod := historyPod{phase: int64(scramble(uint64(number)) % uint64(o.Interval))}
			for _, l := range lines[:min(len(lines), o.Series-number*len(lines))] {
				pod.labels = append(pod.labels, appendLabels(nil, labelsOf(l)))
				pod.models = append(pod.models, model{l.kind, l.start})
			}
			s.pods = append(s.pods, pod)
		}
		sources = append(sources, s)
	}
	return sources, nil
}

// historyPod has the encoded labels and the state of each series of a pod.
type historyPod struct {
	labels [][]byte
	models []model
	phase  int64
}

// historySource sends some scrapes of all its pods, and then the next ones.
type historySource struct {
	options FleetOptions
	scrapes int
	pods    []historyPod
	scrape  scrape

	at            int64 // of the first of these scrapes
	next          int   // pod
	values        []float64
	plain, packed []byte
}

// FirstPass implements Source.
func (s *historySource) FirstPass() int { return 0 }

// Next implements Source.
func (s *historySource) Next(ctx context.Context) (Body, bool) {
	if s.next == len(s.pods) {
		s.next = 0
		s.at += int64(s.scrapes) * s.options.Interval
	}
	scrapes := min(s.scrapes, int((s.options.End-s.at)/s.options.Interval))
	if scrapes <= 0 || len(s.pods) == 0 || ctx.Err() != nil {
		return Body{}, false
	}
	s.plain = s.plain[:0]
	samples := 0
	for ; s.next < len(s.pods) && samples < s.options.SamplesPerRequest; s.next++ {
		s.appendPod(&s.pods[s.next], scrapes)
		samples += len(s.values)
	}
	s.packed = snappy.Encode(s.packed[:cap(s.packed)], s.plain)
	return Body{Bytes: s.packed, Plain: len(s.plain), Samples: samples, Time: s.at}, true
}

func (s *historySource) appendPod(pod *historyPod, scrapes int) {
	s.values = s.values[:0]
	for range scrapes { // A bucket follows the series before it, so values are made by scrape.
		for i := range pod.models {
			s.values = append(s.values, s.scrape.next(&pod.models[i]))
		}
	}
	for i, labels := range pod.labels {
		s.plain = binary.AppendUvarint(append(s.plain, 0x0a), uint64(len(labels)+scrapes*sampleBytes))
		s.plain = append(s.plain, labels...)
		for n := range scrapes {
			s.plain = appendSample(s.plain, s.at+pod.phase+int64(n)*s.options.Interval, s.values[n*len(pod.labels)+i])
		}
	}
}
