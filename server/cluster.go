package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/mend"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// ErrAgain means that the node has to be opened and served again, to copy the data of
// another one.
var ErrAgain = join.ErrAnew

// clustered is a node that has its data in common with others.
type clustered struct {
	*member.Member
	node *Node
	http *fasthttp.Server
}

// enterCluster waits until there is a store to go on with; nil: the node is alone.
func enterCluster(ctx context.Context, n *Node, c config.Config, damage *mend.Queue) (*clustered, error) {
	if !c.Cluster.On() {
		return nil, alone(c.Storage.Path)
	}
	ctx, end := n.untilQuit(ctx)
	defer end()
	m, err := member.Enter(ctx, member.Options{
		Cluster: c.Cluster, Folder: c.Storage.Path, HTTP: n.Address(), Version: n.options.Build.Version,
		Now: n.options.Now, Random: n.options.Random, Log: n.log, Registerer: n.registry,
		Entering: n.entering, Network: n.options.Network, Damage: damage,
	})
	if err != nil {
		return nil, err
	}
	return &clustered{Member: m, node: n, http: newHTTPServer(c.HTTP, n.front.handlePassed, n.log)}, nil
}

// alone refuses to serve the folder of a cluster's member by itself: what others have
// acknowledged since would not be there.
func alone(folder string) error {
	m, err := join.Read(folder)
	if err != nil || m.Cluster == "" || m.Leaving {
		return err
	}
	return fmt.Errorf("%s belongs to the cluster %s: start it with --cluster.join, or run varve cluster reset --alone to go on without the others", folder, m.Cluster)
}

// lastEpoch leaves nothing in the log of a store that has been of one node until now.
func lastEpoch(ctx context.Context, n *Node, c config.Config, store tsdb.Store) func() (uint64, error) {
	return func() (uint64, error) {
		db, err := openDB(ctx, n, c, store, tsdb.Options{})
		if err != nil {
			return 0, err
		}
		err = errors.Join(db.Recovered(ctx), db.Flush(ctx))
		last := db.Unflushed()
		return last, errors.Join(err, db.Close())
	}
}

// passedKey is the user value of a request that another node has sent on.
type passedKey struct{}

// handlePassed serves a request that another node has sent on: that one has found out who
// asks.
func (f *front) handlePassed(ctx *fasthttp.RequestCtx) {
	ctx.SetUserValue(passedKey{}, true)
	f.handle(ctx)
}

// adopt takes over what the first node of a request found out. What a node asks for itself is for
// the default tenant.
func (a *access) adopt(ctx *fasthttp.RequestCtx) {
	h := &ctx.Request.Header
	scopes, _ := strconv.ParseUint(string(h.Peek(member.HeaderScopes)), 10, 32)
	c := &caller{
		identity: &auth.Identity{Name: string(h.Peek(member.HeaderUser)), Scopes: auth.Scope(scopes)}, name: cmp.Or(string(h.Peek(tenantHeader)), tenant.Default),
	}
	if known := a.tenants.Load(); known != nil {
		c.tenant, _ = known.Find(c.name)
	}
	ctx.SetUserValue(callerKey{}, c)
}

// share decides which node serves each route. Those of the node itself are left alone.
func (c *clustered) share(routes []route) []route {
	if c == nil {
		return routes
	}
	for i := range routes {
		r := &routes[i]
		switch {
		case strings.HasPrefix(r.path, "/api/v1/status/"), strings.HasPrefix(r.path, "/api/v1/admin/tsdb/") && !strings.HasSuffix(r.path, "/delete_series"):
		case r.changes() && r.scope != auth.Read, strings.HasPrefix(r.path, "/api/v1/targets"), strings.HasPrefix(r.path, "/api/v1/scrape_pools"),
			r.path == "/api/v1/rules", r.path == "/api/v1/alerts":
			r.handle = c.lead(join.GroupSamples, r.handle)
		default:
			r.handle = c.read(join.GroupSamples, c.sound(r.handle))
		}
	}
	return routes
}

// jobs are what keeps the node in its cluster. Flushes are among them: the log goes on only as
// they do, and the node is ready once it has caught up.
func (c *clustered) jobs(flushes job) []job {
	if c == nil {
		return nil
	}
	return []job{flushes, {"cluster log", c.Drive}, {"cluster", c.Run}, {"requests of other nodes", c.serve}}
}

// serve answers requests that other nodes pass on.
func (c *clustered) serve(ctx context.Context) error {
	failed := make(chan error, 1)
	go func() { failed <- c.http.Serve(c.Requests()) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelMax)
		defer cancel()
		return c.http.ShutdownWithContext(limited)
	}
}

// sending is an Appender for what the node itself has to store.
type sending struct {
	next Appender
	*clustered
}

// Append implements Appender.
func (s sending) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if s.Leads(join.GroupSamples) {
		return s.next.Append(ctx, id, b)
	}
	return s.Send(ctx, b)
}

// instance is the label of the node's own series: its name, as addresses may be the same on
// all nodes.
func (c *clustered) instance(alone string) string {
	if c == nil {
		return alone
	}
	return c.Name()
}

func (c *clustered) sending(next Appender) Appender {
	if c == nil {
		return next
	}
	return sending{next, c}
}

// mend has a failed start end in ErrAgain if the node can copy the data of another one.
func (c *clustered) mend(ctx context.Context, err *error) {
	if c != nil && *err != nil && ctx.Err() == nil {
		*err = c.Mend(ctx, *err)
	}
}

// take makes an opened store this member's.
func (c *clustered) take(ctx context.Context, settings config.Config, store *pebblekv.Store) error {
	// A founder may have been killed as a single node.
	if err := keyspaces.RecoverTail(store, filepath.Join(settings.Storage.Path, config.StoreFolder)); err != nil {
		return err
	}
	remember(ctx, c.node, settings, store)
	if c.Founds() {
		if err := member.Found(store, settings.Common()); err != nil {
			return err
		}
		if err := member.WriteShared(store, settings.Shared()); err != nil {
			return err
		}
	}
	return c.Take(store, lastEpoch(ctx, c.node, settings, store))
}

// log is that of the database; nil: it has one of its own.
func (c *clustered) log() tsdb.SharedLog {
	if c == nil {
		return nil
	}
	return c.Samples()
}

// open has the logs go on, and returns the store of the generic keyspaces.
func (c *clustered) open(db *tsdb.DB, known *tenant.Registry, store kv.Store) (kv.Store, kv.Replicated, error) {
	if c == nil {
		return store, nil, nil
	}
	values, err := c.Open(db, known)
	return values, values, err
}

func (c *clustered) recovered(db *tsdb.DB) func(context.Context) error {
	if c == nil {
		return db.Recovered
	}
	return func(ctx context.Context) (err error) {
		defer c.mend(ctx, &err)
		if err := db.Recovered(ctx); err != nil {
			return err
		}
		return c.Recovered(ctx)
	}
}

// deleter deletes samples here, or on all nodes.
func (c *clustered) deleter(db *tsdb.DB) deletion {
	if c == nil {
		return db.Delete
	}
	return c.Delete
}

// commitMax is how long a client waits for a majority.
const commitMax = 5 * time.Second

func (c *clustered) writeWait() time.Duration {
	if c == nil {
		return 0
	}
	return commitMax
}

// handOverMax is how long a node that stops waits for others to lead.
const handOverMax = 2 * time.Second

func (c *clustered) leave(ctx context.Context) {
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverMax)
	defer cancel()
	c.HandOver(ctx)
}

func (c *clustered) stop() error {
	if c == nil {
		return nil
	}
	return c.Stop()
}

// Close ends the connections with other nodes.
func (c *clustered) Close() error {
	if c == nil {
		return nil
	}
	return c.Member.Close()
}

// admin has flushes and seals write out what the open epoch has too: its leader ends it.
func (c *clustered) admin(a *admin) *admin {
	if c == nil {
		return a
	}
	a.member = c.Member
	flush, seal := a.flush, a.seal
	a.flush = func(ctx context.Context) error { return errors.Join(c.EndEpoch(ctx), flush(ctx)) }
	a.seal = func(ctx context.Context) ([]tsdb.SealReport, error) {
		if err := c.EndEpoch(ctx); err != nil {
			return nil, err
		}
		return seal(ctx)
	}
	return a
}
