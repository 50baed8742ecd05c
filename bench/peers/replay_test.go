package main

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

func TestLapsFollowEachOther(t *testing.T) {
	end := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, l := range replayLoads {
		if l.recording == "" {
			l.recording = recorded.Hosts
		}
		l.copies = 2
		l.laps = 2
		l.encoding = ""
		requests, err := l.requests("")
		if err != nil {
			t.Fatal(err)
		}
		steps, err := l.steps(requests, end)
		if err != nil || len(steps) != 2*len(requests) {
			t.Fatalf("%s: %d steps: %v", l.name, len(steps), err)
		}
		var bodies [2][]byte
		points := 0
		for i, step := range steps {
			points += step.points
			for _, body := range step.bodies {
				bodies[i/len(requests)] = append(bodies[i/len(requests)], body...)
			}
		}
		first := recorded.NewRequest("", steps[0].format, bodies[0])
		second := recorded.NewRequest("", steps[0].format, bodies[1])
		if first.Points+second.Points != points || !first.At.Before(second.At.Add(-second.Span)) || second.At.After(end) {
			t.Errorf("%s: %d and %d of %d points, over %v until %v and %v", l.name, first.Points, second.Points, points, first.Span, first.At, second.At)
		}
	}
}

func TestAFileOfRequestsMustBeWhole(t *testing.T) {
	want := recorded.Load(t, time.Now(), recorded.Hosts)[0]
	compress, err := newCompressor("gzip")
	if err != nil {
		t.Fatal(err)
	}
	body, err := compress(want.Body)
	if err != nil {
		t.Fatal(err)
	}
	whole := append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))), body...)
	path := filepath.Join(t.TempDir(), "requests")
	for _, length := range []int{2, len(whole) - 1, len(whole)} {
		if err := os.WriteFile(path, whole[:length], 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readRequestFile(path)
		if read := err == nil && got[0].Points == want.Points; read != (length == len(whole)) {
			t.Errorf("%d of %d bytes: %d requests, %v", length, len(whole), len(got), err)
		}
	}
}
