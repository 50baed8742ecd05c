package document

import (
	"context"
	"iter"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/match"
	"github.com/varve-db/varve/model/document/pipeline"
	"github.com/varve-db/varve/model/document/value"
)

// stages runs the part of a pipeline that follows its query.
type stages struct {
	pull     func() (bson.Raw, error, bool)
	end      func()
	cancel   context.CancelFunc
	returned int64
}

// Aggregate runs a pipeline. Its leading $match, $sort, $skip and $limit go through the planner.
func (s *Store) Aggregate(ctx context.Context, name string, given []bson.Raw, hint bson.RawValue) (_ *Cursor, err error) {
	source, err := checkedArray(given, "pipeline")
	if err == nil {
		err = checkValue(hint, "hint")
	}
	if err != nil {
		return nil, err
	}
	database, _, _ := strings.Cut(name, ".")
	lookup := func(ctx context.Context, other string, filter *match.Filter) iter.Seq2[bson.Raw, error] {
		return s.lookup(ctx, database+"."+other, filter)
	}
	allowance := s.newAllowance()
	defer func() {
		if err != nil {
			allowance.close()
		}
	}()
	if err := allowance.holdCompiled(ctx, source.Data); err != nil {
		return nil, err
	}
	scope := s.scope(allowance.interrupted)
	scope.Hold = allowance.hold
	p, err := pipeline.Compile(source, pipeline.Options{
		Scope: scope, Lookup: lookup, BytesMax: s.options.SortBytesMax, Hold: allowance.hold,
	})
	if err != nil {
		return nil, err
	}
	head := p.Head()
	cursor, err := s.find(ctx, name, query{
		operation: "aggregate", filter: head.Filter, order: head.Order, skip: head.Skip, limit: head.Limit,
		hint: value.Clone(value.FromRaw(hint)), allowance: allowance,
	})
	if err != nil {
		return nil, err
	}
	// The stages outlive this call. Each Next passes the end of its context on to them.
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	cursor.stages = &stages{cancel: cancel}
	cursor.stages.pull, cursor.stages.end = iter.Pull2(p.Rest(running, cursor.results(running)))
	return cursor, nil
}

// results yields what the query itself finds.
func (c *Cursor) results(ctx context.Context) iter.Seq2[bson.Raw, error] {
	return func(yield func(bson.Raw, error) bool) {
		for {
			body, found, err := c.nextResult(ctx)
			if err != nil {
				yield(nil, err)
			}
			// A stage may still hold the document when the cursor pauses and frees its memory.
			c.input = append(c.input[:0], body...)
			if err != nil || !found || !yield(c.input, nil) {
				return
			}
		}
	}
}

func (s *Store) lookup(ctx context.Context, name string, filter *match.Filter) iter.Seq2[bson.Raw, error] {
	return func(yield func(bson.Raw, error) bool) {
		cursor, err := s.find(ctx, name, query{operation: "lookup", filter: filter})
		if err != nil {
			yield(nil, err)
			return
		}
		defer cursor.Close()
		cursor.results(ctx)(yield)
	}
}

func (s *stages) next(ctx context.Context) (bson.Raw, bool, error) {
	defer context.AfterFunc(ctx, s.cancel)()
	body, err, found := s.pull()
	if found {
		s.returned++
	}
	return body, found, err
}

func (s *stages) stop() {
	s.cancel()
	s.end()
}
