package report

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tenant"
)

// share runs the hooks of this node, and the checks about it.
func (s *Service) share(ctx context.Context, q question) (own share) {
	ctx, cancel := context.WithTimeout(ctx, min(q.Wait, timeoutMax))
	defer cancel()
	p, from := s.parts.Load(), s.source(tenant.Default)
	var checking sync.WaitGroup
	if q.Whole {
		checks := append(slices.Clip(nodeChecks), check{"disk", s.store},
			check{"server", s.crashLoop}, check{"server", s.failingJobs}, check{"server", s.restartNeeded})
		if p.Members != nil {
			checks = append(checks, check{"cluster", func(l *line, _ context.Context) { l.member(p.Members()) }})
		}
		checking.Go(func() { own.Checks = from.run(ctx, checks) })
	}
	var hooks []check
	for _, h := range p.Hooks {
		if q.Only == "" || q.Only == h.Name {
			hooks = append(hooks, check{cmp.Or(q.Only, "server"), func(l *line, ctx context.Context) { s.ask(ctx, l, h) }})
		}
	}
	own.Hooks = from.run(ctx, hooks)
	checking.Wait()
	for _, found := range [][]health.Finding{own.Checks, own.Hooks} {
		for i := 0; i < len(found) && p.Name != ""; i++ {
			found[i].Nodes = []string{p.Name}
		}
	}
	return own
}

// ask calls a hook. If that fails, the parts of which it spoke last are unknown.
func (s *Service) ask(ctx context.Context, l *line, h Hook) {
	found, err := within(ctx, s, func() ([]health.Finding, error) {
		if !sleep.Ended(s.o.Ready) {
			return nil, errors.New("the node is starting")
		}
		return h.Find(ctx), ctx.Err()
	})
	if err == nil {
		l.found = found
		if len(found) > 0 {
			s.lines.Store(h.Name, partsOf(found))
		}
		return
	}
	parts := []string{l.part}
	if last, spoke := s.lines.Load(h.Name); spoke {
		parts, _ = last.([]string)
	}
	for _, l.part = range parts {
		l.fail("the findings about "+h.Name, err)
	}
}

// within returns when work has, or when ctx ends. Work goes on then, and a stop of the node waits for it as for a request.
func within[T any](ctx context.Context, s *Service, work func() (T, error)) (none T, _ error) {
	leave, err := s.o.Enter()
	if err != nil {
		return none, err
	}
	var result T
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer leave()
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("internal error: %v", cause)
			}
		}()
		result, err = work()
	}()
	if !sleep.On(ctx, done) {
		return none, ctx.Err()
	}
	return result, err
}

// source returns this node's routes, as a tenant sees them.
func (s *Service) source(name string) (from source) {
	if name != tenant.Default {
		from.tenant = name
	}
	from.get = func(ctx context.Context, path string, response any) error {
		body, err := within(ctx, s, func() ([]byte, error) { return s.get(path, name) })
		if err != nil {
			return err
		}
		return json.Unmarshal(body, response)
	}
	return from
}

// get gives the handler a connection and a server, since handlers set deadlines and use the request as a context.
func (s *Service) get(path, name string) (body []byte, _ error) {
	conn, client := net.Pipe()
	defer conn.Close()
	go func() { // It ends with conn, and ServeConn has the errors.
		_, _ = io.WriteString(client, "GET "+path+" HTTP/1.1\r\nHost: varve\r\nConnection: close\r\n\r\n")
		_, _ = io.Copy(io.Discard, client)
	}()
	status := 0
	server := fasthttp.Server{NoDefaultDate: true, Handler: func(request *fasthttp.RequestCtx) {
		s.o.Route(request, name)
		status = request.Response.StatusCode()
		body = bytes.Clone(request.Response.Body())
		request.ResetBody()
	}}
	if err := server.ServeConn(conn); err != nil {
		return nil, err
	}
	switch status {
	case fasthttp.StatusOK:
		return body, nil
	case fasthttp.StatusNotFound:
		return nil, ErrNoRoute
	}
	var refusal struct{ Error string }
	_ = json.Unmarshal(body, &refusal) // Otherwise the body is the text.
	return nil, fmt.Errorf("%.400s", cmp.Or(refusal.Error, string(body)))
}

// crashLoop is no hook, because a node in a loop may never get ready.
func (s *Service) crashLoop(l *line, _ context.Context) {
	if s.o.CrashLoop == nil {
		return
	}
	if loop := s.o.CrashLoop(); len(loop) > 0 {
		node := cmp.Or(s.parts.Load().Name, "The server")
		f := l.say(health.Warning, "crash-loop", "%s has crashed %d times in the last 15 minutes", node, len(loop))
		f.Figure = "Keeps crashing"
		f.Since = loop[0].UTC()
	}
}

func (s *Service) restartNeeded(l *line, _ context.Context) {
	if names := s.o.AwaitingRestart(); len(names) > 0 {
		l.say(health.Warning, "restart-needed", "%s needs a restart to apply %s",
			cmp.Or(s.parts.Load().Name, "The server"), strings.Join(names, ", ")).Figure = "Needs a restart"
	}
}

// adviseRestart rewrites the findings that ask for a setting which only waits for a restart.
func (s *Service) adviseRestart(found []health.Finding) {
	waiting := s.o.AwaitingRestart()
	for i := range found {
		switch f := &found[i]; {
		case f.Kind == "no-backup" && f.Severity == health.Off && slices.Contains(waiting, "backup.to"):
			f.Text = "The server makes no backups of its own until a restart applies backup.to."
			f.Advice = advice["restart-needed"]
		case f.Kind == "no-alertmanager" && slices.Contains(waiting, "alertmanager.config.file"):
			f.Advice = "Restart the server to apply alertmanager.config.file."
		}
	}
}

// countEvery is how often reports gather the node's metrics.
const countEvery = 10 * time.Second

// counted has the sum of each metric at a time, and the greatest magnitude of each gauge.
type counted struct {
	at          time.Time
	sums, peaks map[string]float64
}

func (s *Service) count() (counted, error) {
	if last := s.counted.Load(); last != nil && time.Since(last.at) < countEvery {
		return *last, nil
	}
	families, err := s.o.Metrics.Gather()
	if err != nil {
		return counted{}, err
	}
	c := counted{time.Now(), map[string]float64{}, map[string]float64{}}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			c.peaks[family.GetName()] = max(c.peaks[family.GetName()], math.Abs(m.GetGauge().GetValue()))
			c.sums[family.GetName()] += m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	s.counted.Store(&c)
	return c, nil
}

// store judges the node's store by its metrics.
func (s *Service) store(l *line, ctx context.Context) {
	c, err := within(ctx, s, s.count)
	if err != nil {
		l.fail("the metrics", err)
	}
	sums := c.sums
	node := cmp.Or(s.parts.Load().Name, "The server")
	if sums["varve_kv_background_failing"] > 0 || sums["varve_tsdb_flush_failing"] > 0 {
		l.say(health.Problem, "background-fails", "%s cannot flush or compact its store", node).Figure = "Store fails"
	}
	if n := int64(sums["varve_tsdb_failed_seals"]); n > 0 {
		l.say(health.Warning, "background-fails", "%s could not compact %s, and tries again within an hour",
			node, readable.Counted(n, "partition"))
	}
	l.pastDamage(node, sums)
	if !s.o.ReadOnly {
		l.waits(node, c.peaks)
	}
}

// pastDamage tells of the damage that the node has met since its start, unless it has repaired all of it.
func (l *line) pastDamage(node string, sums map[string]float64) {
	aside := sums["varve_kv_set_aside_bytes"]
	if sums["varve_mend_repairs_total"] > 0 && sums["varve_mend_pending"] == 0 && aside == 0 {
		return
	}
	var met []string
	for _, m := range [][3]string{
		{"varve_tsdb_damaged_rows_total", "damaged row", "left out of query results"},
		{"varve_space_damaged_rows_total", "damaged row", "of keys in memory skipped"},
		{"varve_document_damaged_rows_total", "read", "met a damaged row of documents"},
		{"varve_etcd_damaged_rows_total", "read", "met a damaged row of etcd's keys"},
		{"varve_crdt_checksum_failures_total", "scan", "found rows of replicated keys lost"},
		{"varve_kv_corrupt_tables_total", "damaged file", "in the store"},
		{"varve_kv_corrupt_blocks_total", "damaged block", "in files of the store"},
		{"varve_tsdb_damaged_log_places_total", "place", "of the log left out at the start: the last writes may be missing"},
	} {
		if n := int64(sums[m[0]]); n > 0 {
			met = append(met, readable.Counted(n, m[1])+" "+m[2])
		}
	}
	if aside > 0 {
		met = append(met, readable.Bytes.Format(aside)+" of damaged files set aside in the directory store/damaged")
	}
	if len(met) > 0 {
		l.say(health.Warning, "damage", "%s has found damaged data", node).Details = details(met...)
	}
}
