package log

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

type idleMachine struct{}

func (idleMachine) Apply(*Entry) (any, error) { return nil, nil }

// openWithLog opens a member of three. Each word is a committed entry: a digit for its term, and its data.
func openWithLog(t *testing.T, id uint64, words string, send func(uint64, []byte)) *Group {
	t.Helper()
	var b kv.Batch
	s := state{commit: 1, taken: 1, before: place{1, 1}}
	rows := storage{group: 1}
	for word := range strings.FieldsSeq(words) {
		s.commit++
		s.term = uint64(word[0] - '0')
		rows.append(&b, []*pb.Entry{{Index: new(s.commit), Term: new(s.term), Data: []byte(word[1:])}}, time.Time{}, time.Hour)
	}
	store := memkv.New(memkv.Options{})
	host, err := Open(Options{ID: id, Store: store, Send: send, Now: func() time.Time { return time.Unix(1, 0) }})
	if err := errors.Join(err, begin(&b, 1, founders([]Member{{ID: 1}, {ID: 2}, {ID: 3}}), s), store.Apply(&b, kv.Sync)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = host.Close() })
	g, err := host.Group(1, idleMachine{})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestTermWithTwoLeaders(t *testing.T) {
	large := strings.Repeat("x", messageBytesMax)
	// Members 1 and 2 start with the log others, elect member 1 for the next term, and write. Then member 3 returns.
	for name, c := range map[string]struct {
		others, writes, own string
		agrees              bool
	}{
		"only the last terms agree":  {others: "2", writes: "x y", own: "2 2a 2b 3"},
		"all terms agree":            {others: "2", writes: "x y", own: "2 3 3a"},
		"the leader's log is short":  {others: "2", own: "2 3 3a"},
		"the probe has no data":      {others: "2", writes: large + " y", own: "2 3 3a"},
		"the term is over":           {others: "2 3 3x 3y", own: "2 3 3a"},
		"the last entries are empty": {others: "2 3 3x 4 5", own: "2 3 3a 4 5"},
		"the member only lags":       {others: "2 3 3x 3y", writes: "z", own: "2 3 3x", agrees: true},
		"the member has it all":      {others: "2 2x", writes: "y z", own: "2 2x 3 3y 3z", agrees: true},
	} {
		t.Run(name, func(t *testing.T) {
			var groups []*Group
			start := func(id uint64, words string) *Group {
				groups = append(groups, openWithLog(t, id, words, func(to uint64, frame []byte) {
					if to <= uint64(len(groups)) {
						groups[to-1].host.Receive(id, frame)
					}
				}))
				return groups[id-1]
			}
			now := time.Unix(1, 0)
			run := func(err error) {
				for range 40 {
					now = now.Add(tick / 4)
					for _, g := range groups {
						err = errors.Join(err, g.host.Step(now))
					}
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			leader := start(1, c.others)
			voter := start(2, c.others)
			run(leader.raw.Campaign())
			for data := range strings.FieldsSeq(c.writes) {
				run(leader.raw.Propose([]byte(data)))
			}
			returned := start(3, c.own)
			last := returned.log.last
			run(nil)
			if c.agrees {
				last = leader.log.last
			}
			if (returned.Diverged() == "") != c.agrees || returned.log.last != last {
				t.Errorf("the log ends at %d, want %d; the difference is %q", returned.log.last, last, returned.Diverged())
			}
			if reason, match := leader.Diverged()+voter.Diverged(), leader.peers.progress[3].match; reason != "" || match > leader.log.last {
				t.Errorf("the others say %q, and count on entry %d", reason, match)
			}
		})
	}
}
