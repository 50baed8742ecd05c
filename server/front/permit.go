package front

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/auth"
)

// The node that a client has reached checks the client's rights again before it delivers what a request has waited for.
// A node to which it has passed the request knows no credentials, and checks nothing.

// waitingClient is the caller of a stream or a long poll.
type waitingClient struct {
	access      *Access
	credentials auth.Request
	host        []byte
	passed      bool // The connection is that of another node.
	consumes    bool // It reads a topic's group.

	mu      sync.Mutex
	checked auth.Revision
	who     *auth.Identity // as of that check
	lost    error
}

// PermitStream returns the client of a stream, whose rights can be checked again.
func (a *Access) PermitStream(ctx *fasthttp.RequestCtx) sse.Client {
	kept := credentialsOf(ctx)
	kept.Authorization = bytes.Clone(kept.Authorization)
	kept.IDToken = bytes.Clone(kept.IDToken)
	return &waitingClient{
		access: a, credentials: kept, host: bytes.Clone(ctx.Request.Header.Host()),
		passed: ctx.UserValue(passedKey{}) != nil, consumes: ctx.UserValue("group") != nil,
	}
}

// Permitted fails once the web configuration no longer lets the client read keys. A consumer also has to keep the scope write.
func (c *waitingClient) Permitted() error {
	if c.passed {
		return nil
	}
	return c.permittedBy(c.access.Gate.Revision()) // Revision may reload, which calls permittedBy.
}

func (c *waitingClient) permittedBy(present auth.Revision) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lost == nil && (present != c.checked || c.who.Stale()) {
		c.checked = present
		c.who, c.lost = auth.ForKeys(c.access.reidentify(c.credentials, c.host))
		if c.lost == nil {
			c.lost = lostScope(c.who, c.consumes)
		}
	}
	return c.lost
}

// reidentify returns what a caller may do now. A reload that removes all users makes it a stranger, unless it is local.
func (a *Access) reidentify(credentials auth.Request, host []byte) (*auth.Identity, error) {
	who, err := a.Gate.ReidentifyRequest(credentials)
	if err == nil && a.protects(credentials.Conn.RemoteAddr(), host) {
		return stranger, nil
	}
	return who, err
}

// Follow ends a consumer as a part of the reload. The leader would count a delivery to it, which this node then withholds.
func (c *waitingClient) Follow(lost func()) (stop func()) {
	if c.passed || !c.consumes {
		return func() {}
	}
	check := func() {
		if c.permittedBy(c.access.Gate.InForce()) != nil {
			lost()
		}
	}
	stop = c.access.Gate.Follow(check)
	check()
	return stop
}

// Gone implements sse.Client. A node that has passed the request closes its connection when the caller loses a right.
func (c *waitingClient) Gone() bool { return watch.Gone(c.credentials.Conn) }

// handleWhilePermitted calls the handler of a route. It refuses a read whose caller has lost a right meanwhile.
// A write keeps its response, since the caller has to learn the outcome.
func (a *Access) handleWhilePermitted(ctx *fasthttp.RequestCtx, r *api.Route, admitted auth.Revision) {
	r.Handle(ctx)
	reads := r.Needs == api.Read || r.Consumes
	if !reads || r.OpenToLogins || ctx.IsOptions() || ctx.UserValue(passedKey{}) != nil {
		return
	}
	if c := CallerOf(ctx); a.Gate.InForce() == admitted && (c == nil || !c.Identity.Stale()) {
		return
	}
	who, err := a.reidentify(credentialsOf(ctx), ctx.Request.Header.Host())
	var lost error
	if err == nil {
		lost = errors.Join(lostScope(who, r.Consumes), lostKeys(who, r), lostTenant(who, CallerOf(ctx)), lostSeries(who, CallerOf(ctx)))
	}
	if err == nil && lost == nil {
		return
	}
	ctx.Response.Reset() // It closes a stream of the body.
	ctx.SetConnectionClose()
	if err != nil {
		refuse(ctx, r, a.challenge(ctx, err))
	} else {
		refuse(ctx, r, a.deny(deniedScope, lost.Error()))
	}
}

func lostScope(who *auth.Identity, consumes bool) error {
	switch {
	case !who.May(auth.Read):
		return errors.New(who.Name + " has lost the scope read")
	case consumes && !who.May(auth.Write):
		return errors.New(who.Name + " has lost the scope write")
	}
	return nil
}

func lostKeys(who *auth.Identity, r *api.Route) error {
	switch {
	case !ofKeys(r) || who.May(auth.Keys):
		return nil
	case who == stranger:
		return errors.New("the caller has lost the right to use keys: " + ProtectedMessage)
	}
	return errors.New(who.Name + " has lost the scope keys")
}

func lostSeries(who *auth.Identity, c *Caller) error {
	if c == nil || who.SeesAllOf(c.Identity) {
		return nil
	}
	return errors.New("the series that " + who.Name + " may read have changed during this request: send it again")
}

// lostTenant cannot tell which of several tenants a response covers, so it asks for all that the caller had.
func lostTenant(who *auth.Identity, c *Caller) error {
	if who.Tenants == nil || c == nil {
		return nil
	}
	needed := []string{c.Name}
	if c.Several {
		needed = c.Identity.Tenants
	}
	if needed == nil || slices.ContainsFunc(needed, func(name string) bool { return !slices.Contains(who.Tenants, name) }) {
		return errors.New(who.Name + " has lost a tenant of this request")
	}
	return nil
}

// ReadersLook is how often a node looks whether its waiting readers have left. Each look costs
// two system calls for each reader, and there may be thousands.
const ReadersLook = 500 * time.Millisecond
