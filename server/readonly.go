package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/keys/commit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tsdb"
)

// A node with config.ReadOnlySetting is a single node on a mirror of the store, in a temporary folder.
// So the logs are applied as after a reset, and no fault of any part can reach the original.

var errReadOnly = api.Refuse(http.StatusForbidden, "read_only",
	"this server was started with --read-only, and changes nothing: send the request to a server without that flag")

// readingJobs are the only jobs that run. Others reach out: to targets, receivers, repositories and buckets.
var readingJobs = []string{"flushes", "damage", "keyspaces", "copies", "etcd", "mongo"}

// readOnly is what a read-only node has of its folder.
type readOnly struct {
	close  func() error // removes the mirror
	format int          // of the original; that of the mirror rises
	// What the answers for samples and for keys lack; empty: nothing.
	samples string
	keys    []string
}

// mirror makes the node's settings those of a mirror of the store in c's folder, which may be the store's own.
func (n *Node) mirror(c config.Config) (_ config.Config, err error) {
	from := filepath.Join(c.Storage.Path, config.StoreFolder)
	if !pebblekv.HasStore(from) && pebblekv.HasStore(c.Storage.Path) {
		from = c.Storage.Path
	} else if _, err := os.Stat(from); err != nil {
		return c, fmt.Errorf("--read-only needs a data folder, or a store that is set aside, as --storage.path: %w", err)
	}
	folder, err := os.MkdirTemp("", "varve-read-only-")
	if err != nil {
		return c, fmt.Errorf("--read-only needs a temporary folder, which TMPDIR names: %w", err)
	}
	release, err := pebblekv.Mirror(from, filepath.Join(folder, config.StoreFolder))
	if err != nil {
		return c, errors.Join(err, os.RemoveAll(folder))
	}
	n.log.Info("read-only: the node joins nothing, runs no rules, scrapes, forwarding, retention or backups, and works in a mirror",
		"store", from, "mirror", folder)
	n.folder.reading = &readOnly{
		close:  func() error { return errors.Join(os.RemoveAll(folder), release()) },
		format: pebblekv.FormatIn(from),
	}
	c = c.ForReading()
	c.Storage.Path = folder
	return c, nil
}

func (r *readOnly) end() error {
	if r == nil {
		return nil
	}
	return r.close()
}

// openReading takes the place of leaveCluster. It gives the node the settings that the store was written with.
func (b *base) openReading(ctx context.Context) error {
	n, c := b.node, b.config
	width, err := tsdb.WidthIn(ctx, b.store)
	if err != nil {
		return err
	}
	c.Storage.PartitionWidth = cmp.Or(width, c.Storage.PartitionWidth)
	if h, err := retain.Recall(ctx, b.store, retain.Policy(c), n.options.Now()); err == nil && !h.Unknown {
		c.Downsample = config.Downsample{}
		copy(c.Downsample.Widths[:], h.Policy.Widths)
	}
	if err := keyspaces.RecoverTail(b.store, filepath.Join(c.Storage.Path, config.StoreFolder)); err != nil {
		return err
	}
	err = member.Part(ctx, member.Options{Folder: c.Storage.Path, Now: n.options.Now, Random: n.options.Random, Log: n.log}, b.store,
		func(log tsdb.SharedLog) (*tsdb.DB, error) {
			return openDB(ctx, n, c, b.store, tsdb.Options{Shared: log})
		},
		func() error { return n.folder.reading.examine(b.store) })
	if err != nil {
		return err
	}
	shared, err := member.StoredShared(b.store)
	if err == nil {
		c, err = c.Share(shared.Layout())
	}
	if lacks := n.folder.reading.keys; len(lacks) > 0 {
		n.log.Warn("answers may be incomplete", "reason", strings.Join(lacks, "; "))
	}
	b.config = c
	n.config.Store(&c)
	return err
}

// examine finds what a member's store lacks of its cluster's data.
func (r *readOnly) examine(store kv.Store) error {
	if err := join.Whole(store); errors.Is(err, directory.ErrPart) {
		shard, _, _ := strings.Cut(err.Error(), ":")
		r.samples = shard + ", and this server reads no other shard"
		r.keys = append(r.keys, r.samples+"; keys that were moving may be outdated")
	} else if err != nil {
		return err
	}
	hasCopies := func(_, _ []byte) bool {
		r.keys = append(r.keys, "of a keyspace with copies, the store has only its own node's copy")
		return false
	}
	if err := kv.Walk(store, []byte{keyspace.Copies}, []byte{keyspace.Copies + 1}, func([]byte, error) {}, hasCopies); err != nil {
		return err
	}
	if unfinished, damage := commit.Unfinished(store); unfinished || damage != nil {
		r.keys = append(r.keys, "transactions over shards were under way, and their writes may be missing")
		var b kv.Batch // Reads would wait for them, and no other shard can decide them.
		b.DeleteRange([]byte{keyspace.Commits}, []byte{keyspace.Commits + 1})
		return store.Apply(&b, kv.Sync)
	}
	return nil
}

// restrict leaves of all parts what reads.
func (r *readOnly) restrict(all part.List) {
	if r == nil {
		return
	}
	acts := func(j part.Job) bool { return !slices.Contains(readingJobs, j.Name) }
	for i := range all {
		p := &all[i]
		p.Reload = nil // It would wait for jobs that do not run.
		p.EarlyJobs, p.Jobs = slices.DeleteFunc(p.EarlyJobs, acts), slices.DeleteFunc(p.Jobs, acts)
		for _, routes := range [][]api.Route{p.EarlyRoutes, p.Routes} {
			for k := range routes {
				routes[k] = r.route(routes[k])
			}
		}
	}
}

func (r *readOnly) route(route api.Route) api.Route {
	serve := route.Handle
	readsSamples := route.Runs == api.AfterBarrier && (route.Foreign || route.AcrossTenants)
	switch reads := route.Needs == api.Read || route.Needs == api.Public; {
	case !reads && (route.Needs&api.Write != 0 || !slices.Contains(route.Methods, http.MethodGet)):
		route.Admit = nil
		route.Handle = func(ctx *fasthttp.RequestCtx) {
			ctx.SetConnectionClose() // The body stays unread.
			why := errReadOnly
			api.Send(ctx, why.Status, why.JSON())
		}
	case r.samples != "" && readsSamples:
		note := errors.New(r.samples)
		route.Handle = func(ctx *fasthttp.RequestCtx) {
			ctx.SetUserValue(queryapi.Note{}, note)
			serve(ctx)
			warn(ctx, r.samples)
		}
	case len(r.keys) > 0 && strings.HasPrefix(route.Path, "/kv/"):
		lacks := strings.Join(r.keys, "; ")
		route.Handle = func(ctx *fasthttp.RequestCtx) {
			serve(ctx)
			warn(ctx, lacks)
		}
	}
	return route
}

func warn(ctx *fasthttp.RequestCtx, text string) {
	const header = "Varve-Warning"
	if other := ctx.Response.Header.Peek(header); len(other) > 0 {
		text += "; " + string(other)
	}
	ctx.Response.Header.Set(header, text)
}

// unwritable is the store of the keyspaces. It refuses the writes that no route shows: those of
// other protocols, and of an aggregation.
type unwritable struct{ kv.Store }

// Apply implements kv.Store.
func (unwritable) Apply(*kv.Batch, kv.Durability) error { return errReadOnly }
