package mongo

import (
	"context"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
)

const (
	statementsMax = 100_000
	// errorsBytesMax is how much of a reply may be errors with texts. Later ones have only a code.
	errorsBytesMax = 1 << 20
)

// writeCommand is an insert of documents, or a list of other writes.
type writeCommand struct {
	collection string
	documents  []bson.Raw
	writes     []document.Write
	options    document.WriteOptions
}

func (w *writeCommand) statements() int { return len(w.documents) + len(w.writes) }

// outcome is what the first statements of a command have done.
type outcome struct {
	done              int // statements, failed ones included
	matched, modified int64
	upserted          []bson.Raw // {index, _id}
	failures          []bson.Raw // {index, code, errmsg}
	failureBytes      int
	causes            []*value.Error // of the failures that have a text; a receipt omits them
	document          bson.Raw       // of findAndModify
}

func (o *outcome) addFailure(index int, err error) {
	e := classify(err, false)
	fields := []any{"code", e.Code, "errmsg", ""}
	if o.failureBytes < errorsBytesMax {
		fields = errorFields(e, err)
		o.causes = append(o.causes, e)
	}
	failure := object(append([]any{"index", index}, fields...)...)
	o.failures, o.failureBytes = append(o.failures, failure), o.failureBytes+len(failure)
}

// addInserts records the result of the next statements.
func (o *outcome) addInserts(result document.InsertResult) {
	for _, e := range result.Errors {
		o.addFailure(o.done+e.Index, e.Err)
	}
	o.done, o.matched = o.done+result.Inserted+len(result.Errors), o.matched+int64(result.Inserted)
}

// addWrite records the result of the next statement.
func (o *outcome) addWrite(result document.Result) {
	if result.Err != nil {
		o.addFailure(o.done, result.Err)
	}
	if result.UpsertedID.Type != 0 {
		o.upserted = append(o.upserted, object("index", o.done, "_id", result.UpsertedID))
	}
	o.matched, o.modified = o.matched+max(result.Matched, result.Deleted), o.modified+result.Modified
	o.done, o.document = o.done+1, result.Document
}

func (o *outcome) ends(w *writeCommand) bool {
	return o.done >= w.statements() || len(o.failures) > 0 && !w.options.Unordered
}

// written is MongoDB's n.
func (o *outcome) written() value.Value { return value.Int(o.matched + int64(len(o.upserted))) }

func (r *request) beginWrite() *writeCommand {
	return &writeCommand{collection: r.collection(), options: document.WriteOptions{
		Unordered: r.has("ordered") && !r.flag("ordered") && r.step == nil, SkipValidation: r.flag("bypassDocumentValidation"),
	}}
}

// apply runs a command, unless its arguments are wrong.
func (r *request) apply(ctx context.Context, w *writeCommand) (o outcome, err error) {
	number := r.count("txnNumber")
	if !r.flag("bypassEmptyTsReplacement") && r.err == nil {
		r.server.fillTimestamps(w)
	}
	switch {
	case r.err != nil:
		return o, r.err
	case r.isRetryable():
		o, err = r.applyOnce(ctx, w, number)
	case w.documents != nil:
		var result document.InsertResult
		result, err = r.server.documents.Insert(ctx, w.collection, w.documents, w.options)
		o.addInserts(result)
	default:
		var results []document.Result
		results, err = r.server.documents.Bulk(ctx, w.collection, w.writes, w.options)
		for _, result := range results {
			o.addWrite(result)
		}
	}
	for _, cause := range o.causes {
		r.logRefusal(cause)
	}
	if t := r.transaction(); t != nil && o.failures != nil {
		t.Abort(errFailed)
	}
	r.applied = o.matched > 0 || len(o.upserted) > 0
	return o, err
}

func (r *request) insert(ctx context.Context) error {
	w := r.beginWrite()
	w.documents = r.statements()
	o, err := r.apply(ctx, w)
	r.reply("n", o.written(), "writeErrors", when(o.failures != nil, o.failures))
	return err
}

// change is update and delete.
func (r *request) change(ctx context.Context) error {
	w := r.beginWrite()
	for _, statement := range r.statements() {
		if r.err != nil {
			break
		}
		write, err := parseStatement(r.command.name, statement)
		if r.fail(err); write.Many && r.isRetryable() {
			r.fail(errorf(value.InvalidOptions, "a write of many documents cannot be retryable"))
		}
		write.Let = r.object("let")
		w.writes = append(w.writes, write)
	}
	o, err := r.apply(ctx, w)
	r.reply("n", o.written(), "upserted", when(o.upserted != nil, o.upserted), "writeErrors", when(o.failures != nil, o.failures),
		"nModified", when(r.command.name == "update", value.Int(o.modified)))
	return err
}

func parseStatement(command string, statement bson.Raw) (w document.Write, err error) {
	if err := value.ValidateDepth(statement, commandDepthMax); err != nil {
		return w, err
	}
	a := arguments{where: command + "." + command + "s", doc: statement}
	a.refuse("c")
	w.Collation = a.object("collation")
	w.Filter, w.Hint = a.object("q"), a.hint()
	if command == "delete" {
		a.allow("q limit hint collation")
		a.require("q", "limit")
		limit := a.integer("limit")
		if w.Delete, w.Many = true, limit == 0; limit != 0 && limit != 1 {
			a.fail(errorf(value.FailedToParse, "The limit field in delete objects must be 0 or 1. Got %d", limit))
		}
		return w, a.err
	}
	a.allow("q u multi upsert arrayFilters sort hint collation c")
	a.require("q", "u")
	w.Update, w.ArrayFilters, w.Sort = updateSpecification(&a, "u"), a.objects("arrayFilters"), a.object("sort")
	if w.Many, w.Upsert = a.flag("multi"), a.flag("upsert"); w.Many && w.Sort != nil {
		a.fail(errorf(value.FailedToParse, "Cannot specify sort with multi=true"))
	}
	return w, a.err
}

func updateSpecification(a *arguments, name string) bson.RawValue {
	v := a.get(name)
	if v.Type != value.TypeMissing && v.Type != value.TypeDocument && v.Type != value.TypeArray {
		a.fail(errorf(value.FailedToParse, "Update argument must be either an object or an array"))
	}
	return value.ToRaw(v)
}

func findAndModifyWrite(a *arguments) document.Write {
	w := document.Write{
		Filter: a.object("query"), Sort: a.object("sort"), Projection: a.object("fields"), Hint: a.hint(), Return: document.Before,
		Update: updateSpecification(a, "update"), ArrayFilters: a.objects("arrayFilters"), Delete: a.flag("remove"), Upsert: a.flag("upsert"),
		Collation: a.object("collation"), Let: a.object("let"),
	}
	if a.flag("new") {
		w.Return = document.After
	}
	if w.Delete == a.has("update") {
		a.fail(errorf(value.FailedToParse, "Either an update or remove=true must be specified, not both"))
	} else if w.Delete && (w.Upsert || w.Return == document.After || w.ArrayFilters != nil) {
		a.fail(errorf(value.FailedToParse, "remove=true cannot go with upsert, new or arrayFilters"))
	}
	return w
}

func (r *request) findAndModify(ctx context.Context) error {
	w := r.beginWrite()
	w.writes = []document.Write{findAndModifyWrite(&r.arguments)}
	o, err := r.apply(ctx, w)
	if err != nil {
		return err
	}
	if o.failures != nil {
		r.replyFailure(o.failures[0])
		return nil
	}
	var upserted value.Value
	if o.upserted != nil {
		upserted = value.Get(o.upserted[0], "_id")
	}
	found := value.Null
	if o.document != nil {
		found = value.Document(o.document)
	}
	r.reply("lastErrorObject", object("n", o.written(), "updatedExisting", when(!w.writes[0].Delete, o.matched > 0), "upserted", upserted), "value", found)
	return nil
}

// replyFailure makes the failure of a statement that of the command.
func (r *request) replyFailure(failure bson.Raw) {
	r.out = append(r.out[:r.bodyStart+4], failedField...)
	for name, v := range value.Fields(failure) {
		r.reply(name, when(name != "index", v))
	}
	code, _ := value.Get(failure, "code").Int32OK()
	r.reply("codeName", codeName(code))
}
