package server

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/keyspaces"
)

// setAsideForKeys takes the memory of the keyspaces off that by which all else is sized, if
// the node has a Redis listener or has used them before.
func (r *Resources) setAsideForKeys(c config.Config) (err error) {
	if c.Redis.On() || keyspaces.WereUsed(filepath.Join(c.Storage.Path, config.StoreFolder)) {
		r.KeyMemory, err = c.Redis.Memory(r.Memory)
		r.Memory -= r.KeyMemory
	}
	return err
}

// keyMemory returns the memory for keys, and what frees it if the start has set none aside.
func (n *Node) keyMemory(c config.Redis) (bytes int64, free func()) {
	if n.resources.KeyMemory > 0 {
		return int64(n.resources.KeyMemory), func() {}
	}
	keys, _ := c.Memory(n.resources.Memory) // only a listener makes it fail
	return int64(keys), func() { limitMemory(Resources{Memory: n.resources.Memory - keys}, n.options.KeepMemoryLimit) }
}

// redisPart is what the other parts need of the memory keyspaces.
type redisPart struct{ service *keyspaces.Service }

// attachRedis adds the memory keyspaces to the parts of a node.
func (v *values) attachRedis(ctx context.Context, p *parts) error {
	n, c, o := v.node, v.config, v.opened
	options := keyspaces.Options{
		Redis: c.Redis, Gate: n.access.gate, Rates: v.databaseRates, Policies: v.policies, TopicsDatabase: c.Topics.Database,
		Requests: v.memory.Use("redis").Prefer(), Files: n.resources.Files,
		Store: o.store, Folder: filepath.Join(c.Storage.Path, config.StoreFolder),
		Version: n.options.Build.Version, Now: n.options.Now, Random: n.options.Random, Log: n.log, Registerer: n.registry,
	}
	options.MemoryBytes, options.FirstUse = n.keyMemory(c.Redis)
	options.OtherBytes = int64(n.resources.Memory+n.resources.KeyMemory) - options.MemoryBytes
	if o.common != nil {
		options.Member = o.common.Member
		options.Settle = v.agreement.obey
	}
	service, err := keyspaces.Open(ctx, options)
	if err != nil {
		return err
	}
	v.redis.service, v.options.Engine = service, keyspaces.NewEngine(service)
	status := func(ctx *fasthttp.RequestCtx) { succeedAPI(ctx, service.Status()) }
	if c.Redis.On() {
		status = v.lead(status)
	} else {
		status = v.leadIfLed(status)
	}
	p.routes = append(p.routes, route{methods: get, path: "/api/v1/status/keyspaces", handle: status, scope: auth.Read, shared: true, bodyBytesMax: bodyless})
	p.senders = append(p.senders, job{"keyspaces", service.Run}) // keys do not wait for the replay of samples
	recovered, apply, closeParts := p.recovered, p.apply, p.close
	p.recovered = func(ctx context.Context) error {
		if err := recovered(ctx); err != nil {
			return err
		}
		return service.Started(ctx)
	}
	v.agreement.follow(service.Follow)
	if o.common == nil {
		p.apply = func(c config.Config) error { return errors.Join(apply(c), service.Reload(c.Redis)) }
	}
	p.close = func() error { return errors.Join(service.Close(), closeParts()) }
	return nil
}

// leadIfLed passes a request to the leader if there is one. Otherwise this node answers.
func (v *values) leadIfLed(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	atLeader := v.lead(handle)
	return func(ctx *fasthttp.RequestCtx) {
		if v.common != nil && v.common.KeyspacesLeader() != "" {
			atLeader(ctx)
		} else {
			handle(ctx)
		}
	}
}
