package document

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/order"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv/memkv"
)

const caseless = "{'locale':'en','strength':2}"

// cities fills a fixture with 2,000 documents in 10 cities.
func cities(f *fixture) *fixture {
	f.index("{'city':1,'at':-1}", "{'tags':1,'at':1}")
	f.fill(2000, func(i int) string { return fmt.Sprintf("'city':'c%d','at':%d,'n':%d,'tags':[%d,9]", i%10, i, i, i%4) })
	return f
}

func examined(e Explanation) string {
	return fmt.Sprintf("%d keys, %d documents", e.KeysExamined, e.DocumentsExamined)
}

// aggregated returns the results of a pipeline, sorted as texts, and its explanation.
func (f *fixture) aggregated(stages string, q Query) (string, Explanation) {
	f.t.Helper()
	a := Aggregation{Hint: q.Hint, Collation: q.Collation}
	for _, stage := range value.Fields(parse("[%s]", stages)) {
		a.Stages = append(a.Stages, stage.Data)
	}
	cursor, err := f.Aggregate(f.t.Context(), users, a)
	must(f.t, err)
	all, err := drain(f.t.Context(), cursor)
	must(f.t, err)
	return strings.Join(slices.Sorted(strings.FieldsSeq(show(all...))), " "), cursor.explanation()
}

// sameAsScan compares a pipeline's results with those of a collection scan.
func (f *fixture) sameAsScan(stages string, q Query) Explanation {
	f.t.Helper()
	got, e := f.aggregated(stages, q)
	if want, _ := f.aggregated(stages, naturally(q)); got != want {
		f.t.Fatalf("%s under %s:\n got %s\nwant %s\n%+v", stages, show(q.Collation), got, want, e.Plan)
	}
	return e
}

func naturally(q Query) Query {
	q.Hint = parseValue("{'$natural':1}")
	return q
}

func (f *fixture) sameDistinctAsScan(path string, q Query) Explanation {
	f.t.Helper()
	got, err := f.Distinct(f.t.Context(), users, path, q)
	must(f.t, err)
	want, err := f.Distinct(f.t.Context(), users, path, naturally(q))
	must(f.t, err)
	e, err := f.ExplainDistinct(f.t.Context(), users, path, q)
	must(f.t, err)
	texts, _ := collation.Parse(q.Collation)
	if !slices.EqualFunc(got, want, func(a, b bson.RawValue) bool { return texts.Equal(value.FromRaw(a), value.FromRaw(b)) }) {
		f.t.Fatalf("distinct %s of %s:\n got %v\nwant %v\n%+v", path, show(q.Filter, q.Collation), got, want, e.Plan)
	}
	return e
}

const (
	newestOfEach = "{'$sort':{'city':1,'at':-1}},{'$group':{'_id':'$city','n':{'$first':'$n'}}}"
	oldestOfEach = "{'$sort':{'city':1,'at':-1}},{'$group':{'_id':'$city','n':{'$last':'$n'}}}"
	counted      = "{'$group':{'_id':1,'n':{'$sum':1}}}"
	newestThree  = "{'$sort':{'at':-1}},{'$limit':3}"
)

func TestQueriesReadOnlyWhatTheyNeed(t *testing.T) {
	f, _ := pebbleFixture(t)
	cities(f)
	for _, source := range []string{"probes", "statistics"} {
		for _, c := range [][2]string{
			{newestOfEach, "10 keys, 10 documents"},
			{oldestOfEach, "10 keys, 10 documents"},
			{"{'$sort':{'at':1}},{'$group':{'_id':'$city','all':{'$first':'$$ROOT'}}}", "10 keys, 10 documents"},
			{"{'$group':{'_id':'$city'}}", "10 keys, 10 documents"},
			{"{'$match':{'city':{'$gt':'c6'}}}," + oldestOfEach, "3 keys, 3 documents"},
			{"{'$match':{'at':{'$lt':1000}}}," + newestOfEach, "20 keys, 10 documents"},
			{"{'$match':{'n':{'$lt':1980}}}," + newestOfEach, "30 keys, 30 documents"},
			{"{'$match':{'city':{'$in':['c1','c3','c5']}}}," + newestThree, "7 keys, 3 documents"},
			{"{'$match':{'tags':{'$in':[3,9]}}}," + newestThree, "6 keys, 3 documents"},
			{"{'$match':{'$or':[{'city':'c1'},{'tags':2}]}}," + newestThree, "8 keys, 8 documents"},
			{"{'$match':{'city':'c1'}}," + counted, "200 keys, 0 documents"},
			{"{'$match':{'city':'c1','at':{'$nin':[1,null]}}}," + counted, "200 keys, 0 documents"},
			{"{'$match':{}}," + counted, "0 keys, 0 documents"},
		} {
			wantEqual(t, c[0]+" by "+source, examined(f.sameAsScan(c[0], Query{})), c[1])
		}
		wantEqual(t, "distinct", examined(f.sameDistinctAsScan("city", Query{})), "10 keys, 10 documents")
		wantEqual(t, "of an array", examined(f.sameDistinctAsScan("tags", Query{})), "9 keys, 5 documents")
		hinted := Query{Filter: parse("{'city':{'$lt':'c4'}}"), Hint: parseValue("'city_1_at_-1'")}
		wantEqual(t, "with a hint", examined(f.sameDistinctAsScan("city", hinted)), "4 keys, 4 documents")
		f.settle()
	}
	all, e := f.aggregated(counted, Query{})
	wantEqual(t, "all", fmt.Sprint(all, e.Plan.KeysOnly), "{'_id':1,'n':2000}true")
	taken := f.write(Write{
		Filter: parse("{'city':{'$in':['c1','c3']}}"), Sort: parse("{'at':-1}"), Projection: parse("{'n':1}"),
		Update: parseValue("{'$set':{'at':0}}"), Return: After,
	})
	wantEqual(t, "an update with a sort", show(taken.Document), "{'_id':1993,'n':1993}")
}

func TestSkippingAndMergingGiveWayToAScan(t *testing.T) {
	store := &unreadable{Store: memkv.New(memkv.Options{})}
	f := cities(fixtureOn(t, store, Options{}))
	for _, group := range []string{newestOfEach, oldestOfEach} {
		e := f.sameAsScan("{'$match':{'n':{'$in':[9,19,505,1980,1990]}}},"+group, Query{})
		if e.Abandoned == nil || e.Abandoned.Scans[0].SkipsBy != "city" || e.DocumentsExamined > 3000 {
			t.Errorf("rare matches: %+v", e)
		}
	}
	f.index("{'n':1}")
	if e := f.sameDistinctAsScan("n", Query{}); e.Plan.Kind != "collection scan" || e.KeysExamined > 100 {
		t.Errorf("no value repeats: %+v", e)
	}
	city := slices.Clip(indexkey.Append(indexPrefix(f.describe().ID, 1), value.String("c5")))
	store.lower, store.upper = city, append(city, 0xFF)
	wantEqual(t, "group", f.sameAsScan(newestOfEach, Query{}).Reason, "the index city_1_at_-1 is damaged")
	wantEqual(t, "distinct", f.sameDistinctAsScan("city", Query{}).Reason, "the index city_1_at_-1 is damaged")
	store.lower = indexkey.AppendCollated(city, value.Int32(1900), true, nil)
	e := f.sameAsScan("{'$match':{'city':{'$in':['c1','c5']}}},{'$sort':{'at':-1}},{'$limit':40}", Query{})
	wantEqual(t, "merge", fmt.Sprint(e.Abandoned.Scans[0].MergedRanges, e.Plan.Kind), "2collection scan")
}

func TestMergeOfLongKeysIsBounded(t *testing.T) {
	f := newFixture(t)
	f.index("{'k':1,'text':1}")
	var list value.Builder
	for k := range int32(150) {
		var b value.Builder
		b.Add("_id", value.Int32(k))
		b.Add("k", value.Int32(k))
		b.Add("text", value.String(strings.Repeat("x", 30_000-int(k))))
		f.insert(b.Raw())
		list.Push(value.Int32(k))
	}
	q := Query{Filter: value.Field("k", value.Field("$in", list.Array())).Data, Sort: parse("{'text':1}"), Limit: 2}
	wantEqual(t, "reason", f.explain(q).Reason, "the keys are too long to merge their ranges")
	wantEqual(t, "results", fmt.Sprint(ids(f.find(q))), "[149 148]")
}

// runs is a random collection with few values in a and b, an array in t, and a different u in each document.
type runs struct {
	*fixture
	random *rand.Rand
}

func (w runs) one(all ...string) string { return pickOne(w.random, all...) }
func (w runs) way() string              { return w.one("1", "-1") }
func (w runs) scalar() string {
	return w.one("1", "1.0", "2", "null", "'a'", "'A'", "'B'", "{'x':'a'}", "{'x':'A'}")
}

func newRuns(t *testing.T, seed uint64) runs {
	w := runs{newFixture(t), rand.New(rand.NewPCG(seed, 2))}
	for _, fields := range []string{"a u", "a b u", "t u", "b", "b t", "t a u"} {
		keys := strings.Fields(fields)
		for i, name := range keys {
			keys[i] = "'" + name + "':" + w.way()
		}
		options := w.one("", "", "", ",'sparse':true", ",'partialFilterExpression':{'b':{'$in':['a',1]}}") + w.one("", ",'collation':"+caseless)
		if strings.HasSuffix(fields, "u") {
			options += w.one("", ",'unique':true")
		}
		must(t, w.createIndex("{'key':{"+strings.Join(keys, ",")+"}"+options+"}", true))
	}
	w.fill(400, func(i int) string {
		return fmt.Sprintf("'u':%d,'%s':%s,'%s':%s,'t':[%s]", i*7919%400, w.one("a", "a", "a", "x"), w.scalar(),
			w.one("b", "b", "b", "y"), w.scalar(), w.one("", w.scalar(), w.scalar()+","+w.scalar(), fmt.Sprint("2,", i%7)))
	})
	if seed%2 == 0 {
		must(t, w.Analyze(t.Context(), users))
	}
	return w
}

func (w runs) condition() string {
	path := w.one("a", "b", "t")
	in := fmt.Sprintf("{'%s':{'$in':[%s,%s,%s]}}", path, w.scalar(), w.scalar(), w.scalar())
	compare := w.one("$eq", "$gt", "$gte", "$lt", "$lte", "$ne")
	return w.one("{}", in, in, in,
		fmt.Sprintf("{'%s':%s}", path, w.scalar()),
		fmt.Sprintf("{'%s':{'%s':%s}}", path, compare, w.scalar()),
		fmt.Sprintf("{'%s':{'$nin':[%s,%s]}}", path, w.scalar(), w.scalar()),
		fmt.Sprintf("{'%s':{'$regex':'^a'}}", path),
		fmt.Sprintf("{'u':{'%s':%d}}", compare, w.random.IntN(400)),
		fmt.Sprintf("{'_id':{'$mod':[%d,0]}}", 1+w.random.IntN(40)),
		fmt.Sprintf("{'$or':[{'a':%s},{'%s':%s}]}", w.scalar(), path, w.scalar()),
		fmt.Sprintf("{'$expr':{'%s':['$%s',%s]}}", compare, path, w.one(w.scalar(), w.scalar(), "'$$REMOVE'", "[1]", "'$b'")),
		fmt.Sprintf("{'$expr':{'%s':[%s,'$%s']}}", compare, w.scalar(), path),
		fmt.Sprintf("{'$expr':{'$in':['$%s',[%s,%s]]}}", path, w.scalar(), w.scalar()))
}

// samePagesAsScan compares the documents and their order. Ties may come in any order.
func (w runs) samePagesAsScan(q Query) Explanation {
	want := w.find(naturally(q))
	q.Limit = int64(1 + len(want)/(2+w.random.IntN(8)))
	got := w.pages(q, int(q.Limit), func() {})
	o, _ := order.Compile(q.Sort)
	texts, _ := collation.Parse(q.Collation)
	o = o.Collated(texts)
	tied := func(a, b bson.Raw) bool {
		x, _ := o.Key(a)
		y, _ := o.Key(b)
		return o.Compare(x, y) == 0
	}
	e := w.explain(q)
	if !slices.EqualFunc(got, want, tied) || !slices.Equal(slices.Sorted(slices.Values(ids(got))), slices.Sorted(slices.Values(ids(want)))) {
		w.t.Fatalf("%s:\n got %v\nwant %v\n%+v", show(q.Filter, q.Sort, q.Collation), ids(got), ids(want), e.Plan)
	}
	return e
}

// VARVE_SHORTCUTS is how many plans of each kind have to run.
func TestShortcutsEqualACollectionScan(t *testing.T) {
	var groups, distincts, merges int
	for seed, wanted := seeds.Of(t), seeds.Count(t, "VARVE_SHORTCUTS", 2, 300); min(groups, distincts, merges) < wanted; seed++ {
		w := newRuns(t, seed)
		for range 30 {
			filter := "{'$and':[" + w.condition() + "," + w.one("{}", w.condition()) + "]}"
			q := Query{Filter: parse("%s", filter), Collation: parse("%s", w.one("", caseless))}
			path := w.one("a", "a", "b", "t")
			distincts += len(w.sameDistinctAsScan(path, q).Plan.Scans[0].SkipsBy)
			sort := w.one("", "", "'a':"+w.way()+",", "'b':"+w.way()+",") + w.one("'u':", "'u':", "'_id':") + w.way()
			groups += len(w.sameAsScan(fmt.Sprintf("{'$match':%s},{'$sort':{%s}},{'$group':{'_id':'$%s','u':{'%s':'$u'}}},{'$unset':'_id'}",
				filter, sort, path, w.one("$first", "$last")), q).Plan.Scans[0].SkipsBy)
			w.sameAsScan("{'$match':"+filter+"},"+counted, q)
			q.Sort = parse("{%s}", w.one(sort, sort, "'b':"+w.way()))
			merges += min(w.samePagesAsScan(q).Plan.Scans[0].MergedRanges, 1)
		}
	}
	t.Logf("%d groups and %d distincts have skipped, and %d sorts have merged", groups, distincts, merges)
}

func TestExprUsesAnIndex(t *testing.T) {
	f := cities(newFixture(t))
	for expression, want := range map[string]string{
		"{'$eq':['$city','$$v.city']}":         "200 of 200",
		"{'$eq':[{'$toInt':'$$v.id'},'$_id']}": "1 of 1",
		"{'$eq':['$city','$$v.absent']}":       "0 of 0",
		"{'$in':['$_id','$$v.ids']}":           "2 of 2",
		"{'$eq':['$_id',{'$getField':'n'}]}":   "2000 of 2000",
		"{'$eq':['$_id',{'$abs':'$$ROOT.n'}]}": "2000 of 2000",
		"{'$gt':['$tags',100]}":                "2000 of 2000",
		"{'$and':[{'$eq':['$city','c1']},{'$gte':['$at','$$v.at']},{'$gt':[150,'$at']}]}": "5 of 5",
	} {
		e := f.explain(Query{Filter: parse("{'$expr':%s}", expression), Let: parse("{'v':{'city':'c1','id':'7','ids':[3,4],'at':100}}")})
		wantEqual(t, expression, fmt.Sprint(e.Returned, " of ", e.DocumentsExamined), want)
	}
}

func TestIndexServesStringsOnlyUnderItsCollation(t *testing.T) {
	f := newFixture(t)
	must(t, f.createIndex("{'key':{'s':1},'collation':"+caseless+"}", true))
	must(t, f.createIndex("{'key':{'n':1},'hidden':true}", true))
	f.fill(500, func(i int) string { return fmt.Sprintf("'s':'%c%03d','n':%d", "aA"[i%2], i/2, i) })
	folded := parse(caseless)
	for _, c := range []struct {
		Query
		want string
	}{
		{Query{Filter: parse("{'s':'a007'}"), Collation: folded}, "[14 15] 2"},
		{Query{Filter: parse("{'s':'a007'}")}, "[14] 500"},
		{Query{Filter: parse("{'s':'a007'}"), Hint: parseValue("'s_1'")}, "[14] 500"},
		{Query{Filter: parse("{'s':7}")}, "[] 0"},
		{Query{Filter: parse("{'s':{'$regex':'^A007'}}"), Collation: folded}, "[15] 500"},
		{Query{Sort: parse("{'s':1}"), Limit: 2, Collation: folded}, "[0 1] 2"},
		{Query{Sort: parse("{'s':1}"), Limit: 2}, "[1 3] 500"},
		{Query{Filter: parse("{'n':7}")}, "[7] 500"},
	} {
		wantEqual(t, show(c.Filter, c.Sort, c.Collation), fmt.Sprint(ids(f.find(c.Query)), f.explain(c.Query).DocumentsExamined), c.want)
	}
	_, err := f.Find(t.Context(), users, Query{Hint: parseValue("'n_1'")})
	wantCode(t, err, value.BadValue)
	must(t, f.createIndex("{'key':{'s':1},'name':'binary'}", true))
	_, err = f.Find(t.Context(), users, Query{Hint: parseValue("{'s':1}")})
	wantCode(t, err, value.IndexNotFound)
	cursor, err := f.Find(t.Context(), users, Query{Collation: folded})
	must(t, err)
	defer cursor.Close()
	_, err = f.Find(t.Context(), users, Query{After: cursor.Token()})
	wantCode(t, err, invalidToken)
}

func TestNullMissingAndUndefinedStayApart(t *testing.T) {
	f := newFixture(t)
	f.index("{'a':1}")
	f.fill(500, func(int) string { return "'a':1" })
	f.insert(parseAll("{'_id':500}", "{'_id':501,'a':{'$undefined':true}}")...)
	wantEqual(t, "without a null", examined(f.sameDistinctAsScan("a", Query{})), "3 keys, 3 documents")
	f.insert(parseAll("{'_id':502,'a':null}", "{'_id':503}")...)
	wantEqual(t, "with one", examined(f.sameDistinctAsScan("a", Query{})), "4 keys, 4 documents")
	wantEqual(t, "count", examined(f.sameAsScan("{'$match':{'a':null}},"+counted, Query{})), "3 keys, 0 documents")
	wantEqual(t, "the others", f.sameAsScan("{'$match':{'a':{'$ne':null}}},"+counted, Query{}).DocumentsExamined, 0)
	for _, pick := range []string{"$first", "$last"} {
		f.sameAsScan("{'$sort':{'_id':1}},{'$group':{'_id':'$a','id':{'"+pick+"':'$_id'}}}", Query{})
	}
}

func TestPartialIndexServesEachBranchOfItsOr(t *testing.T) {
	f := newFixture(t)
	must(t, f.createIndex("{'key':{'n':1},'partialFilterExpression':{'$or':[{'a':null},{'a':2},{'a':[3]}]}}", true))
	f.insert(parseAll("{'_id':0,'a':null}", "{'_id':1,'a':2}", "{'_id':2,'a':[3]}", "{'_id':3,'a':4}")...)
	for id, a := range []string{"null", "2", "[3]"} {
		found := f.find(Query{Filter: parse("{'a':%s}", a), Hint: parseValue("'n_1'")})
		wantEqual(t, a, fmt.Sprint(ids(found)), fmt.Sprint([]int{id}))
	}
}
