package twin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

const pairTenant, unfilledMetric = "paired", "unfilled"

// pair is two senders that write a counter of the beats through all steps. Varve has to store what one
// server would have: a sample in each beat, from the replica that the test expects to be elected.
type pair struct {
	elected  int // 0 or 1
	silent   bool
	beat     time.Time // of the last samples
	requests int
	want     []point
	unfilled int64 // the time of a sample that only the standby has sent
}

// sendPair has the replicas write, once in a beat.
func (w *twins) sendPair() {
	p, now := &w.pair, time.Now().Truncate(beat)
	if now.Equal(p.beat) || sinceBeat() > quietUntil-3*time.Second {
		return
	}
	p.beat = now
	if !p.silent && w.sendAs(p.elected) != http.StatusNoContent {
		w.t.Fatalf("replica %d of the pair is not elected", p.elected)
	}
	switched := w.sendAs(1-p.elected) == http.StatusNoContent
	if p.silent {
		p.want = append(p.want, p.sample(1-p.elected))
	} else {
		p.want = append(p.want, p.sample(p.elected))
	}
	if switched {
		p.elected = 1 - p.elected
		p.silent = false
	}
	// A killed member is cut off and then stopped. It would try to store the sample for longer than a step may last.
	if len(p.want) == 1 && w.settings.nodes == 1 {
		w.sendTooOld()
	}
}

// sample gives the second replica a later time and an older value, so a mix of both has resets.
func (p *pair) sample(replica int) point {
	return point{ms: p.beat.UnixMilli() + int64(replica)*2000, value: float64(p.beat.Unix() - int64(replica))}
}

func (w *twins) sendAs(replica int) (status int) {
	return w.sendSample(replica, "beats_total", w.pair.sample(replica))
}

// sendTooOld has both replicas write one old sample, and the standby another one. Only the second is a gap.
func (w *twins) sendTooOld() {
	p := &w.pair
	old := point{ms: p.beat.Add(-4 * time.Hour).UnixMilli()}
	w.sendSample(1-p.elected, "covered", old)
	w.sendSample(p.elected, "covered", old)
	w.sendSample(1-p.elected, unfilledMetric, old)
	p.unfilled = old.ms
}

// checkUnfilled expects the answer of every node to name that gap, once the sample has had its time.
func (w *twins) checkUnfilled() {
	if w.pair.unfilled == 0 || time.Since(time.UnixMilli(w.pair.unfilled)) < 4*time.Hour+8*time.Minute {
		return
	}
	path := fmt.Sprint("/api/v1/query?time=", w.pair.unfilled/1000, "&query=")
	for _, n := range w.varve.running() {
		answer := w.varve.call(n, "GET", path+"covered", nil, "X-Scope-OrgID", pairTenant)
		if bytes.Contains(answer, []byte("filled no hole")) {
			w.t.Fatalf("%s names a sample that both replicas have sent: %s", n.name, answer)
		}
		answer = w.varve.call(n, "GET", path+unfilledMetric, nil, "X-Scope-OrgID", pairTenant)
		stored := bytes.Contains(answer, []byte(`"value"`)) // by a switch
		if !stored && !bytes.Contains(answer, []byte("of the HA pair")) {
			w.t.Fatalf("%s does not name the unfilled sample: %s", n.name, answer)
		}
	}
}

func (w *twins) sendSample(replica int, metric string, s point) (status int) {
	path := "/api/v1/write"
	if replica != 0 { // Only its URL tells it from the first replica.
		path += fmt.Sprint("?extra_label=prometheus_replica=", replica)
	}
	body, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{
		Labels: []prompb.Label{
			{Name: "__name__", Value: metric}, {Name: "prometheus", Value: "pair"}, {Name: "prometheus_replica", Value: "0"},
		},
		Samples: []prompb.Sample{{Timestamp: s.ms, Value: s.value}},
	}}}).Marshal()
	w.must(err)
	for attempt := 0; ; attempt++ {
		running := w.varve.running()
		w.pair.requests++
		status, answer := w.varve.request(running[w.pair.requests%len(running)], "POST", path, snappy.Encode(nil, body),
			"X-Scope-OrgID", pairTenant)
		if status/100 == 2 {
			return status
		}
		if attempt == 10 {
			w.t.Fatalf("a write of the pair: %d %s", status, answer)
		}
		sleep(100 * time.Millisecond)
	}
}

func (w *twins) failSender() string {
	w.pair.silent = true
	for beats := 0; w.pair.silent; beats++ {
		if beats == 5 {
			w.t.Fatal("the standby of the pair is not elected")
		}
		w.pass(1)
	}
	return fmt.Sprint("replica ", w.pair.elected, " takes over")
}

func (w *twins) comparePair() {
	w.checkUnfilled()
	var answer struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Values [][2]json.Number
			}
		}
	}
	path := "/api/v1/query?" + url.Values{"query": {"beats_total[900d]"}, "time": {fmt.Sprint(time.Now().Add(beat).Unix())}}.Encode()
	w.must(json.Unmarshal(w.varve.call(w.varve.running()[0], "GET", path, nil, "X-Scope-OrgID", pairTenant), &answer))
	var got, want []string
	for _, s := range answer.Data.Result {
		for _, v := range s.Values {
			got = append(got, fmt.Sprint(v[0], " ", v[1], " ", s.Metric))
		}
	}
	for _, p := range w.pair.want {
		want = append(want, fmt.Sprintf("%d %.0f map[__name__:beats_total prometheus:pair]", p.ms/1000, p.value))
	}
	w.compareLines("samples of the pair", got, want)
}
