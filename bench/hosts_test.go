package bench

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// hostFleet is 30 hosts, of which the last is cut short.
func hostFleet(hosts Hosts, p Protocol) FleetOptions {
	o := testFleet(295)
	o.Hosts, o.Protocol, o.SamplesPerRequest, o.Connections = hosts, p, 50, 1
	return o
}

// bodies hands on the bodies of the first n passes over one connection.
func bodies(t *testing.T, o FleetOptions, n int, body func(Body)) {
	t.Helper()
	sources, err := NewFleet(o)
	if err != nil {
		t.Fatal(err)
	}
	for range n * sources[0].FirstPass() {
		b, ok := sources[0].Next(t.Context())
		if !ok {
			t.Fatal("the source has ended")
		}
		body(b)
	}
}

func TestHostsAsLinesAreThoseOfRemoteWrite(t *testing.T) {
	line := regexp.MustCompile(`^(\w+)((?:,\w+=[^,= ]+)+) ((?:\w+=\d+i,?)+) (\d{13})000000$`)
	for _, hosts := range []Hosts{CPUHosts, DevOpsHosts} {
		var lines, samples []string
		bodies(t, hostFleet(hosts, InfluxLines), 2, func(b Body) {
			before := len(lines)
			for text := range strings.Lines(string(b.Bytes)) {
				m := line.FindStringSubmatch(strings.TrimSuffix(text, "\n"))
				if m == nil {
					t.Fatalf("not a line: %s", text)
				}
				for field := range strings.SplitSeq(m[3], ",") {
					name, _, _ := strings.Cut(field, "=")
					lines = append(lines, m[1]+"_"+name+m[2]+" "+m[4])
				}
			}
			if len(lines)-before != b.Samples {
				t.Fatalf("%d fields, %d samples are announced", len(lines)-before, b.Samples)
			}
		})
		bodies(t, hostFleet(hosts, RemoteWrite1), 2, func(b Body) {
			for _, s := range decode(t, RemoteWrite1, b.Bytes) {
				name, tags := "", ""
				for _, l := range parseLabels(s.series) {
					if l.Name == "__name__" {
						name = l.Value
					} else {
						tags += "," + l.Name + "=" + l.Value
					}
				}
				samples = append(samples, name+tags+" "+strconv.FormatInt(s.time, 10))
			}
		})
		if len(lines) != 2*295 || strings.Join(lines, "\n") != strings.Join(samples, "\n") {
			t.Errorf("%s: lines\n%s\nremote write\n%s", hosts, strings.Join(lines[:3], "\n"), strings.Join(samples[:3], "\n"))
		}
	}
}

// parseLabels undoes fmt.Sprint of labels without spaces.
func parseLabels(text string) (ls []Label) {
	fields := strings.Fields(strings.NewReplacer("[", " ", "]", " ", "{", " ", "}", " ").Replace(text))
	for i := 0; i+1 < len(fields); i += 2 {
		ls = append(ls, Label{fields[i], fields[i+1]})
	}
	return ls
}

// TestLateSamples counts how many samples come after a later one of their series.
//
//test:unraced
func TestLateSamples(t *testing.T) {
	o := testFleet(10_000)
	o.SamplesPerRequest, o.Connections, o.Late = 100, 1, 10
	latest, seen, late := map[string]int64{}, map[string]bool{}, 0
	bodies(t, o, 11, func(b Body) {
		for _, s := range decode(t, o.Protocol, b.Bytes) {
			if s.time < latest[s.series] {
				late++
			}
			latest[s.series] = max(latest[s.series], s.time)
			seen[s.series+strconv.FormatInt(s.time, 10)] = true
		}
	})
	if len(seen) != 110_000 || late != 10_000 {
		t.Errorf("%d different samples, %d late, want 110000 and 10000", len(seen), late)
	}
}
