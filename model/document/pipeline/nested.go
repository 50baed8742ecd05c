package pipeline

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/expr"
	"github.com/varve-db/varve/model/document/match"
	"github.com/varve-db/varve/model/document/value"
)

// facetsMax bounds the pipelines that hold memory at one time.
const facetsMax = 64

// nested compiles a pipeline inside a stage. A missing one is empty.
func (o Options) nested(stages value.Value, place string) (*Pipeline, error) {
	if stages.Type == value.TypeMissing {
		stages = value.Array()
	}
	o.Place = place
	o.nesting++
	return Compile(stages, o)
}

func (o Options) facet(operand value.Value, place string) (stage, error) {
	n := value.Len(operand.Data)
	if o.inFacet {
		return stage{}, value.Errorf(40600, place, "$facet is not allowed inside $facet")
	}
	if n == 0 || n > facetsMax {
		return stage{}, value.Errorf(40169, place, "takes 1 to %d pipelines", facetsMax)
	}
	// The pipelines run side by side, so more than four share four times the memory of one.
	o.inFacet, o.BytesMax = true, o.BytesMax/max(n, 4)*4
	var names []string
	var pipelines []*Pipeline
	for name, stages := range value.Fields(operand.Data) {
		if path, err := value.ParseFieldPath(name, place); err != nil || len(path) > 1 || slices.Contains(names, name) {
			return stage{}, value.Errorf(16412, value.Member(place, name), "a facet is named once, without dots and without a leading $")
		}
		p, err := o.nested(stages, value.Member(place, name))
		if err != nil {
			return stage{}, err
		}
		names, pipelines = append(names, name), append(pipelines, p)
	}
	return stage{open: func(ctx context.Context, next sink) sink {
		f := &facets{results: make([]value.Builder, n), place: place, memory: holding{hold: o.Hold}}
		for i, p := range pipelines {
			f.all = append(f.all, connect(ctx, p.stages, f.collector(i)))
		}
		f.hungry = slices.Clone(f.all)
		push := func(doc bson.Raw) error { return o.while(len(doc), func() error { return f.push(doc) }) }
		return sink{push: push, finish: func() error {
			doc, err := f.result(names)
			if err != nil {
				return err
			}
			f.results = nil
			return f.memory.drain(ctx, held(slices.Values([]bson.Raw{doc})), next)
		}}
	}}, nil
}

// facets is one run of the pipelines of a $facet.
type facets struct {
	all, hungry []sink
	results     []value.Builder
	bytes       int
	memory      holding
	place       string
}

func (f *facets) collector(i int) sink {
	return sink{finish: func() error { return nil }, push: func(doc bson.Raw) error {
		f.bytes += len(doc)
		if err := value.CheckSize(f.bytes); err != nil {
			return value.At(err, f.place)
		}
		if err := f.memory.resize(2 * f.bytes); err != nil { // the results are copied into one document
			return err
		}
		f.results[i].Push(value.Document(doc))
		return nil
	}}
}

func (f *facets) push(doc bson.Raw) error {
	for i := len(f.hungry) - 1; i >= 0; i-- {
		if err := f.hungry[i].push(doc); errors.Is(err, errEnough) {
			f.hungry = slices.Delete(f.hungry, i, i+1)
		} else if err != nil {
			return err
		}
	}
	if len(f.hungry) == 0 {
		return errEnough
	}
	return nil
}

func (f *facets) result(names []string) (bson.Raw, error) {
	var b value.Builder
	for i, s := range f.all {
		if err := s.finish(); err != nil {
			return nil, err
		}
		b.Add(names[i], f.results[i].Array())
	}
	doc := b.Raw()
	return doc, checkResult(doc, f.place)
}

// join is a compiled $lookup.
type join struct {
	options     Options
	place       string
	from        string
	as, local   value.Path
	foreign     string
	let, stages value.Value
	pipeline    *Pipeline // compiled anew for each document if there is a let
}

func (o Options) lookup(operand value.Value, place string) (stage, error) {
	specs, err := expr.Parameters(operand, "from as localField? foreignField? let? pipeline?", place)
	if err != nil {
		return stage{}, err
	}
	j := &join{options: o, place: place, from: value.Text(specs[0]), foreign: value.Text(specs[3]), let: specs[4], stages: specs[5]}
	if err := o.checkCollection(j.from, place+".from"); err != nil {
		return stage{}, err
	}
	if j.as, err = value.ParseFieldPath(value.Text(specs[1]), place+".as"); err != nil {
		return stage{}, err
	}
	if specs[2].Type != value.TypeMissing || specs[3].Type != value.TypeMissing || j.stages.Type == value.TypeMissing {
		if j.local, err = value.ParseFieldPath(value.Text(specs[2]), place+".localField"); err != nil {
			return stage{}, err
		}
		if _, err = value.ParseFieldPath(j.foreign, place+".foreignField"); err != nil {
			return stage{}, err
		}
	}
	if j.let.Type != value.TypeMissing && j.let.Type != value.TypeDocument {
		return stage{}, value.Errorf(value.FailedToParse, place+".let", "takes a document")
	}
	if o.Scope, err = o.Scope.Declare(j.let.Data, place+".let"); err != nil {
		return stage{}, err
	}
	j.pipeline, err = o.nested(j.stages, place+".pipeline")
	return stage{open: func(ctx context.Context, next sink) sink {
		return j.options.reshaping(func(doc bson.Raw) (bson.Raw, error) { return j.extend(ctx, doc) })(ctx, next)
	}}, err
}

func (o Options) checkCollection(name, place string) error {
	if name == "" {
		return value.Errorf(value.FailedToParse, place, "takes the name of a collection of the same database")
	}
	if o.Lookup == nil {
		return value.Errorf(value.NotImplemented, place, "other collections cannot be read here")
	}
	return nil
}

// extend returns doc with the array of the documents that belong to it.
func (j *join) extend(ctx context.Context, doc bson.Raw) (_ bson.Raw, err error) {
	p, o := j.pipeline, j.options
	if j.let.Type != value.TypeMissing {
		if o.Scope, err = o.Scope.With(j.let.Data, doc, j.place+".let"); err != nil {
			return nil, err
		}
		if p, err = o.nested(j.stages, j.place+".pipeline"); err != nil {
			return nil, err
		}
	}
	filter := p.head.Filter
	if j.local != nil {
		equal, err := match.CompileAt(j.equality(doc), expr.Scope{}, j.place)
		if err != nil {
			return nil, err
		}
		filter = match.Conjunction(equal, filter)
	}
	var found value.Builder
	memory := holding{hold: o.Hold}
	for other, err := range p.Run(ctx, o.Lookup(ctx, j.from, filter)) {
		if err != nil {
			return nil, err
		}
		if err := memory.resize(memory.bytes + 2*len(other)); err != nil {
			return nil, err
		}
		found.Push(value.Document(other))
		if err := found.Check(); err != nil {
			return nil, value.At(err, j.place)
		}
	}
	doc = withField(doc, j.as, found.Array())
	return doc, cmp.Or(memory.resize(0), checkResult(doc, j.place))
}

// equality is the filter for documents whose foreign field equals a value of doc's local field.
func (j *join) equality(doc bson.Raw) bson.Raw {
	var values []value.Value
	j.local.Keys(doc, func(f value.Found) bool {
		if f.Value.Type != value.TypeMissing && f.Value.Type != value.TypeUndefined {
			values = append(values, f.Value)
		}
		return true
	})
	if len(values) == 0 {
		values = append(values, value.Null)
	}
	// $in would take regular expressions and documents for conditions.
	if !slices.ContainsFunc(values, func(v value.Value) bool { return v.Type == value.TypeRegex || v.Type == value.TypeDocument }) {
		return value.Field(j.foreign, value.Field("$in", value.Array(values...))).Data
	}
	for i, v := range values {
		values[i] = value.Field(j.foreign, value.Field("$eq", v))
	}
	return value.Field("$or", value.Array(values...)).Data
}

func (o Options) unionWith(operand value.Value, place string) (_ stage, err error) {
	specs := []value.Value{operand, value.Missing}
	if operand.Type != value.TypeString {
		if specs, err = expr.Parameters(operand, "coll pipeline?", place); err != nil {
			return stage{}, err
		}
	}
	name := value.Text(specs[0])
	if err := o.checkCollection(name, place); err != nil {
		return stage{}, err
	}
	p, err := o.nested(specs[1], place+".pipeline")
	return stage{open: func(ctx context.Context, next sink) sink {
		enough := false
		return sink{
			push: func(doc bson.Raw) error {
				err := next.push(doc)
				enough = errors.Is(err, errEnough)
				return err
			},
			finish: func() error {
				if enough {
					return next.finish()
				}
				// The other collection's cursor keeps a copy of each document while later stages run.
				push := func(doc bson.Raw) error { return o.while(len(doc), func() error { return next.push(doc) }) }
				return feed(ctx, p.Run(ctx, o.Lookup(ctx, name, p.head.Filter)), sink{push: push, finish: next.finish})
			},
		}
	}}, err
}
