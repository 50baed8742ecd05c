package keys

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// Never is the ttl of a key that does not expire, whatever its keyspace's policy says.
const Never = "never"

// LastKnown is the parameter that lets a node without a majority tell the policies that it has.
// It serves keyspaces with copies by those.
const LastKnown = "stale=1y"

// treatment is what a keyspace does to the keys that it is given.
type treatment struct {
	ttl        string // of keys that name none; empty: they never expire
	keepsTypes bool
	replicated bool // it has regions or copies
	unknown    bool // the user may write, but not read the policy
}

func (c *Client) treatment(ctx context.Context) (treatment, error) {
	var space struct {
		Declared bool
		Policy   struct{ TTL, Engine string }
	}
	path := "/kv/spaces/" + url.PathEscape(c.Space) + "?" + LastKnown
	err := c.retry(ctx, func() error { return c.Call(ctx, http.MethodGet, path, nil, &space) })
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Status == http.StatusNotFound {
		return treatment{}, nil // the server has no policies
	}
	return treatment{
		replicated: space.Policy.Engine == "crdt", ttl: space.Policy.TTL,
		keepsTypes: space.Declared && !strings.HasPrefix(c.Space, "redis:"),
	}, err
}

func forbidden(err error) bool {
	refusal, ok := errors.AsType[*Refusal](err)
	return ok && refusal.Status == http.StatusForbidden
}
