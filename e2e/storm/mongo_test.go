//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// connectMongo returns a function that has one driver for each list of nodes.
func connectMongo(s *storm, collection string, monitor *event.CommandMonitor) func(...*node) *mongo.Collection {
	var mu sync.Mutex
	known := map[string]*mongo.Collection{}
	s.t.Cleanup(func() {
		for _, c := range known {
			_ = c.Database().Client().Disconnect(s.t.Context()) // that has ended, so nobody waits for a dead node
		}
	})
	return func(nodes ...*node) *mongo.Collection {
		var hosts []string
		for _, n := range nodes {
			hosts = append(hosts, n.mongo)
		}
		key := strings.Join(hosts, ",")
		mu.Lock()
		defer mu.Unlock()
		if known[key] == nil {
			driver, err := mongo.Connect(options.Client().SetHosts(hosts).SetLocalThreshold(time.Minute).SetHeartbeatInterval(2 * time.Second).SetMonitor(monitor))
			if err != nil {
				panic(err) // it only checks the options
			}
			known[key] = driver.Database("storm").Collection(collection)
		}
		return known[key]
	}
}

// mongoWritesDoor has a driver write through all nodes, and repeat writes by itself. Each write has
// documents of its own, which count how often it was applied.
func mongoWritesDoor(s *storm) *door {
	var attempts sync.Map // by session and number
	var retries atomic.Int64
	connect := connectMongo(s, "writes", &event.CommandMonitor{Started: func(_ context.Context, e *event.CommandStartedEvent) {
		if number := e.Command.Lookup("txnNumber"); !number.IsZero() {
			if _, again := attempts.LoadOrStore(string(e.Command.Lookup("lsid").Value)+string(number.Value), true); again {
				retries.Add(1)
			}
		}
	}})
	d := numberedDoor("MongoDB writes", 500*time.Millisecond, shelf{
		put:  func(ctx context.Context, _ *node, id int) error { return writeOnce(ctx, connect(s.nodes...), id) },
		list: func(ctx context.Context, n *node, from int) ([]int, error) { return listOnce(ctx, connect(n), from) },
	})
	d.roams = true
	figures := d.judge
	d.judge = func() string {
		if retries.Load() == 0 && s.suffered["kill the leader"] >= 5 {
			s.failf("the driver has repeated no write, so nothing shows that a repetition does no harm")
		}
		return fmt.Sprintf("%s; the driver repeated %d", figures(), retries.Load())
	}
	return d
}

// batchSize is how many documents every third write has. Write id has those from id*batchSize on.
const batchSize = 3

func writeOnce(ctx context.Context, c *mongo.Collection, id int) (err error) {
	first, increment := id*batchSize, bson.M{"$inc": bson.M{"n": 1}}
	switch id % 3 {
	case 0:
		if _, err = c.InsertOne(ctx, bson.M{"_id": first, "n": 1}); mongo.IsDuplicateKeyError(err) {
			return wrongf("insert %d met itself: %v", id, err)
		}
	case 1:
		upsert := options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)
		err = c.FindOneAndUpdate(ctx, bson.M{"_id": first}, increment, upsert).Err()
	default:
		var updates []mongo.WriteModel
		for i := range batchSize {
			updates = append(updates, mongo.NewUpdateOneModel().SetFilter(bson.M{"_id": first + i}).SetUpdate(increment).SetUpsert(true))
		}
		_, err = c.BulkWrite(ctx, updates)
	}
	return err
}

type counter struct {
	ID int `bson:"_id"`
	N  int64
}

func listOnce(ctx context.Context, c *mongo.Collection, from int) (found []int, _ error) {
	cursor, err := c.Find(ctx, bson.M{"_id": bson.M{"$gte": from * batchSize, "$lt": (from + pageSize) * batchSize}}, options.Find().SetBatchSize(1000))
	if err != nil {
		return nil, err
	}
	var all []counter
	if err := cursor.All(ctx, &all); err != nil {
		return nil, err
	}
	documents := map[int]int{}
	for _, document := range all {
		id := document.ID / batchSize
		if document.N != 1 {
			return nil, wrongf("write %d was applied %d times", id, document.N)
		}
		documents[id]++
		if id%3 < 2 || documents[id] == batchSize { // a batch that failed may be there in part
			found = append(found, id)
		}
	}
	return found, nil
}

// mongoCounter has one writer, and a change stream that has to show each value once, in order.
type mongoCounter struct {
	least, most atomic.Int64 // what it may hold
	streamed    atomic.Int64
	token       bson.Raw
}

// mongoCountersDoor increments a counter through each node, and reads it through the next one.
func mongoCountersDoor(s *storm) *door {
	connect := connectMongo(s, "counters", nil)
	counters := make([]mongoCounter, len(s.nodes))
	return &door{
		name: "MongoDB counters", every: 600 * time.Millisecond,
		prepare: func(ctx context.Context, n *node) error { return prepareCounters(ctx, connect(n), counters) },
		write:   func(ctx context.Context, n *node) error { return counters[n.index].increment(ctx, connect(n), n.index) },
		read: func(ctx context.Context, n *node) error {
			id := (n.index + 1) % len(counters)
			_, err := counters[id].read(ctx, connect(n), id)
			return err
		},
		follow: func(ctx context.Context, n *node) error { return counters[n.index].follow(ctx, connect(n), n.index) },
		judge: func() string {
			var sum int64
			for id, n := range s.nodes {
				s.expect("the change stream at "+n.Name+" has all increments", patience/3, func() error {
					stored, err := counters[id].read(s.t.Context(), connect(n), id)
					if streamed := counters[id].streamed.Load(); err == nil && streamed != stored {
						return fmt.Errorf("it has %d of %d", streamed, stored)
					}
					return err
				})
				sum += counters[id].streamed.Load()
			}
			return fmt.Sprintf("%d increments", sum)
		},
	}
}

func prepareCounters(ctx context.Context, c *mongo.Collection, counters []mongoCounter) error {
	for id := range counters {
		if _, err := c.ReplaceOne(ctx, bson.M{"_id": id}, counter{ID: id}, options.Replace().SetUpsert(true)); err != nil {
			return err
		}
	}
	stream, err := c.Watch(ctx, bson.A{})
	if err != nil {
		return err
	}
	for id := range counters {
		counters[id].token = stream.ResumeToken()
	}
	return stream.Close(ctx)
}

func (m *mongoCounter) increment(ctx context.Context, c *mongo.Collection, id int) error {
	most := m.most.Add(1) - 1
	var before counter
	err := c.FindOneAndUpdate(ctx, bson.M{"_id": id}, bson.M{"$inc": bson.M{"n": 1}}).Decode(&before)
	if errors.Is(err, mongo.ErrNoDocuments) || err == nil && (before.N < m.least.Load() || before.N > most) {
		return wrongf("counter %d was %d, want %d to %d; %v", id, before.N, m.least.Load(), most, err)
	}
	if err == nil {
		m.least.Store(before.N + 1)
	}
	return err
}

func (m *mongoCounter) read(ctx context.Context, c *mongo.Collection, id int) (int64, error) {
	least := m.least.Load()
	var read counter
	err := c.FindOne(ctx, bson.M{"_id": id}).Decode(&read)
	if errors.Is(err, mongo.ErrNoDocuments) || err == nil && (read.N < least || read.N > m.most.Load()) {
		return 0, wrongf("counter %d reads %d, want %d to %d; %v", id, read.N, least, m.most.Load(), err)
	}
	return read.N, err
}

func (m *mongoCounter) follow(ctx context.Context, c *mongo.Collection, id int) error {
	own := bson.A{bson.M{"$match": bson.M{"documentKey._id": id}}}
	stream, err := c.Watch(ctx, own, options.ChangeStream().SetResumeAfter(m.token))
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close(ctx) }() // the node may be gone
	for stream.Next(ctx) {
		n, _ := stream.Current.Lookup("updateDescription", "updatedFields", "n").AsInt64OK()
		if want := m.streamed.Add(1); n != want {
			return wrongf("it has %d for counter %d, want %d", n, id, want)
		}
		m.token = stream.ResumeToken()
	}
	return stream.Err()
}
