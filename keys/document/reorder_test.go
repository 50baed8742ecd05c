package document

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/keys/document/documenttest"
	"github.com/varve-db/varve/keys/document/value"
)

func (f *fixture) resultsOf(a Aggregation) ([]bson.Raw, error) {
	cursor, err := f.Aggregate(f.t.Context(), users, a)
	must(f.t, err)
	return drain(f.t.Context(), cursor)
}

//test:unraced
func TestReorderedStagesGiveTheWrittenResult(t *testing.T) {
	f, g := newFixture(t).spilling(spill.DiskOptions{}, func() {}), documenttest.NewGenerator(seeds.Of(t))
	f.options.SortBytesMax = 1 << 20
	f.index("{'u':1,'_id':1}", "{'s':1}", "{'a.b':1}")
	for id := range 20 {
		f.insert(g.Purchase(id))
	}
	copying := Aggregation{Stages: stagesOf("{'$limit':5},{'$out':'other'}")}
	copying.MayWrite = Target(users, copying.Stages)
	_, err := f.resultsOf(copying)
	must(t, err)
	barrier := parse("{'$unionWith':'nothing'}") // no stage passes it
	rounds, compared := seeds.Count(t, "VARVE_PIPELINES", 300, 30_000), 0
	for i := range rounds {
		stages, ordered := g.Arranged(true)
		a := Aggregation{Stages: stages, NoDisk: i%5 == 0, Collation: parse("%s", []string{"", caseless}[i%2])}
		got, failure := f.resultsOf(a)
		// The planner has always taken the leading stages.
		head := slices.IndexFunc(stages, func(s bson.Raw) bool { name, _ := value.First(s); return name != "$match" && name != "$sort" })
		a.Stages = nil
		for j, stage := range stages {
			if a.Stages = append(a.Stages, stage); head >= 0 && j >= head {
				a.Stages = append(a.Stages, barrier)
			}
		}
		want, err := f.resultsOf(a)
		if err != nil {
			continue
		}
		if compared++; !ordered {
			slices.SortFunc(got, slices.Compare)
			slices.SortFunc(want, slices.Compare)
		}
		if failure != nil || !slices.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%s: %v\n got %s\nwant %s", show(stages...), failure, show(got...), show(want...))
		}
	}
	wantEqual(t, "most pipelines ran as written", compared > rounds/2, true)
}

func TestStagesMoveForward(t *testing.T) {
	f := newFixture(t)
	f.index("{'n':1}")
	f.fill(400, func(i int) string { return fmt.Sprintf("'n':%d,'tags':%s", i, []string{"[]", "[1]"}[min(i, 1)]) })
	short := strings.NewReplacer("JOIN", "{'$lookup':{'from':'users','localField':'n','foreignField':'_id','as':'x'}}",
		"DIVIDE", "'$expr':{'$divide':[1,'$n']}", "SET", "{'$set':{'z':{'$abs':'$n'}}}", "RENAME", "{'$project':{'z':'$n'}}",
		"GROUP", "{'$group':{'_id':'$n','c':{'$sum':1}}}", "PAIRS", "{'$group':{'_id':{'a':'$z','b':'$x.y'}}}")
	for _, c := range []struct {
		written, run string // run is empty if nothing moves
		documents    int64
	}{
		{"JOIN,{'$match':{'x.n':7,'n':7}}", "{'$match':{'n':7}},JOIN,{'$match':{'x.n':7}}", 1},
		{"JOIN,{'$unwind':'$x'},{'$match':{'n':7}}", "{'$match':{'n':7}},JOIN,{'$unwind':'$x'}", 1},
		{"JOIN,{'$sort':{'n':-1}},SET,{'$limit':2}", "{'$sort':{'n':-1}},{'$limit':2},JOIN,SET", 2},
		{"{'$sort':{'n':-1}},JOIN,{'$skip':390},{'$limit':2}", "{'$sort':{'n':-1}},{'$skip':390},{'$limit':2},JOIN", 2},
		{"{'$project':{'n':1}},{'$match':{'n':7,DIVIDE}}", "{'$match':{'n':7,DIVIDE}},{'$project':{'n':1}}", 1},
		{"{'$set':{'z':{'$divide':[1,'$n']}}},{'$match':{'n':7}}", "{'$match':{'n':7}},{'$set':{'z':{'$divide':[1,'$n']}}}", 1},
		{"{'$unwind':'$tags'},{'$match':{'n':7}},{'$sort':{'s':1}}", "{'$match':{'n':7}},{'$unwind':'$tags'},{'$sort':{'s':1}}", 1},
		{"RENAME,{'$match':{'z':7}}", "{'$match':{'n':7}},RENAME", 1},
		{"RENAME,{'$match':{'$expr':{'$eq':['$z',7]}}}", "{'$match':{'$expr':{'$eq':['$n',7]}}},RENAME", 1},
		{"GROUP,{'$match':{'c':1,'_id':7}}", "{'$match':{'n':7}},GROUP,{'$match':{'c':1}}", 1},
		{"RENAME,PAIRS,{'$match':{'_id.a':7,'_id.b':1}}", "{'$match':{'n':7}},RENAME,PAIRS,{'$match':{'_id.b':1}}", 1},
		{"RENAME,{'$match':{'n':7}}", "", 400},
		{"{'$set':{'tags.z':'$n'}},{'$match':{'tags.z':7}}", "", 400},
		{"GROUP,{'$match':{'_id':{'$type':'int'}}}", "", 400},
		{"GROUP,{'$match':{'$expr':{'$eq':['$_id',null]}}}", "", 400},
		{"{'$unwind':'$tags'},{'$match':{DIVIDE}}", "", 400},
		{"{'$unwind':'$tags'},{'$match':{'s':{'$regex':'(?=a)'}}}", "", 400},
		{"SET,{'$match':{'z':7,DIVIDE}}", "", 400},
		{"SET,{'$match':{'$expr':{'$lt':[{'$rand':{}},1]}}}", "", 400},
		{"{'$sort':{'_id':-1}},SET,{'$match':{DIVIDE}},{'$limit':1}", "", 1},
		{"{'$match':{'n':7}},{'$lookup':{'from':'users','localField':'tags','foreignField':'tags','as':'x'," +
			"'pipeline':[SET,{'$match':{DIVIDE}},{'$count':'n'}]}}", "", 1},
		{"{'$sample':{'size':2}},{'$match':{'n':7}}", "", 2},
	} {
		e, err := f.ExplainAggregate(t.Context(), users, Aggregation{Stages: stagesOf(short.Replace(c.written))})
		must(t, err)
		run, err := json.Marshal(e.Pipeline)
		must(t, err)
		wantEqual(t, c.written, strings.ReplaceAll(string(run), `"`, "'"), "["+short.Replace(cmp.Or(c.run, c.written))+"]")
		wantEqual(t, c.written+": documents", e.DocumentsExamined, c.documents)
	}
}

func TestSkipByAnIndexReadsOnlyItsPage(t *testing.T) {
	f := newFixture(t)
	f.index("{'n':1}")
	f.fill(400, func(i int) string { return fmt.Sprintf("'n':%d", i) })
	e, err := f.Explain(t.Context(), users, Query{Sort: parse("{'n':-1}"), Skip: 330, Limit: 10})
	must(t, err)
	wantEqual(t, "documents", e.DocumentsExamined, 10)
}

func TestPatternDoesNotSplitACollatedGroup(t *testing.T) {
	f := newFixture(t)
	f.insert(parseAll("{'_id':1,'s':'a'}", "{'_id':2,'s':'A'}")...)
	got, _ := f.aggregated("{'$group':{'_id':'$s','n':{'$sum':1}}},{'$match':{'_id':{'$regex':'a'}}}", Query{Collation: parse(caseless)})
	wantEqual(t, "groups", got, show(parse("{'_id':'a','n':2}")))
}

func TestDrawnSamplesStayUniform(t *testing.T) {
	f := newFixture(t)
	f.options.Random = rand.New(rand.NewPCG(1, 2)).Float64
	f.fill(400, func(int) string { return "'n':1" })
	sample := Aggregation{Stages: stagesOf("{'$sample':{'size':2}}")}
	_, err := f.resultsOf(sample)
	must(t, err)
	known := f.cached(users).stretches.Load()
	for id := 400; id < 500; id++ { // all into the last stretch
		f.insert(parse("{'_id':%d}", id))
	}
	var hundreds [5]int
	for range 400 {
		known.wasted.Store(0)
		found, err := f.resultsOf(sample)
		must(t, err)
		wantEqual(t, "different documents", len(slices.Compact(ids(found))), 2)
		hundreds[ids(found)[0]/100]++
	}
	if slices.Min(hundreds[:]) < 55 || slices.Max(hundreds[:]) > 105 {
		t.Errorf("each hundred should come first 80 times: %v", hundreds)
	}
	for range 3 {
		_, err = f.resultsOf(sample)
		must(t, err)
	}
	wantEqual(t, "stretches after repeated draws", len(f.cached(users).stretches.Load().starts), 16)
}

func TestStretchesOfLongIDsAreJoined(t *testing.T) {
	f := newFixture(t)
	for id := range 700 {
		f.insert(bson.Raw(value.Field("_id", value.String(fmt.Sprintf("%03d%s", id, strings.Repeat("x", 15<<10*(1-min(id%32, 1)))))).Data))
	}
	_, e := f.aggregated("{'$sample':{'size':3}}", Query{Collation: parse(caseless)})
	known := f.cached(users).stretches.Load()
	wantEqual(t, "documents, stretches, length", fmt.Sprint(e.DocumentsExamined, len(known.starts), known.length), "3 11 64")
}

//test:unraced
func TestDocumentsBetweenStagesMayExceed16MiB(t *testing.T) {
	f := newFixture(t).spilling(spill.DiskOptions{}, func() {})
	f.options.SortBytesMax = 20 << 20
	for range 2 {
		f.insert(value.Field("text", value.String(strings.Repeat("x", 8<<20+16<<10))).Data)
	}
	const join = "{'$limit':1},{'$project':{'_id':1}},{'$lookup':{'from':'users','localField':'u','foreignField':'u','as':'x'}}"
	const size = ",{'$project':{'_id':0,'n':{'$size':'$x'}}}"
	for _, stages := range []string{
		join + ",{'$unset':'u'},{'$set':{'x':{'$filter':{'input':'$x','cond':true}}}},{'$sort':{'x.n':1}}",
		"{'$group':{'_id':1,'x':{'$push':'$text'}}}", "{'$facet':{'x':[{'$skip':0}]}}",
	} {
		got, _ := f.aggregated(stages+size, Query{})
		wantEqual(t, stages, got, show(parse("{'n':2}")))
	}
	_, err := f.resultsOf(Aggregation{Stages: stagesOf(join)})
	wantCode(t, err, value.ObjectTooLarge)
	_, err = f.resultsOf(Aggregation{Stages: stagesOf(join + ",{'$set':{'y':'$x'}}" + size)})
	wantCode(t, err, value.QueryExceededMemoryLimit)
}
