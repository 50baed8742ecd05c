package documenttest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/model/document/documenttest"
	"github.com/varve-db/varve/model/document/expr"
	"github.com/varve-db/varve/model/document/match"
	"github.com/varve-db/varve/model/document/order"
	"github.com/varve-db/varve/model/document/pipeline"
	"github.com/varve-db/varve/model/document/project"
	"github.com/varve-db/varve/model/document/update"
	"github.com/varve-db/varve/model/document/value"
)

// outcome is the documents that a query gave, or its error.
type outcome struct {
	docs []bson.Raw
	err  error
}

// peer is a mongod and the documents that both sides hold.
type peer struct {
	*documenttest.Generator
	db   *mongo.Database
	docs []bson.Raw
}

// TestAgainstMongod needs the path of a mongod in VARVE_MONGOD.
func TestAgainstMongod(t *testing.T) {
	p := &peer{db: startMongod(t)}
	for name, one := range map[string]func(*peer, context.Context) (string, outcome, outcome){
		"filters": (*peer).filter, "sorts": (*peer).sort, "projections": (*peer).projection, "updates": (*peer).update,
		"pipelines": (*peer).pipeline, "expressions": (*peer).expression,
	} {
		t.Run(name, func(t *testing.T) {
			p.Generator = documenttest.NewGenerator(seeds.Of(t))
			p.rewriteFilters(t, name == "updates") // an upsert takes its equalities from the rewritten filter
			differences, refused := 0, 0
			for round := 0; round < rounds(1000) && differences < 8; round++ {
				if round%100 == 0 {
					p.load(t, documents(p.Generator, 40))
				}
				query, got, want := one(p, t.Context())
				if want.err != nil {
					refused++
				}
				// Which of several faults is met first differs between MongoDB's own engines.
				if difference := differ(got, want, name != "expressions" && name != "pipelines"); difference != "" {
					t.Errorf("%s\n%s", query, difference)
					differences++
				}
			}
			t.Logf("mongod refused %d of %d", refused, rounds(1000))
		})
	}
	t.Run("scripts", func(t *testing.T) {
		p.rewriteFilters(t, true)
		p.scripts(t)
	})
}

func startMongod(t *testing.T) *mongo.Database {
	program := os.Getenv("VARVE_MONGOD")
	if program == "" {
		t.Skip("VARVE_MONGOD does not name a mongod")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	listener.Close()
	// Rewrites of queries change results in corner cases; the classic engine without them defines the language.
	process := exec.Command(program, "--dbpath", t.TempDir(), "--bind_ip", "127.0.0.1", "--port", port, "--nounixsocket",
		"--wiredTigerCacheSizeGB", "0.25", "--setParameter", "internalQueryFrameworkControl=forceClassicEngine",
		"--setParameter", "diagnosticDataCollectionEnabled=false", "--setParameter", "enableTestCommands=1",
		"--setParameter", `failpoint.disablePipelineOptimization={"mode":"alwaysOn"}`)
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Process.Kill(); _ = process.Wait() })
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://127.0.0.1:" + port).SetServerSelectionTimeout(2 * time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	return client.Database("test")
}

func (p *peer) rewriteFilters(t *testing.T, on bool) {
	command := bson.D{{Key: "configureFailPoint", Value: "disableMatchExpressionOptimization"},
		{Key: "mode", Value: map[bool]string{true: "off", false: "alwaysOn"}[on]}}
	if err := p.db.Client().Database("admin").RunCommand(t.Context(), command).Err(); err != nil {
		t.Fatal(err)
	}
}

func (p *peer) load(t *testing.T, docs []bson.Raw) {
	p.docs = docs
	if err := p.store(t.Context(), "docs", docs...); err != nil {
		t.Fatal(err)
	}
}

func (p *peer) store(ctx context.Context, name string, docs ...bson.Raw) error {
	_, err := p.db.Collection(name).DeleteMany(ctx, bson.D{})
	if err == nil && len(docs) > 0 {
		_, err = p.db.Collection(name).InsertMany(ctx, docs)
	}
	return err
}

func (p *peer) filter(ctx context.Context) (string, outcome, outcome) {
	return p.find(ctx, p.Filter(), nil, nil)
}

func (p *peer) sort(ctx context.Context) (string, outcome, outcome) {
	sort := documenttest.Decode(p.Sort())
	if sort[0].Key == "items.a" {
		sort = bson.D{sort[0], {Key: "items.b", Value: -1}}
	}
	if !slices.ContainsFunc(sort, func(e bson.E) bool { return e.Key == "_id" }) {
		sort = append(sort, bson.E{Key: "_id", Value: 1})
	}
	return p.find(ctx, nil, wrap(sort).Data, nil)
}

func (p *peer) projection(ctx context.Context) (string, outcome, outcome) {
	return p.find(ctx, nil, nil, p.Projection())
}

func (p *peer) find(ctx context.Context, filter, sort, projection bson.Raw) (string, outcome, outcome) {
	var query value.Builder
	query.Add("find", value.String("docs"))
	for name, part := range map[string]bson.Raw{"filter": filter, "sort": sort, "projection": projection} {
		if part != nil {
			query.Add(name, value.Document(part))
		}
	}
	command := query.Raw()
	return command.String(), find(p.docs, filter, sort, projection), p.cursor(ctx, command)
}

func (p *peer) update(ctx context.Context) (string, outcome, outcome) {
	doc, filter := p.Document(1), wrap(bson.D{}).Data
	spec, arrayFilters := p.Update(), bson.A{}
	switch len(doc) % 5 {
	case 0:
		spec, arrayFilters = p.PositionalUpdate()
		array, _, _ := strings.Cut(spec.Index(0).Value().Document().Index(0).Key(), ".")
		filter = wrap(bson.M{array: bson.M{"$elemMatch": bson.M{"$type": bson.A{"string", "object"}}}}).Data
	case 1:
		filter = p.Filter()
	}
	query, got, want := p.updateOne(ctx, doc, filter, value.Document(spec), wrap(arrayFilters))
	switch {
	case regexp.MustCompile(`"\$(in|nin|all)": \[]|"\$setOnInsert": \{"[^"]*\$`).MatchString(query):
		got = want // mongod drops the equalities of a filter that is never true, and resolves paths that it will not set
	case want.err != nil && strings.Contains(want.err.Error(), "unknown top level operator: $not"):
		got = want // $pull takes $not here
	case got.err != nil && want.err != nil && (value.Len(spec) > 1 || len(filter) > 5):
		got.err = want.err // either of two faults may be named
	case got.err == nil && want.err == nil && value.Get(want.docs[0], "_id").Type == value.TypeMissing:
		// mongod takes the equalities of an upsert from a hash table.
		got.docs[0], want.docs[0] = sorted(value.Document(got.docs[0])).Data, sorted(value.Document(want.docs[0])).Data
	}
	return query, got, want
}

// sorted orders the fields of a document by name.
func sorted(v value.Value) value.Value {
	var b value.Builder
	if v.Type == value.TypeArray {
		for _, item := range value.Fields(v.Data) {
			b.Push(sorted(item))
		}
		return b.Array()
	}
	if v.Type != value.TypeDocument {
		return v
	}
	fields := maps.Collect(value.Fields(v.Data))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		b.Add(name, sorted(fields[name]))
	}
	return b.Document()
}

func (p *peer) updateOne(ctx context.Context, doc, filter bson.Raw, spec, arrayFilters value.Value) (string, outcome, outcome) {
	command := bson.D{{Key: "findAndModify", Value: "one"}, {Key: "query", Value: filter}, {Key: "update", Value: value.ToRaw(spec)},
		{Key: "new", Value: true}, {Key: "upsert", Value: true}}
	if value.Len(arrayFilters.Data) > 0 {
		command = append(command, bson.E{Key: "arrayFilters", Value: value.ToRaw(arrayFilters)})
	}
	want := outcome{err: p.store(ctx, "one", doc)}
	if want.err == nil {
		var reply bson.Raw
		reply, want.err = p.db.RunCommand(ctx, command).Raw()
		want.docs = []bson.Raw{withoutObjectID(value.Get(reply, "value").Data)}
	}
	return fmt.Sprintf("%s\non %s", bson.Raw(wrap(command).Data), doc), upsert(doc, filter, spec, arrayFilters), want
}

func (p *peer) pipeline(ctx context.Context) (string, outcome, outcome) {
	query, got, want := p.aggregate(ctx, wrap(p.Pipeline()))
	// mongod remembers where a removed field was, and puts it there if a later stage sets it.
	for _, docs := range [][]bson.Raw{got.docs, want.docs} {
		for i, doc := range docs {
			docs[i] = sorted(value.Document(doc)).Data
		}
	}
	return query, got, want
}

func (p *peer) expression(ctx context.Context) (string, outcome, outcome) {
	e := p.Expression()
	doc := p.docs[len(wrap(e).Data)%len(p.docs)]
	query, got, want := p.aggregate(ctx, wrap(bson.A{bson.M{"$match": bson.M{"_id": doc.Lookup("_id")}}, bson.M{"$project": bson.M{"v": e}}}))
	// mongod folds constants: in branches that are never taken, and before the other arguments of $and
	// and $or. Since 8.3 its $toString takes anything.
	if want.err != nil && strings.Contains(want.err.Error(), "Failed to") ||
		got.err != nil && regexp.MustCompile(`\$(toString:|and\[|or\[)`).MatchString(got.err.Error()) {
		got = want
	}
	return query + "\non " + doc.String(), got, want
}

func (p *peer) aggregate(ctx context.Context, stages value.Value) (string, outcome, outcome) {
	command := bson.D{{Key: "aggregate", Value: "docs"}, {Key: "pipeline", Value: value.ToRaw(stages)}, {Key: "cursor", Value: bson.D{}}}
	return stages.String(), aggregate(ctx, p.docs, stages), p.cursor(ctx, command)
}

func (p *peer) cursor(ctx context.Context, command any) (o outcome) {
	cursor, err := p.db.RunCommandCursor(ctx, command)
	if err == nil {
		err = cursor.All(ctx, &o.docs)
	}
	o.err = err
	return o
}

// wrap encodes a Go value.
func wrap(v any) value.Value {
	t, data, err := bson.MarshalValue(v)
	if err != nil {
		panic(err)
	}
	return value.Value{Type: value.Type(t), Data: data}
}

func withoutObjectID(doc bson.Raw) bson.Raw {
	var b value.Builder
	for name, v := range value.Fields(doc) {
		if name != "_id" || v.Type != value.TypeObjectID {
			b.Add(name, v)
		}
	}
	return b.Raw()
}

func code(err error) int32 {
	if e, ok := errors.AsType[mongo.CommandError](err); ok {
		return e.Code
	}
	if e := value.AsError(err); e != nil {
		return e.Code
	}
	return -1
}

func differ(got, want outcome, codes bool) string {
	if got.err != nil || want.err != nil {
		codes = codes && !strings.Contains(fmt.Sprint(want.err), "Invalid $slice syntax") // the code of a second attempt
		if got.err == nil || want.err == nil || codes && code(got.err) != code(want.err) {
			return fmt.Sprintf(" got error %d %v\nwant error %d %v", code(got.err), got.err, code(want.err), want.err)
		}
		return ""
	}
	for i := range max(len(got.docs), len(want.docs)) {
		if a, b := line(got.docs, i), line(want.docs, i); a != b {
			return fmt.Sprintf("document %d\n got %s\nwant %s", i, a, b)
		}
	}
	return ""
}

func line(docs []bson.Raw, i int) string {
	if i >= len(docs) {
		return "nothing"
	}
	return strings.ReplaceAll(docs[i].String(), `Decimal":"-0`, `Decimal":"0`) // decimal results have no negative zero here
}

func matching(docs []bson.Raw, filter *match.Filter) iter.Seq2[bson.Raw, error] {
	return func(yield func(bson.Raw, error) bool) {
		// One buffer for all shows a stage that keeps a document without copying it.
		var buffer bson.Raw
		for _, doc := range docs {
			buffer = append(buffer[:0], doc...)
			if ok, err := filter.Match(buffer); (ok || err != nil) && !yield(buffer, err) {
				return
			}
		}
	}
}

func collect(docs iter.Seq2[bson.Raw, error], each func(bson.Raw) (bson.Raw, error)) (o outcome) {
	for doc, err := range docs {
		if err == nil && each != nil {
			doc, err = each(doc)
		}
		if err != nil {
			return outcome{err: err}
		}
		o.docs = append(o.docs, slices.Clone(doc))
	}
	return o
}

func find(docs []bson.Raw, filter, sort, projection bson.Raw) outcome {
	f, errFilter := match.Compile(filter)
	by, errSort := order.Compile(sort)
	shape, errShape := project.Compile(projection, expr.Scope{})
	if err := errors.Join(errFilter, errSort, errShape); err != nil {
		return outcome{err: err}
	}
	found := matching(docs, f)
	if by != nil {
		found = inOrder(by, found, 0)
	}
	return collect(found, func(doc bson.Raw) (bson.Raw, error) { return shape.Apply(doc, f) })
}

func upsert(doc, filter bson.Raw, spec, arrayFilters value.Value) outcome {
	f, errFilter := match.Compile(filter)
	u, err := update.Compile(spec, update.Options{ArrayFilters: arrayFilters})
	switch err = errors.Join(errFilter, err); {
	case err != nil:
	case f.Matches(doc):
		doc, err = u.Apply(doc, f)
	default:
		doc, err = u.Upsert(f)
	}
	return outcome{[]bson.Raw{doc}, err}
}

func aggregate(ctx context.Context, docs []bson.Raw, stages value.Value) outcome {
	p, err := pipeline.Compile(stages, pipeline.Options{
		Lookup: func(_ context.Context, _ string, filter *match.Filter) iter.Seq2[bson.Raw, error] {
			return matching(docs, filter)
		},
	})
	if err != nil {
		return outcome{err: err}
	}
	return collect(p.Run(ctx, matching(docs, nil)), nil)
}
