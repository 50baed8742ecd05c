package move

import (
	"context"
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/tsdb"
)

func TestADayBehindTheHorizonCountsAsNothing(t *testing.T) {
	for _, finished := range []bool{false, true} {
		holder, owner := newReplica(t, 1), newReplica(t, 2)
		holder.write(allSlots, 1)
		a := owner.adopt(holder)
		if finished {
			must(t, owner.db.FinishAdoption(t.Context()))
		}
		must(t, owner.db.DropBefore(t.Context(), testDay+dayLength))
		if got, err := owner.settled(a); err != nil || got != (tsdb.Tally{}) || holder.sent.Samples == 0 || holder.sent.Exemplars == 0 {
			t.Errorf("the owner counts %v, %v; the holder sent %v", got, err, holder.sent)
		}
	}
}

func TestOnlyAnEmptyStageIsTakenBehindTheHorizon(t *testing.T) {
	holder, owner := newReplica(t, 1), newReplica(t, 2)
	must(t, owner.db.DropBefore(t.Context(), testDay+dayLength))
	holder.write(highSlots, 1)
	_, err := owner.settled(owner.adopt(holder))
	must(t, err)
	holder.write(lowSlots, 1)
	if err := owner.stage(owner.begin(), holder); err == nil || !strings.Contains(err.Error(), "before 2026-01-02") {
		t.Errorf("got %v", err)
	}
	owner.expectTidy()
}

// counting is shard 1 of one node and shard 2 of two. Each node replies with the count under its address.
type counting struct {
	Caller
	counts map[string]string
}

func (counting) Replicas(shard placement.Number) (members []call.Replica) {
	for _, name := range map[placement.Number][]string{1: {"holder"}, 2: {"a", "b"}}[shard] {
		members = append(members, call.Replica{Node: placement.Node{Name: name, Address: name}})
	}
	return members
}

func (counting) Leader(context.Context, placement.Number, call.Request) ([]byte, error) {
	return encode(attempt{Number: 1}), nil
}

func (c counting) Node(_ context.Context, _ placement.Number, address string, _ call.Request) ([]byte, error) {
	if c.counts[address] == "absent" {
		return nil, errAbsent
	}
	return []byte(c.counts[address]), nil
}

func TestACopySucceedsOnlyIfAllCountsAgree(t *testing.T) {
	const all = `{"samples":7,"exemplars":2,"windows":3}`
	for name, c := range map[string]struct{ holder, a, b, want string }{
		"equal counts":             {all, all, all, ""},
		"an empty reply":           {all, "", all, "decode"},
		"a day that both dropped":  {"absent", "{}", "{}", ""},
		"a member with nothing":    {all, all, "{}", "sent 7 samples, 2 exemplars and 3 windows, but a node of shard 2 has 0 samples"},
		"a day that stays":         {all, all, "{}", `shard 1 keeps the day from 2026-01-01T00:00:00Z of tenant "red"`},
		"a member without windows": {all, `{"samples":7,"exemplars":2}`, all, "and 0 windows"},
		"a reply that is no count": {all, all, "7", "decode"},
	} {
		shards := remote{counting{counts: map[string]string{"holder": c.holder, "a": c.a, "b": c.b}}}
		err := shards.Copy(t.Context(), placement.Initial(), Unit{From: 1, To: 2, Partition: Partition{Tenant: "red", Start: testDay}})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
