package api

import (
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/strict"
)

// Public is what a route needs if anybody may call it. No user has this right.
const Public Rights = 1 << 7

// Bodyless is the BodyBytesMax of a route that has no use for a body.
const Bodyless = 64 << 10

// Place says which node of a cluster serves a request. A single node serves all itself.
// The server decides which log a route belongs to.
type Place uint8

// The places. The server refuses a route that names none.
const (
	// Here is the node that got the request, with the data that it has.
	Here Place = iota + 1
	// AfterBarrier is that node once it has applied all acknowledged writes.
	// Another replica responds if this one has damaged data.
	AfterBarrier
	// HereAfterBarrier is AfterBarrier for an endless response, which no other replica can take over.
	HereAfterBarrier
	// AtLeader is the leader of the log.
	AtLeader
	// ByHandler means that the handler starts here and asks the leader itself.
	ByHandler
)

// Route is one HTTP endpoint.
type Route struct {
	Methods []string
	// Path may have segments written {name}. Each matches any one segment, which the handler finds,
	// unescaped, under ctx.UserValue(name). A last segment * matches the rest of the path.
	Path   string
	Handle fasthttp.RequestHandler

	// Needs is the one right that callers must have. Without it only administrators may call.
	Needs Rights
	// Consumes marks a GET that changes what it shows. Its callers also need Read,
	// and pages of other sites cannot send it.
	Consumes bool
	// Shared marks a route of the whole node, which only the default tenant may call.
	Shared bool
	// AcrossTenants marks a read that may name several tenants. All other routes refuse that.
	AcrossTenants bool
	// OpenToRestricted admits callers whose credentials hold them to some series. All other routes refuse them.
	// The handler must obey restrict.Of, or tell nothing about any series.
	OpenToRestricted bool
	// OpenToLogins admits every caller with valid credentials, whatever its scopes. A caller who names no tenant
	// gets one of its own. The handler must tell nothing but who the caller is, or check the scope itself.
	OpenToLogins bool

	Runs Place
	// AtShard1 has a node of another shard relay the request to the first shard, where Runs and Admit apply.
	AtShard1 bool
	// Over says which shard serves a request once the cluster has grown. There Runs and Admit apply.
	// It returns placement.All if it has responded itself. It runs again after HeaderMoved, and may be nil.
	Over func(*fasthttp.RequestCtx, Shards) placement.Number
	// AtLeaderIf picks the requests that go to the leader, whatever Runs says. It may be nil.
	AtLeaderIf func(*fasthttp.RequestCtx) bool
	// HereIf picks the requests that need neither leader nor barrier, whatever Runs says. It may be nil.
	HereIf func(*fasthttp.RequestCtx) bool
	// Early picks the requests that are served while the node still recovers. It may be nil.
	Early func(*fasthttp.RequestCtx) bool
	// Admit runs on each node that a request reaches, before the request is forwarded or served.
	// If it returns false, it has responded. It may be nil.
	Admit func(*fasthttp.RequestCtx) bool

	// BodyBytesMax above 0 has the server read the body, and respond 413 to a larger one.
	// At 0 the handler reads and bounds the stream itself.
	BodyBytesMax int
	// Accepts names the parameters and conditions. The server refuses all others.
	Accepts strict.Rule
	// AcceptsBy replaces Accepts where the path has several meanings. It may be nil.
	AcceptsBy func(*fasthttp.RequestCtx) strict.Rule
	// Foreign marks pages and the routes of other products, which take any parameter.
	Foreign bool
	// Reword turns the server's refusal, which is in ctx with these words, into one that the
	// route's clients understand. It may be nil.
	Reword func(ctx *fasthttp.RequestCtx, words string)
}

// On returns a route like r for a path. Spaces separate the methods.
func (r Route) On(methods, path string, handle fasthttp.RequestHandler) Route {
	r.Methods = strings.Fields(methods)
	r.Path = path
	r.Handle = handle
	return r
}

// At returns r with another place.
func (r Route) At(place Place) Route {
	r.Runs = place
	return r
}

// By returns r with Over set.
func (r Route) By(over func(*fasthttp.RequestCtx, Shards) placement.Number) Route {
	r.Over = over
	return r
}

// OnShard1 returns r with AtShard1 set.
func (r Route) OnShard1() Route {
	r.AtShard1 = true
	return r
}

// ForRestricted returns r with OpenToRestricted set.
func (r Route) ForRestricted() Route {
	r.OpenToRestricted = true
	return r
}

// ForLogins returns r with OpenToLogins and OpenToRestricted set.
func (r Route) ForLogins() Route {
	r.OpenToLogins = true
	return r.ForRestricted()
}

// Accepting returns r with parameters, which spaces separate.
func (r Route) Accepting(parameters string) Route {
	r.Accepts = strict.Parameters(parameters)
	return r
}
