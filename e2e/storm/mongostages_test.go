//go:build e2e

package storm

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// mongoStagesDoor writes by $out and $merge to a collection with a collation. At each node a stream on
// the database has to show each document once.
func mongoStagesDoor(s *storm) *door {
	merged := connectMongo(s, "merged", nil)
	d := numberedDoor("MongoDB stages", 1500*time.Millisecond, shelf{
		put: func(ctx context.Context, n *node, id int) error { return writeByStages(ctx, merged(n), id) },
		list: func(ctx context.Context, n *node, from int) ([]int, error) {
			page := bson.M{"$gte": fmt.Sprint("KEY", from), "$lt": fmt.Sprint("KEY", from+pageSize)}
			return numbersOf(merged(n).Distinct(ctx, "n", bson.M{"_id": page}))
		},
	})
	streams := make([]insertStream, len(s.nodes))
	d.prepare = func(ctx context.Context, n *node) error { return prepareStages(ctx, merged(n), streams) }
	d.follow = func(ctx context.Context, n *node) error { return streams[n.index].follow(ctx, merged(n)) }
	figures := d.judge
	d.judge = func() string {
		for i := range streams {
			s.expect("the stream of the database at "+s.nodes[i].Name+" has all documents", patience/3, func() error {
				stored, err := merged(s.nodes[i]).CountDocuments(s.t.Context(), bson.M{"n": bson.M{"$exists": true}})
				if streamed := streams[i].count.Load(); err == nil && streamed != stored {
					return fmt.Errorf("it has %d of %d", streamed, stored)
				}
				return err
			})
		}
		return figures()
	}
	return d
}

func byNumberWithoutCase() *options.Collation {
	return &options.Collation{Locale: "en", Strength: 2, NumericOrdering: true}
}

func prepareStages(ctx context.Context, c *mongo.Collection, streams []insertStream) error {
	if err := c.Database().CreateCollection(ctx, c.Name(), options.CreateCollection().SetCollation(byNumberWithoutCase())); err != nil {
		return err
	}
	if _, err := c.ReplaceOne(ctx, bson.M{"_id": "seed"}, bson.M{}, options.Replace().SetUpsert(true)); err != nil {
		return err
	}
	stream, err := c.Database().Watch(ctx, bson.A{})
	if err != nil {
		return err
	}
	for i := range streams {
		streams[i].token, streams[i].seen = stream.ResumeToken(), map[string]bool{}
	}
	return stream.Close(ctx)
}

// writeByStages takes turns among many collections, so that a late $out does not replace that of a newer write.
func writeByStages(ctx context.Context, c *mongo.Collection, id int) error {
	staged := c.Database().Collection(fmt.Sprint("staged", id%32))
	made := bson.M{"_id": fmt.Sprint("key", id), "n": id}
	_, err := c.Aggregate(ctx, bson.A{bson.M{"$limit": 1}, bson.M{"$replaceWith": made}, bson.M{"$out": staged.Name()}})
	if err == nil {
		_, err = staged.Aggregate(ctx, bson.A{bson.M{"$merge": c.Name()}}, options.Aggregate().SetCollation(byNumberWithoutCase()))
	}
	return err
}

// insertStream picks the inserts of one collection from the stream of its database.
type insertStream struct {
	token bson.Raw
	seen  map[string]bool
	count atomic.Int64
}

func (s *insertStream) follow(ctx context.Context, c *mongo.Collection) error {
	own := bson.A{bson.M{"$match": bson.M{"ns.coll": c.Name()}}}
	stream, err := c.Database().Watch(ctx, own, options.ChangeStream().SetResumeAfter(s.token))
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close(ctx) }() // the node may be gone
	for stream.Next(ctx) {
		id := stream.Current.Lookup("documentKey", "_id").String()
		if s.seen[id] {
			return wrongf("the stream of the database has %s twice", id)
		}
		s.seen[id] = true
		s.token = stream.ResumeToken()
		s.count.Add(1)
	}
	return stream.Err()
}
