package document

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/order"
	"github.com/varve-db/varve/keys/document/value"
)

// dataset is a collection that a seed makes up: the size of its documents, the order of their ids,
// the skew and the correlation of their fields, and the indexes.
type dataset struct {
	random  *rand.Rand
	count   int
	padding int
	hashed  bool // ids do not follow the order of insertion
	fields  []datasetField
	indexes []string
}

// datasetField has the values from 0 below distinct.
type datasetField struct {
	name     string
	distinct int
	skew     float64 // 1 is uniform
	follows  int     // the field whose value it stays near; followsTime or followsNothing
	text     bool
	items    int     // above 0 it is an array of up to that many values
	missing  float64 // the share of documents that lack it
}

const (
	followsTime    = -1
	followsNothing = -2
	datasetFields  = 9
)

func pickOne[T any](random *rand.Rand, all ...T) T { return all[random.IntN(len(all))] }

func newDataset(seed uint64, count int) *dataset {
	random := rand.New(rand.NewPCG(seed, 1))
	d := &dataset{random: random, count: count, padding: pickOne(random, 0, 200, 800), hashed: random.IntN(3) == 0}
	for i := range datasetFields {
		f := datasetField{
			name: fmt.Sprintf("f%d", i), distinct: pickOne(random, 3, 12, 200, 5000, 1_000_000), skew: pickOne(random, 1., 1, 2, 6),
			follows: followsNothing, text: random.IntN(3) == 0, missing: pickOne(random, 0, 0, 0, 0.4),
		}
		switch {
		case i == 0:
			f.follows, f.distinct, f.missing = followsTime, 1e6, 0
		case i == 1:
			f.items, f.distinct = 4, pickOne(random, 30, 2000)
		case random.IntN(4) == 0:
			f.follows = random.IntN(i)
		}
		d.fields = append(d.fields, f)
	}
	for _, first := range random.Perm(datasetFields)[:6] {
		keys := []int{first}
		for range pickOne(random, 0, 0, 1, 2) {
			if next := random.IntN(datasetFields); !slices.Contains(keys, next) {
				keys = append(keys, next)
			}
		}
		var parts []string
		for _, field := range keys {
			parts = append(parts, fmt.Sprintf("'f%d':%d", field, pickOne(random, 1, 1, -1)))
		}
		d.indexes = append(d.indexes, "{"+strings.Join(parts, ",")+"}")
	}
	return d
}

// places returns where the values of a document lie in their ranges, before the skew.
func (d *dataset) places(id int) []float64 {
	random, places := rand.New(rand.NewPCG(uint64(id), 2)), make([]float64, len(d.fields))
	for i, f := range d.fields {
		switch places[i] = random.Float64(); f.follows {
		case followsNothing:
		case followsTime:
			places[i] = 0.99*float64(id)/float64(d.count) + 0.01*places[i]
		default:
			places[i] = 0.9*places[f.follows] + 0.1*places[i]
		}
	}
	return places
}

func (f datasetField) number(place float64) int {
	return int(math.Pow(place, f.skew) * float64(f.distinct))
}

func (f datasetField) value(n int) any {
	if f.text {
		return fmt.Sprintf("v%07d", n)
	}
	return n
}

func (d *dataset) documents(t testing.TB) []bson.Raw {
	all := make([]bson.Raw, d.count)
	for id := range all {
		var err error
		all[id], err = d.document(id)
		must(t, err)
	}
	return all
}

func (d *dataset) document(id int) (bson.Raw, error) {
	random := rand.New(rand.NewPCG(uint64(id), 3))
	doc := bson.D{{Key: "_id", Value: id}}
	if d.hashed {
		doc[0].Value = fmt.Sprintf("%016x", random.Uint64())
	}
	for i, place := range d.places(id) {
		f := d.fields[i]
		v := f.value(f.number(place))
		if f.items > 0 {
			items := bson.A{v}
			for range random.IntN(f.items) {
				items = append(items, f.value(f.number(random.Float64())))
			}
			v = items
		}
		if random.Float64() >= f.missing {
			doc = append(doc, bson.E{Key: f.name, Value: v})
		}
	}
	return bson.Marshal(append(doc, bson.E{Key: "notes", Value: strings.Repeat("note ", d.padding/5)}))
}

// query joins one to three conditions. Most take their values from one document, as users ask for
// what exists. A third of the queries sort, and half have a limit.
func (d *dataset) query() Query {
	random := d.random
	places := d.places(random.IntN(d.count))
	fields := random.Perm(datasetFields)
	var conditions []string
	for i, field := range fields[:1+random.IntN(3)] {
		if random.IntN(4) == 0 {
			places = d.places(random.IntN(d.count))
		}
		condition := d.condition(d.fields[field], places[field])
		if other := fields[datasetFields-1]; i == 0 && random.IntN(8) == 0 {
			condition = fmt.Sprintf("'$or':[{%s},{%s}]", condition, d.condition(d.fields[other], places[other]))
		}
		conditions = append(conditions, condition)
	}
	q := Query{Filter: parse("{%s}", strings.Join(conditions, ","))}
	if random.IntN(3) == 0 {
		q.Sort = parse("{'f%d':%d}", random.IntN(datasetFields), pickOne(random, 1, -1))
	}
	if random.IntN(2) == 0 {
		q.Limit = pickOne[int64](random, 1, 20, 100, 1000)
	}
	return q
}

func (d *dataset) condition(f datasetField, place float64) string {
	literal := func(n int) string { return fmt.Sprintf("%#v", f.value(n)) }
	n, width := f.number(place), max(f.distinct>>(1+d.random.IntN(11)), 1)
	switch d.random.IntN(10) {
	case 0, 1, 2:
		return fmt.Sprintf("'%s':%s", f.name, literal(n))
	case 3, 4:
		values := []string{literal(n)}
		for range pickOne(d.random, 1, 4, 30) {
			values = append(values, literal(d.random.IntN(f.distinct)))
		}
		return fmt.Sprintf("'%s':{'$in':[%s]}", f.name, strings.Join(values, ","))
	case 5:
		return fmt.Sprintf("'%s':{'%s':%s}", f.name, pickOne(d.random, "$gte", "$lte", "$ne"), literal(n))
	}
	return fmt.Sprintf("'%s':{'$gte':%s,'$lt':%s}", f.name, literal(n), literal(n+width))
}

// Small pages make the planner change its mind. VARVE_CHANGES is how many queries have to do so.
func TestQueriesThatChangeTheirPlanEqualAScan(t *testing.T) {
	for seed, changed := seeds.Of(t), 0; changed < seeds.Count(t, "VARVE_CHANGES", 8, 80); seed++ {
		d, f := newDataset(seed, 600), newFixture(t)
		d.padding = 0
		f.index(d.indexes...)
		f.insert(d.documents(t)...)
		must(t, f.Analyze(t.Context(), users))
		for range 200 {
			q := d.query()
			if q.Limit = int64(1 + d.random.IntN(12)); f.explain(q).Abandoned == nil {
				continue
			}
			changed++
			got := f.pages(q, int(q.Limit), func() {})
			want := f.find(Query{Filter: q.Filter, Sort: q.Sort, Hint: parseValue("{'$natural':1}")})
			o, err := order.Compile(q.Sort)
			must(t, err)
			inOrder := func(a, b bson.Raw) int {
				x, _ := o.Key(a)
				y, _ := o.Key(b)
				return o.Compare(x, y)
			}
			sorted := o == nil || slices.IsSortedFunc(got, inOrder)
			byID := func(a, b bson.Raw) int { return value.Compare(value.Get(a, idName), value.Get(b, idName)) }
			slices.SortFunc(got, byID)
			slices.SortFunc(want, byID)
			if !sorted || !slices.EqualFunc(got, want, slices.Equal) {
				t.Fatalf("%s, limit %d: %d documents, sorted %t; want %d", show(q.Filter, q.Sort), q.Limit, len(got), sorted, len(want))
			}
		}
	}
}
