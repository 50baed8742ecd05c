package kv

import (
	"encoding/base64"
	"strconv"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
)

// A page of rows answers GET /kv/v1/{keyspace}, with the query's parameters
//
//	prefix  only keys that begin with it
//	after   only keys above it: a key, or a next
//	limit   at most so many rows: 100 if absent
//	values  false leaves values and tags out
//
// as
//
//	{"rows":[{"key":"a","value":"1","etag":"\"...\"","expires":"..."}],"next":"a"}
//
// Text that is not UTF-8 is sent as key64 or value64 instead, in base64. While
// there may be more rows, next is the value of after for the next page, pasted
// or encoded; pages may be shorter than the limit before that. A page shows
// one moment. A large value has size in place of value. omitted counts the keys that the page
// passes and cannot show, such as the hashes of a Redis database. With collections=true a keyspace of
// engine crdt shows those too.
const pageRows = 100

type pageAnswer struct {
	Rows    []rowAnswer `json:"rows"`
	Next    string      `json:"next,omitempty"`
	Omitted int         `json:"omitted,omitempty"`
	Warning string      `json:"warning,omitempty"`
	// Only /kv/browse has these. Searched is the share of a hash table that lies before Next.
	Searched *float64    `json:"searched,omitempty"`
	Size     *sizeAnswer `json:"size,omitempty"`

	memoryBytes []int64 // of each row of a keyspace in memory, for a tree
}

type rowAnswer struct {
	Key     *string `json:"key,omitempty"`
	Key64   *string `json:"key64,omitempty"`
	Value   *string `json:"value,omitempty"`
	Value64 *string `json:"value64,omitempty"`
	Size    int64   `json:"size,omitempty"`
	Type    string  `json:"content_type,omitempty"`
	ETag    string  `json:"etag,omitempty"`
	Expires string  `json:"expires,omitempty"`
	collectionAnswer
	// Concurrent counts the values of other sites that Value hides.
	Concurrent int `json:"concurrent,omitempty"`
	// Only /kv/browse has these. Size counts the elements of another Kind than string.
	Kind string      `json:"type,omitempty"`
	Etcd *etcdAnswer `json:"etcd,omitempty"`
}

// setValue shows the size of a large value, and the bytes of any other. A damaged head has neither.
func (row *rowAnswer) setValue(r record.Record) {
	if !r.Reference {
		row.Value, row.Value64 = textOrBase64(r.Payload)
		row.Type = r.ContentType
	} else if head, err := blob.ParseHead(r.Payload); err == nil {
		row.Size, row.Type = head.Size, head.ContentType
	}
}

// textOrBase64 returns b as text if it is UTF-8, else in base64.
func textOrBase64(b []byte) (text, base *string) {
	if utf8.Valid(b) {
		s := string(b)
		return &s, nil
	}
	s := base64.StdEncoding.EncodeToString(b)
	return nil, &s
}

// pageRequest is a listing's parameters.
type pageRequest struct {
	prefix, after []byte
	limit         int
	values        bool
	collections   bool
	held          *memory.Account
	slots         *placement.Set // nil: all
}

func (h *Handler) pageRequest(args *fasthttp.Args) (pageRequest, error) {
	r := pageRequest{prefix: args.Peek("prefix"), after: strict.After(args.Peek("after")), limit: pageRows, values: true}
	if len(r.prefix) > keyBytesMax || len(r.after) > keyBytesMax {
		return r, api.BadRequest("prefix and after have at most %d bytes", keyBytesMax)
	}
	if args.Has("limit") {
		n, err := strconv.Atoi(string(args.Peek("limit")))
		if err != nil || n < 1 {
			return r, api.BadRequest("limit is not a number above 0: %q", clip(string(args.Peek("limit"))))
		}
		r.limit = n
	}
	r.limit = min(r.limit, h.options.PageRowsMax)
	var err error
	if r.collections, err = boolParameter(args, "collections"); err != nil {
		return r, err
	}
	if args.Has("values") {
		if r.values, err = strconv.ParseBool(string(args.Peek("values"))); err != nil {
			return r, api.BadRequest("values is neither true nor false: %q", clip(string(args.Peek("values"))))
		}
	}
	return r, nil
}

func (h *Handler) list(ctx *fasthttp.RequestCtx, t target) error {
	request, err := h.pageRequest(ctx.QueryArgs())
	if err == nil {
		request.slots, err = h.wantedSlots(ctx)
	}
	if err != nil {
		return err
	}
	request.held = h.memory.Open(nil)
	defer request.held.Close()
	page, err := h.readPage(t, request)
	if err != nil {
		return err
	}
	if !t.declared { // An export then fails. A keyspace that was declared anew is complete in itself.
		page.Warning = h.warnOfHidden(ctx, &t)
	}
	return api.Respond(ctx, fasthttp.StatusOK, page)
}

func (h *Handler) readPage(t target, request pageRequest) (pageAnswer, error) {
	page := pageAnswer{Rows: []rowAnswer{}}
	size := 0
	keys := record.Range{Space: t.space, Prefix: request.prefix, After: request.after, Omitted: func(n int) { page.Omitted += n }}
	bytesMax := h.options.PageBytesMax
	if keys.Slots = request.slots; keys.Slots != nil { // The pages of all parts make one.
		bytesMax = int(int64(bytesMax) * int64(keys.Slots.Len()) / placement.Slots)
	}
	add := func(key []byte, r record.Record) (more bool, err error) {
		var row rowAnswer
		row.Key, row.Key64 = textOrBase64(key)
		if request.values {
			if err := request.held.Take(int64(copies * len(r.Payload))); err != nil {
				return false, api.RefusalFor(err)
			}
			row.setValue(r)
			row.ETag = r.Tag()
			size += len(r.Payload)
		}
		if r.Expires != 0 {
			row.Expires = expiryText(r.Expires)
		}
		size += len(key)
		page.Rows = append(page.Rows, row)
		return len(page.Rows) < request.limit && size < bytesMax, nil
	}
	var next []byte
	var err error
	if t.policy.Engine == policy.CRDT {
		next, err = h.listOnSites(t, request, &page, add)
	} else {
		next, err = h.scan(t, keys, add)
	}
	page.Next = strict.Next(next)
	return page, err
}
