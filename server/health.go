package server

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/crashes"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/report"
)

// phase is where a node is in its life.
type phase struct {
	name  string // for people
	ready bool
}

const replaying = "replaying the log"

var (
	phaseStarting   = phase{name: "starting"}
	phaseRecovering = phase{name: "opening the store"}
	phaseFull       = phase{name: "the disk is full, waiting for space to open the store"}
	phaseReplaying  = phase{name: replaying + ", writes are accepted"}
	phaseReady      = phase{name: "ready", ready: true}
	phaseStopping   = phase{name: "stopping"}
)

// vitals answers whether the node lives and whether it can serve.
type vitals struct {
	current   atomic.Pointer[phase]
	member    atomic.Pointer[member.Member]  // nil: not yet, or the node is alone
	reporters atomic.Pointer[reporters]      // nil: not yet
	store     atomic.Pointer[pebblekv.Store] // nil: not yet
	// staleReads returns cluster.stale-reads. It is set before member.
	staleReads func() time.Duration
	progress   progress
	judge      *report.Service
	crashes    *crashes.Record
}

func (h *vitals) set(p phase) { h.current.Store(&p) }

func (h *vitals) phase() phase {
	if p := h.current.Load(); p != nil {
		return *p
	}
	return phaseStarting
}

func (h *vitals) healthy(ctx *fasthttp.RequestCtx) {
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString("Varve is healthy.\n")
}

// obstacle returns why requests do not work on this node, or nil. It does not block.
func (h *vitals) obstacle() error {
	if err := h.stall(); err != nil {
		return err
	}
	p, m := h.phase(), h.member.Load()
	var inCluster error
	if m != nil && (p.ready || p == phaseReplaying) {
		inCluster = m.Serves()
	}
	switch {
	case p.ready, errors.Is(inCluster, member.ErrDiverged), errors.Is(inCluster, member.ErrVotesHeld):
		return inCluster
	case inCluster != nil:
		return fmt.Errorf("%s; %w", replaying, inCluster)
	}
	return errors.New(h.doing())
}

// doing says what a node does that does not serve yet.
func (h *vitals) doing() string {
	switch m := h.member.Load(); {
	case m == nil:
	case m.IsSpare():
		return "this node is a spare, and serves no client until it is part of a shard"
	case h.phase() == phaseReplaying:
		if err := m.Serves(); err != nil {
			return replaying + "; " + err.Error()
		}
	default:
		if c := m.Copy(); c != nil {
			return "this node " + c.String()
		}
	}
	return h.phase().name
}

// answersStale reports whether cluster.stale-reads lets this node answer queries by itself.
func (h *vitals) answersStale() bool {
	m := h.member.Load()
	return m != nil && h.phase().ready && h.staleReads() > 0 && m.Age(join.GroupSamples) <= h.staleReads()
}

// publish lets the other members know whether this one is ready, and returns the reason if not.
func (h *vitals) publish() (reason string) {
	if err := h.obstacle(); err != nil {
		reason = err.Error()
	}
	if m := h.member.Load(); m != nil && !m.IsSpare() {
		m.SetProblem(member.ProblemUnready, reason)
	}
	return reason
}

// copiesObstacle is obstacle for keyspaces with copies, which need no leader.
func (h *vitals) copiesObstacle() error {
	if err := h.stall(); err != nil {
		return err
	}
	p, r := h.phase(), h.reporters.Load()
	if m := h.member.Load(); r == nil || !p.ready && p != phaseReplaying || m != nil && m.IsSpare() {
		return errors.New(h.doing())
	}
	return r.copies.Serves()
}

// readiness counts stale answers as ready, unless the request has strict=true. With copies=true it covers only
// keyspaces with copies.
func (h *vitals) readiness(ctx *fasthttp.RequestCtx) {
	text := "Varve is ready.\n"
	if ctx.QueryArgs().GetBool("copies") {
		if err := h.copiesObstacle(); err != nil {
			front.FailText(ctx, fasthttp.StatusServiceUnavailable, "Varve is not ready: "+err.Error()+".")
			return
		}
		text = "Varve is ready for keyspaces with copies.\n"
	} else if err := h.obstacle(); err != nil {
		if ctx.QueryArgs().GetBool("strict") || !h.answersStale() {
			front.FailText(ctx, fasthttp.StatusServiceUnavailable, "Varve is not ready: "+err.Error()+".")
			return
		}
		text = "Varve is ready for stale reads only: " + err.Error() + ".\n"
	}
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString(text)
}

func (h *vitals) problems() []member.Problem {
	h.publish()
	return h.member.Load().Problems()
}

func (n *Node) newJudge() *report.Service {
	return report.New(report.Options{
		Route: n.front.ReadOwn, Enter: n.front.Enter, Ready: n.ready, Metrics: n.registry, ReadOnly: n.Config().Storage.ReadOnly,
		CrashLoop: n.health.crashes.Loop, AwaitingRestart: n.config.awaitingRestart,
	})
}

func (h *vitals) report(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	who := front.CallerOf(ctx)
	return h.judge.Serve(ctx, who.Name, who.Identity.Tenants)
}

func (h *vitals) attach(all part.List, c *clustered) {
	var p report.Parts
	if c != nil {
		p = report.Parts{Name: c.Name(), Members: c.Status, Map: c.Shards().Newest, Calls: c.calls(), Server: c.Shards().Server}
	}
	for _, one := range all {
		if one.Findings != nil {
			p.Hooks = append(p.Hooks, report.Hook{Name: one.Name, Find: one.Findings})
		}
	}
	p.Hooks = append(p.Hooks, report.Hook{Name: "the disk", Find: h.stallFindings})
	h.judge.Attach(p)
}
