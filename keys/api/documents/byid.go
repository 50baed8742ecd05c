package documents

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/extjson"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/keys/unit"
)

// parseID reads the last segment of a path. An integer, 24 hexadecimal
// digits, true, false and null have a second reading.
func parseID(text string) (first, second value.Value, err error) {
	switch {
	case !utf8.ValidString(text):
		return first, second, badRequest("_id", "is not UTF-8")
	case strings.HasPrefix(text, "_"):
		return first, second, api.Refuse(fasthttp.StatusNotFound, "not_found",
			"%.40s is no action for this method; put an id that begins with _ in double quotes", text)
	case strings.HasPrefix(text, `"`) || strings.HasPrefix(text, "{"):
		first, err = extjson.Parse([]byte(text))
		return first, second, value.At(err, "_id")
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		return value.Int(n), value.String(text), nil
	}
	if constant, ok := map[string]value.Value{"true": value.True, "false": value.False, "null": value.Null}[text]; ok {
		return value.String(text), constant, nil
	}
	if id, err := hex.DecodeString(text); err == nil && len(id) == 12 {
		return value.Value{Type: value.TypeObjectID, Data: id}, value.String(text), nil
	}
	return value.String(text), second, nil
}

// formatID writes an id so that it is the first reading of parseID.
func formatID(id value.Value) string {
	if id.Type == value.TypeObjectID {
		return hex.EncodeToString(id.Data)
	}
	if text := value.Text(id); strings.Trim(text, ".") != "" {
		if first, _, err := parseID(text); err == nil && value.Identical(first, id) {
			return text
		}
	}
	if id.Type == value.TypeString || value.IsInt(id) {
		return string(extjson.Append(nil, id))
	}
	return string(extjson.AppendCanonical(nil, id))
}

// id returns the id that the path names: the reading that the body has, else the
// one that exists, else the first.
func (c *call) id(inBody value.Value) (value.Value, error) {
	text, _ := c.http.UserValue("id").(string)
	first, second, err := parseID(text)
	if err != nil || second.Type == value.TypeMissing || value.Equal(inBody, first) {
		return first, err
	}
	if value.Equal(inBody, second) {
		return second, nil
	}
	for _, pair := range [][2]value.Value{{second, first}, {first, second}} {
		switch _, err := c.store.Get(c.ctx, c.name, value.ToRaw(pair[0])); {
		case errors.Is(err, document.ErrNotFound):
			return pair[1], nil
		case errors.Is(err, unit.ErrElsewhere), errors.Is(err, unit.ErrFrozen): // It is not known whether the document exists.
			return first, err
		}
	}
	return first, nil
}

// condition reads If-Match, which is * or one entity tag, and If-None-Match, which is *.
func (c *call) condition() (cond document.Condition, err error) {
	switch text := strings.TrimSpace(string(c.http.Request.Header.Peek(fasthttp.HeaderIfNoneMatch))); text {
	case "":
	case "*":
		cond.Absent = true
	default:
		return cond, badRequest(fasthttp.HeaderIfNoneMatch, "accepts only * in a write")
	}
	tags := c.http.Request.Header.PeekAll(fasthttp.HeaderIfMatch)
	if len(tags) == 0 {
		return cond, nil
	}
	text := strings.TrimSpace(string(tags[0]))
	if len(tags) > 1 || text == "" || strings.Contains(text, ",") {
		return cond, badRequest(fasthttp.HeaderIfMatch, "accepts * or one entity tag")
	}
	if cond.Exists = true; text == "*" {
		return cond, nil
	}
	if cond.Version, err = strconv.ParseUint(strings.Trim(api.OwnTag(text), `"`), 10, 64); err != nil || cond.Version == 0 {
		return cond, document.ErrConditionFailed
	}
	return cond, nil
}

func (c *call) get() error {
	p := c.parameters(value.Missing)
	projection := p.spec("projection", 0)
	write := p.writer()
	id, err := c.id(value.Missing)
	if err = cmp.Or(p.err, err); err != nil {
		return err
	}
	found, err := c.store.Get(c.ctx, c.name, value.ToRaw(id))
	if err == nil {
		found.Body, err = c.project(found.Body, projection)
	}
	if err != nil {
		return err
	}
	c.http.Response.Header.Set(fasthttp.HeaderETag, api.VersionTag(found.Version))
	if known := string(c.http.Request.Header.Peek(fasthttp.HeaderIfNoneMatch)); api.NamesVersion(known, found.Version) {
		c.http.SetStatusCode(fasthttp.StatusNotModified)
		return nil
	}
	text := write(nil, value.Document(found.Body))
	if p.flag("exact") {
		if err := c.warnIfInexact(text, found.Body); err != nil {
			return err
		}
	}
	c.send(fasthttp.StatusOK, text)
	return nil
}

// warnIfInexact tells a client whose PUT of text would store other bytes than doc. JSON cannot say
// a repeated name, or a field that has the name of a wrapper such as $date.
func (c *call) warnIfInexact(text, doc []byte) error {
	if err := c.account.Take(int64(len(text) + len(doc))); err != nil {
		return err
	}
	if read, err := extjson.Parse(text); err != nil || !bytes.Equal(read.Data, doc) {
		c.http.Response.Header.Set("Varve-Warning", "JSON cannot say this document exactly: change it with a MongoDB client")
	}
	return nil
}

// written is the answer to a write of one document.
type written struct {
	ID      asJSON `json:"_id"`
	Warning string `json:"warning,omitempty"`
}

func (c *call) put() error {
	cond, err := c.condition()
	if err = cmp.Or(err, c.parameters(value.Missing).err); err != nil {
		return err
	}
	body, err := c.body()
	if err == nil {
		err = checkStorable(body)
	}
	if err != nil {
		return err
	}
	id, err := c.id(value.Get(body.Data, "_id"))
	if err != nil {
		return err
	}
	ctx, cancel := c.writing()
	defer cancel()
	result, err := c.store.Put(ctx, c.name, value.ToRaw(id), body.Data, cond)
	if err != nil {
		return err
	}
	c.http.Response.Header.Set(fasthttp.HeaderETag, api.VersionTag(result.Version))
	status := fasthttp.StatusOK
	if result.Matched == 0 {
		status = fasthttp.StatusCreated
	}
	return c.answer(status, written{asJSON(id), message(result.Warning)})
}

// checkStorable refuses what is no document, and an update that was sent in the place of one.
func checkStorable(v value.Value) error {
	if v.Type != value.TypeDocument {
		return value.Errorf(value.TypeMismatch, "", "expected a document in braces, found %s", value.Brief(v))
	}
	for name := range value.Fields(v.Data) {
		if strings.HasPrefix(name, "$") && !value.IsReferenceField(name) {
			return value.Errorf(value.DollarPrefixedFieldName, strings.Clone(name), "a field at the top of a document must not begin with $; operators go to PATCH")
		}
	}
	return nil
}

func (c *call) patch() error {
	cond, err := c.condition()
	p := c.parameters(value.Missing)
	w := document.Write{If: cond, Return: document.After, ArrayFilters: p.documents("arrayFilters"), Upsert: p.flag("upsert"), Projection: p.spec("projection", 0)}
	if err = cmp.Or(err, p.err); err != nil {
		return err
	}
	body, err := c.body()
	if err == nil {
		err = checkOperators(body)
	}
	if err != nil {
		return err
	}
	id, err := c.id(value.Missing)
	if err != nil {
		return err
	}
	w.Filter, w.Update = value.Field("_id", value.Field("$eq", id)).Data, value.ToRaw(body)
	ctx, cancel := c.writing()
	defer cancel()
	result, err := c.change(ctx, w)
	if err != nil {
		return err
	}
	if c.blind() && (result.Matched > 0 || result.UpsertedID.Type != 0) {
		result.Document = value.Field("_id", id).Data
	}
	if result.Document == nil {
		return document.ErrNotFound
	}
	c.http.Response.Header.Set(fasthttp.HeaderETag, api.VersionTag(result.Version))
	if result.Warning != nil {
		c.http.Response.Header.Set("Varve-Warning", strconv.QuoteToASCII(result.Warning.Error()))
	}
	status := fasthttp.StatusOK
	if result.Matched == 0 {
		status = fasthttp.StatusCreated
	}
	c.send(status, extjson.Append(nil, value.Document(result.Document)))
	return nil
}

// checkOperators refuses plain fields: they would replace the document and drop all its others.
func checkOperators(update value.Value) error {
	if name, _ := value.First(update.Data); update.Type == value.TypeArray ||
		update.Type == value.TypeDocument && strings.HasPrefix(name, "$") && !value.IsReferenceField(name) {
		return nil
	}
	return value.Errorf(value.FailedToParse, "update", `expects operators such as {"$set": {"age": 31}}, or an array of stages`)
}

func (c *call) remove() error {
	cond, err := c.condition()
	id, wrongID := c.id(value.Missing)
	if err = cmp.Or(err, wrongID, c.parameters(value.Missing).err); err != nil {
		return err
	}
	ctx, cancel := c.writing()
	defer cancel()
	c.http.SetStatusCode(fasthttp.StatusNoContent)
	return c.store.Remove(ctx, c.name, value.ToRaw(id), cond)
}

// locate names a new document relative to its collection's URL, which holds behind any prefix.
func (c *call) locate(id value.Value) {
	collection, _ := c.http.UserValue("collection").(string)
	c.http.Response.Header.Set(fasthttp.HeaderLocation, "./"+url.PathEscape(collection)+"/"+url.PathEscape(formatID(id)))
}

func message(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
