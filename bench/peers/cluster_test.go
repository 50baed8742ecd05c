package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFiguresOfProcessesAddUp(t *testing.T) {
	s, _ := fakeServer(t, "varve-shards", "", 200)
	s.process.beside = slices.Repeat([]*process{s.process}, 5)
	if got, err := addUp(s.process, func(int) (int64, error) { return 7, nil }); got != 42 || err != nil {
		t.Errorf("got %d, %v", got, err)
	}
}

func TestShardsAreHeldToOneNode(t *testing.T) {
	const metrics = "varve_shard_call_received_bytes_total 1\nvarve_shard_call_sent_bytes_total 2e3\n"
	counted, _ := fakeServer(t, "varve-shards", metrics, 200)
	counted.nodes = 6
	if got, err := counted.callBytes(t.Context()); got != 2001 || err != nil {
		t.Errorf("%v bytes of calls, %v", got, err)
	}
	if _, err := measureNamed(t.Context(), options{}, "churn", []*running{{server: counted.server}}); !errors.Is(err, errCluster) {
		t.Errorf("a scenario that watches one process ran on a cluster: %v", err)
	}

	servers := []*running{{server: server{name: "varve"}}, {server: counted.server}}
	results := []asked{{Server: "varve", Millis: []float64{1}, CPU: 4}, {Server: "varve-shards", Millis: []float64{1, 1}, CPU: 6, callBytes: 9000}}
	compareAll(servers, results, []answer{mustRead(t, matrixText, false), mustRead(t, strings.Replace(matrixText, `"2"`, `"7"`, 1), false)})
	r := setReport{Outcomes: []outcome{newOutcome(question{title: "raw", span: time.Hour}, sealed, results)}}
	if err := judge([]setReport{r}); !errors.Is(err, errAnswers) || r.Outcomes[0].Peer != "" {
		t.Errorf("judged %v, with the peer %q", err, r.Outcomes[0].Peer)
	}
	if got := clusterTable(r, []server{servers[0].server, counted.server}); !strings.Contains(got, "| raw | sealed | 6.00 | 1.50 | 4.5 | 1 of ") {
		t.Errorf("got\n%s", got)
	}
}
