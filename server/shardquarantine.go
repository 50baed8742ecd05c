package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/model/unit"
)

const (
	methodQuarantine  = "quarantine"
	problemQuarantine = "quarantine"
)

// keysVerdict is the operator's decision on keys in quarantine. Without a name it decides nothing.
type keysVerdict struct {
	Name     string `json:"name"` // kind/name, or all
	Delete   bool   `json:"delete"`
	LoseData bool   `json:"loseData"`
}

// quarantineList is the reply to methodQuarantine.
type quarantineList struct {
	Quarantined []string `json:"quarantined"`
	Refusal     string   `json:"refusal,omitempty"`
}

// reportQuarantine keeps this node's problem up to date, until ctx ends.
func (p *placer) reportQuarantine(ctx context.Context) error {
	for ctx.Err() == nil {
		names, changed := p.keyMoves.Quarantined()
		text := ""
		if len(names) > 0 {
			text = fmt.Sprintf("shard %d has returned with an older store, and refuses keys until you keep or delete them "+
				"(docs/operating/SHARD-FAILURES.md#keys-in-quarantine): %s", p.Shards().Shard(), strings.Join(names, ", "))
		}
		p.SetProblem(problemQuarantine, text)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

// decideQuarantine passes a decision to its shard. A deletion takes as long as the keys are many, so it has no deadline.
func (c *clustered) decideQuarantine(ctx *fasthttp.RequestCtx) {
	arg := func(name string) string { return string(ctx.QueryArgs().Peek(name)) }
	verdict := keysVerdict{Name: arg("name"), Delete: arg("keys") == "delete", LoseData: arg("lose_data") == "true"}
	shard, err := strconv.ParseUint(arg("shard"), 10, 16)
	switch decides := verdict.Delete || arg("keys") == "keep"; {
	case verdict.Name+arg("keys") != "" && (!decides || verdict.Name == ""):
		failAPI(ctx, kindBadData, "a decision needs a name, and keys=keep or keys=delete")
		return
	case c == nil:
		failAPICode(ctx, fasthttp.StatusConflict, "conflict", "a single node has no quarantine")
		return
	case err != nil || !slices.Contains(c.Shards().Newest().Serving(), placement.Number(shard)):
		failAPI(ctx, kindBadData, "shard takes the number of a shard that serves")
		return
	}
	switch list, err := askLeader[quarantineList](context.Background(), c, placement.Number(shard), methodQuarantine, verdict); {
	case err != nil:
		comeAgain(ctx, err.Error())
	case list.Refusal != "":
		failAPICode(ctx, fasthttp.StatusConflict, "conflict", list.Refusal)
	default:
		data, _ := json.Marshal(list) // no field can fail
		door.Send(ctx, fasthttp.StatusOK, fmt.Appendf(nil, `{"status":"success","data":%s}`+"\n", data))
	}
}

func (p *placer) serveQuarantine(ctx context.Context, c *call.Call) error {
	var verdict keysVerdict
	if err := json.Unmarshal(c.Body, &verdict); err != nil {
		return err
	}
	fence, err := p.currentFence(ctx)
	if err != nil {
		return err
	}
	reply := quarantineList{Quarantined: []string{}}
	names, _ := p.keyMoves.Quarantined()
	if verdict.Name != "" && verdict.Name != "all" && !slices.Contains(names, verdict.Name) {
		reply.Refusal = fmt.Sprintf("%.100q is not in quarantine on this shard: a request with only the shard lists the names", verdict.Name)
	}
	for _, text := range names {
		if verdict.Name != "all" && verdict.Name != text {
			reply.Quarantined = append(reply.Quarantined, text)
			continue
		}
		kind, rest, _ := strings.Cut(text, "/")
		name := placement.Name{Kind: placement.Kind(kind), Name: rest}
		err := p.keyMoves.Release(ctx, fence, name, verdict.Delete || verdict.LoseData, func() error {
			switch {
			case !verdict.Delete:
				return nil
			case name.Kind == placement.Keyspace:
				return p.dropHere(ctx, fence, name.Name)
			}
			return p.values.kinds[name.Kind].Clear(ctx, fence, unit.Unit{Name: name, Slots: placement.Everything})
		})
		if errors.Is(err, keymove.ErrStrays) {
			reply.Refusal = err.Error() + ": export them from its folder, and add lose_data=true"
		} else if err != nil {
			return err
		}
	}
	return c.ReplyJSON(reply)
}
