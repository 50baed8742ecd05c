package main

import (
	"strings"
	"testing"
)

func TestCheckPassesOnlyEndedShards(t *testing.T) {
	with := func(third string) string {
		return `{"sharding": {"shards": [{"number": 1, "state": "active"}, {"number": 2, "state": "active"},
			{"number": 3, "state": "` + third + `"}, {"number": 4, "state": "ended"}]}}`
	}
	for status, want := range map[string]string{
		`{"waiting": ""}`:             "",
		with("ended"):                 "",
		with("active"):                "shard 3 is active: run varve cluster drain --shard=3 --wait",
		with("draining"):              "shard 3 is draining",
		with("forming"):               "shard 3 is forming",
		`{"spare": true}`:             "cannot tell",
		`{"waiting": "the log"}`:      "cannot tell",
		`{"notReady": "no majority"}`: "cannot tell",
	} {
		err := checkEnded([]byte(status), 2)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", status, err, want)
		}
	}
}
