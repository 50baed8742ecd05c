package region

import (
	"testing"
	"time"
)

func TestStuckFollowsTheLastError(t *testing.T) {
	s := Status{Peers: []PeerStatus{{Name: "us"}}}
	for i, c := range []struct {
		text       string
		flag, want bool
	}{
		{"any words", true, true},
		{"us does not respond", false, false},
	} {
		s.Add(Status{Peers: []PeerStatus{{Name: "us", LastError: c.text, LastErrorTime: time.Unix(int64(i), 0), Stuck: c.flag}}})
		if got := s.Peers[0].Stuck; got != c.want {
			t.Errorf("%s: stuck is %t", c.text, got)
		}
	}
}
