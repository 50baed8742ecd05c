package relay

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/trailer"
	"github.com/varve-db/varve/series/restrict"
	"github.com/varve-db/varve/tenant"
)

// A request to another node is built anew, and never copied. It has the client's method, its path and query
// as they were sent, the headers of clientHeaders, and what this node knows of the caller.

// HeaderTenant names the tenant of a request, as Mimir, Loki and Grafana send it.
const HeaderTenant = "X-Scope-OrgID"

// Only nodes send these headers, and only ReadCaller reads them.
const (
	headerUser   = "Varve-Passed-User"
	headerScopes = "Varve-Passed-Scopes" // A node's own request has none.
	headerEvery  = "Varve-Passed-Every-Tenant"
	headerHops   = "Varve-Passed-Hops"
	// The client's address has one name within a shard, and another between shards.
	headerSender = "Varve-Passed-Sender"
	headerClient = "Varve-Relayed-Client"
)

// hopsMax is how often a request may be passed on: to its shard, to the leader there, and after two elections.
const hopsMax = 4

// ErrHops means that a request has gone from node to node too often.
var ErrHops = fmt.Errorf("the request was passed from node to node more than %d times: try again", hopsMax)

// clientHeaders are all the headers of a client that reach another node. A handler that reads another one
// must add it here.
var clientHeaders = canonical(
	fasthttp.HeaderAccept, fasthttp.HeaderAcceptEncoding, fasthttp.HeaderContentType, fasthttp.HeaderContentEncoding,
	fasthttp.HeaderUserAgent, fasthttp.HeaderLastEventID,
	fasthttp.HeaderOrigin, fasthttp.HeaderAccessControlRequestMethod, fasthttp.HeaderAccessControlRequestHeaders,
	fasthttp.HeaderIfMatch, fasthttp.HeaderIfNoneMatch, fasthttp.HeaderIfRange, fasthttp.HeaderRange, "Varve-TTL",
	"X-Prometheus-Remote-Write-Version", "X-Prometheus-Use-Start-Timestamps", "X-Varve-Accept-Partial",
	"X-Varve-Import", "X-Varve-Forwarded-By", "X-Varve-Gaps", "X-Prom-Label-Policy", trailer.Header,
	"X-Grafana-User", "X-Dashboard-Uid", "X-Panel-Id", "X-Datasource-Uid", "X-Rule-Uid", "X-Rule-Name", "X-Rule-Folder",
)

func canonical(names ...string) map[string]string {
	set := make(map[string]string, len(names))
	for _, name := range names {
		name = http.CanonicalHeaderKey(name)
		set[name] = name
	}
	return set
}

// Caller is who sends a request, as its first node found out.
type Caller struct {
	User   string
	Scopes uint32
	// Restriction is nil unless the user is held to some series.
	Restriction *restrict.Restriction
	Tenant      string
	// Every says that Tenant stands for all tenants, and is not the name of one.
	Every bool
	// Own says that a node asks for itself. It has no user, and Tenant is the default one.
	Own bool

	// Hops is how often the request has been passed on.
	Hops int
	// Address is the client's. If it is empty, the request's connection is the client's.
	Address string
	// Relayed says that the request comes from a node of another shard.
	Relayed bool
}

// Forwarded reports whether another node of this shard has sent the request.
func (c Caller) Forwarded() bool { return c.Hops > 0 && !c.Relayed }

// describe gives add the headers with which another node gets the request of from.
func (c *Caller) describe(from *fasthttp.RequestCtx, otherShard bool, add func(name, value string)) {
	for name, value := range from.Request.Header.All() { // Trailers are not among them.
		if allowed, ok := clientHeaders[string(name)]; ok {
			add(allowed, string(value))
		} else if c.Hops > 0 && string(name) == api.HeaderSlots {
			add(api.HeaderSlots, string(value))
		}
	}
	c.introduce(add)
	if c.Own {
		return
	}
	address := c.Address
	if address == "" {
		address = from.RemoteAddr().String()
	}
	if otherShard {
		add(headerClient, address)
	} else {
		add(headerSender, address)
	}
}

// introduce gives add the headers that ReadCaller demands.
func (c *Caller) introduce(add func(name, value string)) {
	add(headerUser, c.User)
	add(HeaderTenant, c.Tenant)
	add(headerHops, strconv.Itoa(c.Hops+1))
	if !c.Own {
		add(headerScopes, formatScopes(c.Scopes, c.Restriction))
	}
	if c.Every {
		add(headerEvery, "1")
	}
}

// itself is the caller of a node's own requests.
func itself() *Caller { return &Caller{Own: true, Tenant: tenant.Default} }

// ReadCaller returns the caller of a request that another node has sent. After an error the request must be refused.
func ReadCaller(h *fasthttp.RequestHeader) (c Caller, err error) {
	for name := range h.Trailers() {
		if bytes.HasPrefix(bytes.ToLower(name), []byte("varve-")) || bytes.EqualFold(name, []byte(HeaderTenant)) {
			return c, fmt.Errorf("the header %s cannot be a trailer", name)
		}
	}
	read := func(name string) (value string, there bool) {
		values := h.PeekAll(name)
		if len(values) > 1 {
			err = fmt.Errorf("the request has the header %s %d times", name, len(values))
		}
		if len(values) != 1 {
			return "", false
		}
		return string(values[0]), true
	}
	user, hasUser := read(headerUser)
	scopes, hasScopes := read(headerScopes)
	hops, _ := read(headerHops)
	c.Tenant, _ = read(HeaderTenant)
	_, c.Every = read(headerEvery)
	c.Address, c.Relayed = read(headerClient)
	if !c.Relayed {
		c.Address, _ = read(headerSender)
	}
	if err != nil {
		return c, err
	}
	c.User = user
	c.Own = !hasScopes
	c.Hops = 1
	if count, err := strconv.ParseUint(hops, 10, 8); err == nil {
		c.Hops = max(int(count), 1)
	}
	c.Scopes, c.Restriction, err = parseScopes(scopes)
	switch {
	case c.Hops > hopsMax:
		return c, ErrHops
	case !hasUser:
		return c, errors.New("the request names no user")
	case c.Own && (c.Address != "" || user != "" || c.Tenant != tenant.Default), hasScopes && err != nil:
		return c, errors.New("the request names no scopes")
	case c.Tenant == "":
		return c, errors.New("the request names no tenant")
	}
	return c, nil
}
