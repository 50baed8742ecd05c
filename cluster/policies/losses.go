package policies

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/keymove"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/strict"
)

// methodAccept takes kind/name or all, and returns the names whose losses the shard has had.
var methodAccept = call.JSONMethod[string, []string]{Name: "accept-loss", At: call.KeysLeader}

const (
	acceptWait = 10 * time.Second
	// lossWarning has neither name nor time, so a response of several shards has it once.
	lossWarning = "keys or documents may be missing or outdated, because a shard was restored, reset or given up: see varve status"
)

func lossName(name placement.Name) string { return string(name.Kind) + "/" + name.Name }

// Findings tells of the losses on this shard that nobody has accepted.
func (s *Shard) Findings(context.Context) []health.Finding {
	f := health.Finding{
		Part: "keys", Kind: "keys-lost", Severity: health.Warning, Figure: "Keys lost", Link: "#/cluster",
		Text: "Keys or documents may be missing or outdated, because a shard was restored, reset or given up.",
		Advice: "Import what is missing, and run varve cluster accept-loss with a name, or with all. " +
			"See docs/operating/SHARD-FAILURES.md#lost-keys",
	}
	for name, at := range s.stores.Mover.Losses() {
		text := lossName(name) + " since " + at.Format(time.RFC3339)
		if name == keymove.FirstShard {
			text += ": any keyspace or database on shard 1"
		}
		f.Details = append(f.Details, health.Detail{Text: text})
		if f.Since.IsZero() || at.Before(f.Since) {
			f.Since = at
		}
	}
	if len(f.Details) == 0 {
		return nil
	}
	slices.SortFunc(f.Details, func(a, b health.Detail) int { return cmp.Compare(a.Text, b.Text) })
	return []health.Finding{f}
}

// WarnOfLosses has the reads among some routes warn of a loss of what they read. P is nil on a single node.
func (p *Placer) WarnOfLosses(routes []door.Route, reads func(*fasthttp.RequestCtx) placement.Name) []door.Route {
	for i, r := range routes {
		if p == nil || r.Needs != door.Read {
			continue
		}
		routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
			r.Handle(ctx)
			if mover := p.mover.Load(); mover != nil && mover.HasLosses() && !mover.LostAt(reads(ctx)).IsZero() {
				strict.Warn(&ctx.Response.Header, lossWarning)
			}
		}
	}
	return routes
}

// AcceptLoss has all shards remove the record of a loss. P is nil on a single node.
func (p *Placer) AcceptLoss(request *fasthttp.RequestCtx) (any, *door.Refusal) {
	name := string(request.QueryArgs().Peek("name"))
	if name == "" {
		return nil, door.BadRequest("name takes a name that varve status lists, such as keyspace/carts, or all")
	}
	accepted := []string{}
	if p != nil {
		ctx, cancel := context.WithTimeout(context.Background(), acceptWait)
		defer cancel()
		for _, r := range methodAccept.AskEach(ctx, p.o.Client.Leader, p.Map().Serving(), name) {
			if r.Err != nil {
				return nil, door.Unavailable("shard %d may keep its record of the loss; repeat the request: %v", r.From, r.Err)
			}
			accepted = append(accepted, r.Reply...)
		}
	}
	if len(accepted) == 0 && name != "all" {
		return nil, door.Refuse(fasthttp.StatusNotFound, "not_found", "no loss of %.100q is recorded: varve status lists the names", name)
	}
	slices.Sort(accepted)
	return map[string][]string{"accepted": slices.Compact(accepted)}, nil
}

func (s *Shard) serveAccept(ctx context.Context, chosen string) (accepted []string, _ error) {
	fence, err := s.currentFence(ctx)
	if err != nil {
		return nil, err
	}
	for name := range s.stores.Mover.Losses() {
		if chosen != "all" && chosen != lossName(name) {
			continue
		}
		if err := s.stores.Mover.Accept(fence, name); err != nil {
			return nil, err
		}
		s.o.Log.Warn("loss of keys accepted", "kind", name.Kind, "name", name.Name)
		accepted = append(accepted, lossName(name))
	}
	return accepted, nil
}

// BackupWarnings says that a snapshot of this node has keys in quarantine.
func (p *Placer) BackupWarnings() []string {
	names, _ := p.mover.Load().Quarantined()
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("it has keys in quarantine, which a restored shard refuses too: %.400s", strings.Join(names, ", "))}
}
