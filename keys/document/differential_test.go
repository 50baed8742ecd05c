package document

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/documenttest"
	"github.com/varve-db/varve/keys/document/order"
	"github.com/varve-db/varve/keys/document/value"
)

// world is a collection with random documents and indexes, and the documents as the naive
// matcher takes them.
type world struct {
	*fixture
	generator *documenttest.Generator
	random    *rand.Rand
	documents []bson.Raw
	decoded   []bson.D
	indexes   []IndexStatus
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{fixture: newFixture(t), generator: documenttest.NewGenerator(seed), random: rand.New(rand.NewPCG(seed, 1))}
	specs := []string{"{'key':{'items.a':1,'items.b':-1}}", "{'key':{'tags':1}}", "{'key':{'n':1,'s':1}}"}
	for _, path := range documenttest.Paths {
		specs = append(specs, w.indexSpec(path), w.indexSpec(path))
	}
	// Some indexes see the documents come and change, and others are built from them.
	create := func(specs []string) {
		for _, spec := range specs {
			if err := w.createIndex(spec, true); err != nil && !isRefusal(err) {
				t.Fatal(err)
			}
		}
	}
	w.random.Shuffle(len(specs), func(i, j int) { specs[i], specs[j] = specs[j], specs[i] })
	create(specs[:20])
	documents := make([]bson.Raw, 120)
	for i := range documents {
		documents[i] = w.generator.Document(i)
	}
	_, err := w.Insert(t.Context(), users, documents, WriteOptions{Unordered: true})
	must(t, err)
	writes := make([]Write, 30)
	for i := range writes {
		writes[i] = Write{Filter: w.generator.Filter(), Update: value.ToRaw(value.Document(w.generator.Update()))}
		if i%10 == 0 {
			writes[i] = Write{Filter: writes[i].Filter, Delete: true}
		}
	}
	_, err = w.Bulk(t.Context(), users, writes, WriteOptions{Unordered: true})
	must(t, err)
	create(specs[20:])
	w.verify()
	if seed%2 == 0 {
		must(t, w.Analyze(t.Context(), users))
	}
	w.documents, w.indexes = w.find(Query{}), w.describe().Indexes
	for _, doc := range w.documents {
		w.decoded = append(w.decoded, documenttest.Decode(doc))
	}
	return w
}

func (w *world) indexSpec(path string) string {
	field := func(path string) string { return fmt.Sprintf("'%s':%d", path, 1-2*w.random.IntN(2)) }
	// These go with the path without parallel arrays, mostly.
	partners := append([]string{"n", "s", "_id"}, slices.DeleteFunc(slices.Clone(documenttest.Paths), func(other string) bool {
		return other[0] != path[0] || path[0] == 'a' && w.random.IntN(4) > 0
	})...)
	keys, partner := field(path), field(partners[w.random.IntN(len(partners))])
	switch w.random.IntN(4) {
	case 0:
		keys += "," + partner
	case 1:
		keys = partner + "," + keys
	}
	options := []string{
		"", "", "", ",'sparse':true", ",'partialFilterExpression':{'n':{'$gte':1}}",
		",'partialFilterExpression':{'" + path + "':{'$exists':true}}",
		",'partialFilterExpression':{'$or':[{'s':{'$in':['a','ab']}},{'tags':{'$lt':3}}]}",
	}
	return fmt.Sprintf("{'key':{%s}%s}", keys, options[w.random.IntN(len(options))])
}

// filter adds what the generator makes seldom: several conditions on the fields of one array.
func (w *world) filter() bson.Raw {
	n := func() int { return w.random.IntN(5) - 1 }
	switch w.random.IntN(24) {
	case 0:
		return parse("{'items.a':%d,'items.b':{'$gte':%d}}", n(), n())
	case 1:
		return parse("{'items':{'$elemMatch':{'a':{'$gt':%d,'$lte':%d},'b':{'$lt':%d}}}}", n(), n(), n())
	case 2:
		return parse("{'$and':[{'items':{'$elemMatch':{'a':%d}}},{'items':{'$elemMatch':{'b':%d}}}]}", n(), n())
	case 3:
		return parse("{'_id':{'$gte':%d,'$ne':%d},'n':{'$in':[%d,%d]},'s':{'$gte':'a'}}", w.random.IntN(120), w.random.IntN(120), n(), n())
	case 4, 5:
		return value.Field("$and", value.Array(value.Document(w.generator.Filter()), value.Document(w.generator.Filter()))).Data
	}
	return w.generator.Filter()
}

// sort returns a sort, or none if an update has made both its fields arrays.
func (w *world) sort() bson.Raw {
	sort := w.generator.Sort()
	o, err := order.Compile(sort)
	must(w.t, err)
	for _, doc := range w.documents {
		if _, err := o.Key(doc); err != nil {
			return nil
		}
	}
	return sort
}

// check compares the planner's choice, and each index that can answer, with the naive matcher.
func (w *world) check(filter bson.Raw) (throughIndexes int) {
	var want []bson.Raw
	for i, decoded := 0, documenttest.Decode(filter); i < len(w.decoded); i++ {
		if documenttest.MatchesDecoded(decoded, w.decoded[i]) {
			want = append(want, w.documents[i])
		}
	}
	q := Query{Filter: filter}
	if w.random.IntN(3) == 0 {
		q.Sort = w.sort()
	}
	e := w.explain(q)
	hints := []bson.RawValue{{}}
	for _, p := range append(e.Rejected, e.Plan) {
		if p.Source != "" && p.Kind == "index scan" {
			hints = append(hints, value.ToRaw(value.String(p.Scans[0].Index)))
		}
	}
	for _, q.Hint = range hints {
		w.compare(q, w.find(q), want)
	}
	q.Hint = hints[w.random.IntN(len(hints))]
	w.compare(q, w.pages(q, 1+len(want)/3, func() {}), want)
	n, err := w.Count(w.t.Context(), users, q)
	if must(w.t, err); int(n) != len(want) {
		w.t.Fatalf("%s with hint %v: counted %d, want %d", show(filter), q.Hint, n, len(want))
	}
	if e.Plan.Kind == "union" {
		throughIndexes++
	}
	return throughIndexes + len(hints) - 1
}

func (w *world) compare(q Query, got, want []bson.Raw) {
	if !slices.Equal(slices.Sorted(slices.Values(ids(got))), ids(want)) {
		w.t.Fatalf("%s with hint %v and sort %s differs from the naive matcher:\n got %v\nwant %v\n%+v",
			show(q.Filter), q.Hint, show(q.Sort), ids(got), ids(want), w.explain(q).Plan)
	}
	o, err := order.Compile(q.Sort)
	if must(w.t, err); o != nil && !slices.IsSortedFunc(got, func(a, b bson.Raw) int {
		x, _ := o.Key(a)
		y, _ := o.Key(b)
		return o.Compare(x, y)
	}) {
		w.t.Fatalf("%s with hint %v is not sorted by %s: %v", show(q.Filter), q.Hint, show(q.Sort), ids(got))
	}
}

// VARVE_FILTERS is how many filters have to go through an index.
//
//test:unraced
func TestIndexedQueriesEqualTheNaiveMatcher(t *testing.T) {
	seed, wanted := seeds.Of(t), seeds.Count(t, "VARVE_FILTERS", 400, 50_000)
	filters, indexed, plans := 0, 0, 0
	for ; indexed < wanted; seed++ {
		w := newWorld(t, seed)
		for range 300 {
			n := w.check(w.filter())
			filters, indexed, plans = filters+1, indexed+min(n, 1), plans+n
		}
	}
	t.Logf("%d filters, %d of them through indexes, by %d plans", filters, indexed, plans)
}
