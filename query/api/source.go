package api

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/series"
)

// Source is what is stored for one tenant. What is nil but Queryable makes its
// endpoints answer with nothing.
type Source struct {
	Tenant series.TenantID
	// Name is set with shards, where other shards may have a tenant that is Unknown here.
	Name string
	// Unknown means that nothing was ever stored for the tenant. All such have one
	// number, and without a Name they are shown no queries.
	Unknown     bool
	Queryable   storage.Queryable
	Exemplars   storage.ExemplarQueryable
	Metadata    func(metric string, limit, limitPerMetric int) map[string][]series.Metadata
	Cardinality func(ctx context.Context, limit int) (Cardinality, error)
	Usage       usage.Source
	Deleter     Deleter // nil: there is nothing to delete
	// Begin, if it is not nil, starts the session whose Source the request reads instead. Param returns
	// a parameter of the request, and timeout is how long the request may take.
	Begin func(ctx context.Context, param func(name string) string, timeout time.Duration) (Session, error)
}

// Session is one request's read of samples that lie on several nodes.
type Session interface {
	Source() Source
	// Settle is called before the first byte of the answer is sent, and may be called after the last.
	// It returns what the answer lacks, or why the attempt has failed.
	Settle() (annotations.Annotations, error)
	// Gaps returns those that the attempt has found, or has heard of from other nodes.
	Gaps() []gap.Gap
	// Retry returns nil if the request is to start again after an error, and else the request's error.
	Retry(err error) error
	Close()
}

// attempt calls f until it succeeds or may not start again.
func (c *call) attempt(ctx context.Context, f func(context.Context, *call) error) (err error) {
	for {
		if c.from.Begin != nil {
			timeout, _ := c.params.timeout() // An endpoint that takes the parameter reports its error.
			if c.session, err = c.from.Begin(ctx, c.params.get, c.api.deps.Engine.Timeout(timeout)); err != nil {
				return badData(err)
			}
			c.atEnd(c.session.Close)
			c.from = c.session.Source()
		}
		kept, whole := len(c.ends), c.from
		c.from = whole.filtered(c.narrowing.filter)
		if err = f(ctx, c); err == nil || c.session == nil && !errors.Is(err, ErrSourceChanged) {
			return err
		}
		c.endFrom(kept)
		c.from = whole
		if c.session == nil {
			c.from = c.api.deps.source(c.http)
		} else if err := c.session.Retry(err); err != nil {
			return err
		}
		c.http.Response.Header.Del(headerGone)
		c.http.Response.Header.Del(headerDamaged)
		c.http.Response.Header.Del(gap.Header)
	}
}

// settle is Session.Settle, if there is a session.
func (c *call) settle() (annotations.Annotations, error) {
	if c.session == nil {
		return nil, nil
	}
	return c.session.Settle()
}

// source returns what a request may read.
func (d *Deps) source(rc *fasthttp.RequestCtx) Source {
	if d.Source != nil {
		return d.Source(rc)
	}
	return Source{
		Queryable: d.Queryable, Exemplars: d.Exemplars, Metadata: d.Metadata, Cardinality: d.Cardinality,
	}
}
