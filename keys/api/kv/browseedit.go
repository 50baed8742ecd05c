package kv

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/redisdb"
)

// editBytesMax has room for a value of twice ShownBytesMax, in base64.
const editBytesMax = 1 << 20

// editRequest is a redisdb.Edit, which says what each op expects. A ttl is as in a PUT.
type editRequest struct {
	Op          redisdb.Op `json:"op"`
	ETag        string     `json:"etag"`
	Type        string     `json:"type"`
	Name        []byte     `json:"name64"`
	Value       []byte     `json:"value64"`
	Old         []byte     `json:"old64"`
	TTL         string     `json:"ttl"`
	ContentType string     `json:"content_type"`
	Anyway      bool       `json:"anyway"`

	lifetime time.Duration // as in a record.Operation
}

var (
	keyOps     = []redisdb.Op{redisdb.Set, redisdb.Expire, redisdb.Delete}
	elementOps = []redisdb.Op{redisdb.AddElement, redisdb.SetElement, redisdb.DeleteElement}
)

func (h *Handler) readEdit(ctx *fasthttp.RequestCtx) (e editRequest, err error) {
	if h.options.MayRead != nil && !h.options.MayRead(ctx) {
		return e, api.Refuse(fasthttp.StatusForbidden, "forbidden", "an edit needs the scope read beside write")
	}
	body, err := readBody(ctx, editBytesMax, nil)
	if err != nil {
		return e, err
	}
	if err := strict.Decode(body, &e); err != nil {
		return e, api.BadRequest("the edit is not understood: %v", err)
	}
	if e.Op == redisdb.Create && e.Type == "" {
		e.Type = stringType
	}
	whole := slices.Contains(keyOps, e.Op)
	switch {
	case !whole && e.Op != redisdb.Create && !slices.Contains(elementOps, e.Op):
		return e, api.BadRequest("op is %q, not create or one of %v and %v", clip(string(e.Op)), keyOps, elementOps)
	case whole != (e.ETag != ""):
		return e, api.BadRequest("%v need an etag, and no other op has one", keyOps)
	case e.Op != redisdb.Create && (e.Op == redisdb.Expire) != (e.TTL != ""):
		return e, api.BadRequest("expire needs a ttl, and of the others only create has one")
	case e.ContentType != "" && (e.Op != redisdb.Create || e.Type != stringType):
		return e, api.BadRequest("only a new string has a content_type")
	case e.Anyway && e.Op != redisdb.Delete && e.Op != redisdb.DeleteElement:
		return e, api.BadRequest("only delete and delete_element have anyway")
	case e.TTL != "":
		e.lifetime, err = parseTTL(e.TTL)
	}
	return e, err
}

// check refuses an edit of a whole key that is not as it was shown. After an error of reading it, one is nil.
func (e *editRequest) check(one *shownKey, err error) error {
	switch {
	case errors.Is(err, errNoKey), err == nil && one.ETag != e.ETag && !e.Anyway:
		return redisdb.ErrChanged
	case err == nil && one.Refusals[e.Op] != "":
		return api.Refuse(fasthttp.StatusConflict, "conflict", "%s", one.Refusals[e.Op])
	}
	return err
}

func (b *Browser) edit(ctx *fasthttp.RequestCtx, t target) error {
	e, err := b.h.readEdit(ctx)
	if err != nil {
		return err
	}
	if len(e.Value) > b.h.valueBytesMax(t) {
		return api.TooLarge("the value has %d bytes, more than %d", len(e.Value), b.h.valueBytesMax(t))
	}
	_, database := policy.Database(t.space.Name())
	var one *shownKey
	switch {
	case e.ETag != "":
		one, err = b.show(t, "")
		if err := e.check(one, err); err != nil {
			return err
		}
	case e.Op == redisdb.Create && e.Type == stringType:
		ctx.SetStatusCode(fasthttp.StatusNoContent)
		return b.createString(t, e)
	case !database || t.policy.Engine != policy.Memory:
		return api.BadRequest("only a Redis database in memory accepts edits of other types than string")
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
	if t.policy.Engine != policy.Memory {
		return b.rewrite(t, e, one.stored)
	}
	writing, end := b.h.writing()
	defer end()
	return b.structures.Edit(writing, t.space.Name(), t.key, redisdb.Edit{
		Op: e.Op, Tag: e.ETag, Type: e.Type, Name: e.Name, Value: e.Value, Old: e.Old, Lifetime: max(e.lifetime, 0).Milliseconds(),
		Anyway: e.Anyway,
	})
}

func (b *Browser) createString(t target, e editRequest) error {
	if e.ContentType != "" && !t.keepsTypes() {
		return api.BadRequest("only a declared keyspace keeps a content type, and no Redis database")
	}
	if err := cmp.Or(checkKey(t.key), checkContentType(e.ContentType)); err != nil {
		return err
	}
	o := &record.Operation{Action: record.Put, Space: t.space, Key: t.key, Value: e.Value, Lifetime: e.lifetime, ContentType: e.ContentType}
	o.If.NoneMatch = record.Tags{Set: true, Any: true}
	_, err := b.h.write(t, o)
	return err
}

// rewrite deletes a record or writes it again, if it is still the present one. Its expiry moves by the
// time that the write waits for its turn.
func (b *Browser) rewrite(t target, e editRequest, r record.Record) error {
	o := &record.Operation{Action: record.Put, Space: t.space, Key: t.key, Value: e.Value, ContentType: r.ContentType}
	if !e.Anyway {
		o.If.Match = record.Tags{Set: true, List: []string{r.Tag()}}
	}
	switch {
	case e.Op == redisdb.Delete:
		o.Action = record.Delete
	case e.Op == redisdb.Expire:
		o.Value = r.Payload
		o.Lifetime = e.lifetime
	case r.Expires == 0:
		o.Lifetime = record.Forever
	default:
		o.Lifetime = time.Duration(max(r.Expires-b.h.options.Now().UnixMilli(), 1)) * time.Millisecond
	}
	_, err := b.h.write(t, o)
	return err
}
