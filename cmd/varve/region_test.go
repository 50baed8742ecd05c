package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/region"
)

func TestRegionTables(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := &region.Status{Name: "eu", Warnings: []string{"shard 2 is silent"}}
	s.Peers = []region.PeerStatus{
		{Name: "ap", State: region.StateUnreachable, KeyLagSeconds: new(3725.0), LastError: "no route"},
		{
			Name: "us", State: region.StateUp, RTTSeconds: 0.071, ClockOffsetSeconds: 0.003, QueuedBytes: 2 << 20,
			SampleLagSeconds: new(0.4), KeyLagSeconds: new(0.1), LastError: "long ago", LastErrorTime: now.Add(-time.Hour),
		},
	}
	s.Keyspaces = []region.KeyspaceStatus{{Keyspace: "flags", Sites: []string{"eu", "us"}, Home: "eu", State: "filling, 40 %"}}
	const want = `PEER  STATE        RTT    SAMPLE LAG  QUEUED   KEY LAG  CLOCK
ap    unreachable  -      -           0 B      1h2m5s   -
us    up           71 ms  0.4 s       2.0 MiB  0.1 s    +3 ms
KEYSPACE  RULE  REGIONS  HOME  UNSENT  CONFLICTS  STATE
flags     -     eu, us   eu    0       0          filling, 40 %
warning: ap: no route
warning: shard 2 is silent
`
	var got strings.Builder
	if err := writeRegions(&got, s, now); err != nil || got.String() != want {
		t.Errorf("got %v and\n%s", err, &got)
	}
	down := regionTrouble(s)
	s.Peers = s.Peers[1:]
	well := regionTrouble(s)
	s.Details = map[string][]any{region.DetailUndeclared: {"carts"}}
	if lacks := regionTrouble(s); !errors.Is(down, errPeerDown) || well != nil || !errors.Is(lacks, errUndeclared) {
		t.Errorf("the troubles are %v, %v and %v", down, well, lacks)
	}
}

func TestRegionStatusFailsUntilAllAgree(t *testing.T) {
	for _, s := range []region.Status{
		{Details: map[string][]any{region.DetailAwaited: {"Tenant a"}}},
	} {
		if err := regionTrouble(&s); !errors.Is(err, errAwaited) {
			t.Errorf("%+v: %v", s, err)
		}
	}
}
