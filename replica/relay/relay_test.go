package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
)

// rig is a follower of shard 1 with a relay. All other nodes answer by one handler.
type rig struct {
	*Relay
	t      *testing.T
	self   *calltest.Node
	budget *memory.Budget
	tries  atomic.Int64
	dial   func(context.Context) (net.Conn, error)
}

func listen(t *testing.T, handle fasthttp.RequestHandler) func(context.Context) (net.Conn, error) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &fasthttp.Server{Handler: handle, StreamRequestBody: true, Logger: slog.NewLogLogger(slog.DiscardHandler, 0)}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	return func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}
}

func newRig(t *testing.T, there func(ctx *fasthttp.RequestCtx, try int64)) *rig {
	m := placement.Initial()
	m.Shards = append(m.Shards, placement.Shard{Number: 2, State: placement.Active})
	nodes := calltest.New(t, m)
	nodes.Add(2)
	nodes.Add(2)
	r := &rig{t: t, self: nodes.Add(1), budget: memory.New(8<<20, memory.Options{})}
	r.dial = listen(t, func(ctx *fasthttp.RequestCtx) { there(ctx, r.tries.Add(1)) })
	leaders := NewLeaders(r.self.Directory, r.self.Client, r.self.Server, r.self.Group.Follow("leader", r.dial))
	leaders.other(2).source.Set(lead.View{Address: "far"})
	r.Relay = New(Options{
		Leaders: leaders, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dial(ctx) },
		Caller:      func(*fasthttp.RequestCtx) Caller { return Caller{User: "ann", Tenant: "team"} },
		Unavailable: func(ctx *fasthttp.RequestCtx, reason string) { ctx.Error(reason, http.StatusServiceUnavailable) },
		Watch:       func(net.Conn, func()) func() { return func() {} },
		Bodies:      r.budget.Use("bodies"), Streams: sse.New(sse.Options{}), ReadTimeout: time.Minute,
	})
	t.Cleanup(func() {
		r.Close()
		leaders.other(2).source.Close()
		r.self.Group.Resign()
	})
	return r
}

func (r *rig) atLeader(repeatable bool) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) { r.AtLeader(ctx, &r.self.Group, repeatable, echo) }
}

func (r *rig) atShard2() fasthttp.RequestHandler {
	return r.OverShards(api.Route{Over: func(*fasthttp.RequestCtx, api.Shards) placement.Number { return 2 }}, echo)
}

// ask sends the text of a request to a handler, and returns the response and its body.
func (r *rig) ask(handle fasthttp.RequestHandler, text string) (*http.Response, string, error) {
	r.t.Helper()
	conn, err := listen(r.t, handle)(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer conn.Close()
	sending.Go(func() {
		fmt.Fprint(conn, text)
		if !strings.HasPrefix(text, "GET") {
			_ = conn.(*net.TCPConn).CloseWrite()
		}
	})
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return &http.Response{}, "", err
	}
	body, err := io.ReadAll(response.Body)
	return response, string(body), err
}

const get = "GET /kv/v1/k HTTP/1.1\r\nHost: node\r\nCookie: a=1\r\n\r\n"

func put(body string, chunked bool) string {
	if chunked {
		return fmt.Sprintf("PUT /kv/v1/k HTTP/1.1\r\nHost: node\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	}
	return fmt.Sprintf("PUT /kv/v1/k HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func echo(ctx *fasthttp.RequestCtx) { ctx.SetBody(ctx.Request.Body()) }

func text(size int) string { return strings.Repeat("abcdefg", size/7+1)[:size] }

// refusingOnce echoes each body, and says of the first request that it was not carried out.
func refusingOnce(header string) func(*fasthttp.RequestCtx, int64) {
	return func(ctx *fasthttp.RequestCtx, try int64) {
		echo(ctx)
		if try == 1 {
			ctx.Response.Header.Set(header, "1")
		}
	}
}

func TestBodiesArriveWholeAndOnlyKeptOnesGoAgain(t *testing.T) {
	for _, c := range []struct {
		size              int
		chunked, short    bool
		toLeader, toShard int64 // tries
	}{
		{1, false, false, 2, 2}, {firstBytes + 1, false, false, 2, 2}, {movedBytesMax + 1, false, false, 2, 1},
		{keptBytesMax, false, false, 2, 1}, {keptBytesMax + 1, false, false, 1, 1},
		{1, true, false, 2, 2}, {shortBytesMax, true, false, 2, 2}, {shortBytesMax + 1, true, false, 1, 1},
		{shortBytesMax, false, true, 2, 2}, {movedBytesMax, false, true, 1, 1},
	} {
		for header, tries := range map[string]int64{api.HeaderUndone: c.toLeader, api.HeaderMoved: c.toShard} {
			r := newRig(t, refusingOnce(header))
			if c.short { // The first buffer fits.
				r.budget.Use("others").Lasting().Add(r.budget.Limit() - 2*firstBytes)
			}
			handle := r.atLeader(false)
			if header == api.HeaderMoved {
				handle = r.atShard2()
			}
			_, body, err := r.ask(handle, put(text(c.size), c.chunked))
			if held := r.budget.Held()[0]; err != nil || body != text(c.size) || r.tries.Load() != tries || held.Bytes != 0 {
				t.Errorf("%+v after %s: %d bytes came back in %d tries, and %d stay charged: %v", c, header, len(body), r.tries.Load(), held.Bytes, err)
			} else if tries == 2 && c.size > shortBytesMax && held.Peak < int64(c.size) {
				t.Errorf("%+v: only %d bytes were charged", c, held.Peak)
			}
		}
	}
}

func TestOnlyReadsAndSamplesAreRepeatedAfterALostResponse(t *testing.T) {
	for name, c := range map[string]struct {
		handle  func(*rig) fasthttp.RequestHandler
		request string
		tries   int64
	}{
		"a key":                  {func(r *rig) fasthttp.RequestHandler { return r.atLeader(false) }, put("v", false), 1},
		"a read":                 {func(r *rig) fasthttp.RequestHandler { return r.atLeader(false) }, get, 2},
		"samples":                {func(r *rig) fasthttp.RequestHandler { return r.atLeader(true) }, put("v", false), 2},
		"streamed samples":       {func(r *rig) fasthttp.RequestHandler { return r.atLeader(true) }, put(text(shortBytesMax+1), true), 1},
		"a key of another shard": {(*rig).atShard2, put("v", false), 1},
		"a read there":           {(*rig).atShard2, get, 2},
	} {
		r := newRig(t, func(ctx *fasthttp.RequestCtx, try int64) {
			echo(ctx)
			if try == 1 {
				ctx.Conn().Close()
			}
		})
		_, body, err := r.ask(c.handle(r), c.request)
		if err != nil || r.tries.Load() != c.tries || strings.Contains(body, ErrUnanswered.Error()) != (c.tries == 1) {
			t.Errorf("%s: %d tries, %.200q, %v", name, r.tries.Load(), body, err)
		}
	}
}

func TestANodeThatBeginsToLeadServesTheKeptBody(t *testing.T) {
	r := newRig(t, refusingOnce(api.HeaderUndone))
	r.self.Group.Follow("gone", func(context.Context) (net.Conn, error) {
		r.self.Group.Lead()
		return nil, net.ErrClosed
	})
	if _, body, err := r.ask(r.atLeader(false), put("value", true)); body != "value" || r.tries.Load() != 0 {
		t.Errorf("%q after %d tries: %v", body, r.tries.Load(), err)
	}
}

func TestACutBodyNeverArrivesAsAWholeOne(t *testing.T) {
	r := newRig(t, func(ctx *fasthttp.RequestCtx, _ int64) {
		if n, err := io.Copy(io.Discard, api.OpenBody(ctx)); err == nil {
			t.Errorf("the other node took %d bytes for a whole body", n)
		}
		ctx.SetStatusCode(http.StatusBadRequest)
	})
	for _, size := range []int{20_000, keptBytesMax + 100} {
		for _, whole := range []string{put(text(size), false), put(text(size), true)} {
			for _, handle := range []fasthttp.RequestHandler{r.atLeader(true), r.atShard2()} {
				response, body, _ := r.ask(handle, whole[:len(whole)-20])
				if response.StatusCode < http.StatusBadRequest || strings.Contains(body, ErrUnanswered.Error()) {
					t.Errorf("%.80q got %d %s", whole, response.StatusCode, body)
				}
			}
		}
	}
}

func TestResponsesKeepEventsAndTrailersAndShowACut(t *testing.T) {
	const head = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n"
	for sent, want := range map[string]string{
		head + "Content-Type: text/event-stream\r\nVarve-Position: 7\r\n\r\n7\r\nid: 7\n\n\r\n0\r\n\r\n": "7",
		head + "Trailer: Varve-Damaged\r\n\r\n1\r\nx\r\n0\r\nVarve-Damaged: 2\r\n\r\n":                   "2",
		head + "\r\n1\r\nx\r\n": "",
	} {
		r := newRig(t, func(ctx *fasthttp.RequestCtx, _ int64) {
			fmt.Fprint(ctx.Conn(), sent)
			ctx.Conn().Close()
		})
		response, _, err := r.ask(func(ctx *fasthttp.RequestCtx) {
			if want == "7" {
				ctx.Response.Header.Set("Varve-Position", "replaced")
			}
			r.atShard2()(ctx)
		}, get)
		if got := response.Header.Get("Varve-Position") + response.Trailer.Get("Varve-Damaged"); got != want || (err != nil) != (want == "") {
			t.Errorf("%q arrived with the headers %v and the trailers %v: %v", sent, response.Header, response.Trailer, err)
		}
	}
}

func TestOnlyAWholeAnswerReplacesThatOfADamagedNode(t *testing.T) {
	for replicas, want := range []string{"own", "own", "own", "query"} {
		r := newRig(t, func(ctx *fasthttp.RequestCtx, try int64) {
			echo(ctx)
			if try <= 2 {
				ctx.SetStatusCode(http.StatusServiceUnavailable)
			}
		})
		_, body, err := r.ask(func(ctx *fasthttp.RequestCtx) {
			q, err := r.Keep(ctx)
			if err != nil {
				t.Error(err)
			}
			defer q.Close()
			echo(ctx)
			ctx.SetBodyString("own")
			if failed := q.AtReplica(slices.Repeat([]string{"peer"}, replicas)); (failed != nil) != (want == "own") {
				t.Errorf("%d replicas: %v", replicas, failed)
			}
		}, put("query", false))
		if body != want {
			t.Errorf("%d replicas: %q, %v", replicas, body, err)
		}
	}
}

// fasthttp collects cookies when the headers are first visited. The race detector judges this test.
func TestSeveralShardsGetOneRequestTogether(t *testing.T) {
	r := newRig(t, func(ctx *fasthttp.RequestCtx, _ int64) {
		c, err := ReadCaller(&ctx.Request.Header)
		fmt.Fprint(ctx, c.User, " ", c.Relayed, " ", len(ctx.Request.Header.Cookie("a")), " ", err)
	})
	over := func(_ *fasthttp.RequestCtx, s api.Shards) placement.Number {
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				if got := s.Fetch(2, 100, func(*http.Request) {}); string(got.Body) != "ann true 0 <nil>" {
					t.Errorf("%d %s", got.Status, got.Body)
				}
			})
		}
		all.Wait()
		return placement.All
	}
	if _, _, err := r.ask(r.OverShards(api.Route{Over: over}, echo), get); err != nil || r.tries.Load() != 8 {
		t.Errorf("%d fetches: %v", r.tries.Load(), err)
	}
}

func TestLeadersFollowTheFirstShard(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nodes := calltest.New(t, placement.Initial())
		a, b, far := nodes.Add(1), nodes.Add(1), nodes.Add(2)
		var l *Leaders
		for _, n := range []*calltest.Node{a, b, far} {
			l = NewLeaders(n.Directory, n.Client, n.Server, &n.Group)
		}
		var running sync.WaitGroup
		running.Go(func() { _ = l.Run(t.Context()) })
		t.Cleanup(running.Wait)
		wants := func(address string) {
			t.Helper()
			time.Sleep(2 * leadsMax)
			if v := l.Of(1).View(); v.Address != address || errors.Is(v.Err, lead.ErrNoLeader) != (address == "") {
				t.Errorf("the leader is %q (%v), want %q", v.Address, v.Err, address)
			}
		}
		wants(a.Address)
		a.Group.Resign()
		b.Group.Lead()
		wants(b.Address)
		b.Stop()
		wants(a.Address) // It serves stale reads.
		a.Stop()
		wants("")
	})
}
