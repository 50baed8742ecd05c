package kv

import (
	"encoding/base64"
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/record"
)

// A batch is POSTed to /kv/v1/{keyspace} as
//
//	{"operations":[
//	  {"op":"put","key":"a","value":"1","ttl":"30s","if_match":"\"...\""},
//	  {"op":"put","key64":"AP8=","value64":"AP8=","if_none_match":"*"},
//	  {"op":"delete","key":"b"},
//	  {"op":"check","key":"c","if_match":"*"}]}
//
// All conditions are checked against the state before the batch. If one fails,
// the answer is 412 and nothing is written; else all is written at once. A key
// may be written by one operation only. A value that is no string is stored as its JSON.
// The answer has a result per operation:
//
//	{"results":[{"etag":"\"...\""},{"etag":"\"...\""},{"existed":true},{"existed":true}]}
type batchRequest struct {
	Operations []operation `json:"operations"`
}

type operation struct {
	Op          string       `json:"op"`
	Key         *string      `json:"key"`
	Key64       *string      `json:"key64"`
	Value       *strict.Text `json:"value"`
	Value64     *string      `json:"value64"`
	TTL         *string      `json:"ttl"`
	ContentType string       `json:"content_type"`
	IfMatch     *string      `json:"if_match"`
	IfNoneMatch *string      `json:"if_none_match"`
}

type batchAnswer struct {
	Results []resultAnswer `json:"results"`
	Warning string         `json:"warning,omitempty"`
}

type resultAnswer struct {
	ETag    string `json:"etag,omitempty"`
	Existed *bool  `json:"existed,omitempty"`
}

const (
	opPut    = "put"
	opDelete = "delete"
	opCheck  = "check"
)

func (h *Handler) batch(ctx *fasthttp.RequestCtx, t target) error {
	held, err := h.hold(ctx, h.options.BatchBytesMax)
	if err != nil {
		return err
	}
	defer held.Close()
	body, err := readBody(ctx, h.options.BatchBytesMax, held)
	if err != nil {
		return err
	}
	operations, err := h.decodeBatch(body, t)
	if err != nil {
		return err
	}
	warning := h.dropTypes(operations)
	did, err := h.writeBatch(t, operations)
	if err != nil {
		return err
	}
	results := make([]resultAnswer, len(did))
	for i := range did {
		if did[i].Tag != "" {
			results[i].ETag = did[i].Tag
		} else {
			results[i].Existed = &did[i].Existed
		}
	}
	return api.Respond(ctx, fasthttp.StatusOK, batchAnswer{results, warning})
}

// decodeStrictly reads a batch strictly: an unknown field may be a misspelt
// condition, and the decoder puts others in place of bytes that are no text.
func decodeStrictly(body []byte, request any) error {
	if !utf8.Valid(body) {
		return api.BadRequest("the batch is not UTF-8: send other bytes as key64 and value64")
	}
	err := strict.Decode(body, request)
	if err == nil {
		err = strict.CheckRepeats(body)
	}
	if err != nil {
		return api.BadRequest("the batch is not understood: %v", err)
	}
	return nil
}

func (h *Handler) checkOperations(n int) error {
	if n > h.options.BatchOperationsMax {
		return api.TooLarge("the batch has %d operations, more than %d", n, h.options.BatchOperationsMax)
	}
	return nil
}

func (h *Handler) decodeBatch(body []byte, t target) (*record.Batch, error) {
	if err := h.checkItems(body); err != nil {
		return nil, err
	}
	var request batchRequest
	if err := decodeStrictly(body, &request); err != nil {
		return nil, err
	}
	if err := h.checkOperations(len(request.Operations)); err != nil {
		return nil, err
	}
	return h.batchOf(request.Operations, t)
}

func (h *Handler) batchOf(operations []operation, t target) (*record.Batch, error) {
	batch := record.NewBatch(len(operations))
	for i, o := range operations {
		o.dropHarmless(t.request)
		checked, err := h.operation(o, t)
		if err == nil {
			err = batch.Add(checked)
		}
		if err != nil {
			return nil, &record.OperationError{Operation: i, Err: err}
		}
	}
	return batch, nil
}

var errStrayType = errors.New("only put has a content_type")

// dropHarmless removes the fields that say nothing, and warns of them in the response.
func (o *operation) dropHarmless(ctx *fasthttp.RequestCtx) {
	if o.TTL != nil && *o.TTL == "" {
		o.TTL = nil
		strict.WarnIgnored(ctx, errEmptyTTL)
	}
	if o.Op != opPut && o.ContentType != "" {
		o.ContentType = ""
		strict.WarnIgnored(ctx, errStrayType)
	}
}

func (h *Handler) operation(o operation, t target) (checked record.Operation, err error) {
	s := record.Operation{Space: t.space}
	s.Key, err = bytesOf("key", o.Key, o.Key64)
	if err == nil {
		err = checkKey(s.Key)
	}
	if err != nil {
		return s, err
	}
	if s.If, err = o.condition(); err != nil {
		return s, err
	}
	switch o.Op {
	case opPut:
		s.Action = record.Put
		if s.Value, err = bytesOf("value", (*string)(o.Value), o.Value64); err != nil {
			return s, err
		}
		if len(s.Value) > h.valueBytesMax(t) {
			return s, api.TooLarge("the value has %d bytes, more than %d", len(s.Value), h.valueBytesMax(t))
		}
		if err := checkContentType(o.ContentType); err != nil {
			return s, err
		}
		s.ContentType = o.ContentType
		if o.TTL != nil {
			s.Lifetime, err = parseTTL(*o.TTL)
		}
		return s, err
	case opDelete, opCheck:
		if err := o.checkNoValue(); err != nil {
			return s, err
		}
		if o.Op == opCheck && !s.If.Match.Set && !s.If.NoneMatch.Set {
			return s, api.BadRequest("check has neither if_match nor if_none_match")
		}
		if o.Op == opDelete {
			s.Action = record.Delete
		}
		return s, nil
	}
	return s, api.BadRequest("op is %q, not put, delete or check", clip(o.Op))
}

func checkContentType(text string) error {
	if len(text) > record.ContentTypeBytesMax || strings.ContainsFunc(text, unicode.IsControl) {
		return api.BadRequest("content_type has up to %d printable bytes", record.ContentTypeBytesMax)
	}
	return nil
}

func (o operation) checkNoValue() error {
	if o.Value != nil || o.Value64 != nil || o.TTL != nil {
		return api.BadRequest("only put has a value and a ttl")
	}
	return nil
}

// bytesOf returns what a field says as text or as base64.
func bytesOf(field string, text, base *string) ([]byte, error) {
	switch {
	case text != nil && base == nil:
		return []byte(*text), nil
	case base != nil && text == nil:
		b, err := base64.StdEncoding.DecodeString(*base)
		if err != nil {
			return nil, api.BadRequest("%s64 is not base64: %v", field, err)
		}
		return b, nil
	}
	return nil, api.BadRequest("there is not exactly one of %s and %s64", field, field)
}
