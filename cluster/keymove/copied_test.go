package keymove

import (
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

type fakeReplica struct {
	version uint64
	voted   time.Time
}

func (r *fakeReplica) RowsVersion() uint64    { return r.version }
func (r *fakeReplica) VotedAsCopy() time.Time { return r.voted }

// HasLosses also holds back the deletion of objects.
func TestLossOfACopyLastsFromTheVoteToItsAcceptance(t *testing.T) {
	rows, r := memkv.New(memkv.Options{}), &fakeReplica{voted: time.Unix(1, 0)}
	v := Alone(rows)
	v.o.Replica = r
	expect := func(when string, err error, want bool) {
		t.Helper()
		if got := v.HasLosses(); got != want || err != nil || !v.RestoredAt(FirstShard).IsZero() {
			t.Fatalf("%s: a loss: %t, %v", when, got, err)
		}
	}
	expect("without keys", nil, false)
	expect("before the row", kv.Put(rows, []byte{keyspace.Generic, 1}, nil, kv.Sync), true)
	_, err := v.serveCopied(t.Context(), r.voted)
	*r = fakeReplica{version: 1}
	expect("with the row", err, true)
	expect("after the acceptance", v.Accept(nil, FirstShard), false)
}
