//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// mongoBankDoor is bankDoor in MongoDB's transactions. Each branch is a collection, and so are the receipts.
func mongoBankDoor(s *storm) *door {
	receipts := connectMongo(s, "transfers", nil)
	var repeats atomic.Int64
	d := numberedDoor("MongoDB bank", 700*time.Millisecond, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			runs, err := withinTransaction(ctx, receipts(n), func(ctx context.Context) error { return moveMoney(ctx, receipts(n), id) })
			repeats.Add(max(runs-1, 0))
			return err
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			_, err := withinTransaction(ctx, receipts(n), func(ctx context.Context) (err error) {
				if _, err = auditDocuments(ctx, receipts(n).Database()); err == nil {
					found, err = numbersOf(receipts(n).Distinct(ctx, "_id", bson.M{"_id": bson.M{"$gte": from, "$lt": from + pageSize}}))
				}
				return err
			})
			return found, err
		},
	})
	d.prepare = func(ctx context.Context, n *node) error {
		for _, a := range accounts() {
			branch, upsert := receipts(n).Database().Collection(a.space), options.Replace().SetUpsert(true)
			if _, err := branch.ReplaceOne(ctx, bson.M{"_id": a.key}, balance{a.key, openingBalance}, upsert); err != nil {
				return err
			}
		}
		return nil
	}
	figures := d.judge
	d.judge = func() string {
		c := receipts(s.nodes[0])
		s.expect("the transfers explain the documents", patience/3, func() error {
			_, err := withinTransaction(s.t.Context(), c, func(ctx context.Context) error { return reconcileDocuments(ctx, c) })
			return err
		})
		return fmt.Sprintf("%s; %d transactions ran again", figures(), repeats.Load())
	}
	return d
}

// numbersOf asks for the error first, because Decode hides it and its labels.
func numbersOf(result *mongo.DistinctResult) (numbers []int, err error) {
	if err = result.Err(); err == nil {
		err = result.Decode(&numbers)
	}
	return numbers, err
}

type balance struct {
	Key string `bson:"_id"`
	Has int
}

// withinTransaction follows the labels as the driver's WithTransaction does, whose commit would outlast ctx.
func withinTransaction(ctx context.Context, c *mongo.Collection, run func(context.Context) error) (runs int64, err error) {
	session, err := c.Database().Client().StartSession()
	if err != nil {
		return 0, err
	}
	defer session.EndSession(ctx)
	says := func(label string) bool {
		e, ok := errors.AsType[mongo.LabeledError](err)
		return ok && e.HasErrorLabel(label) && ctx.Err() == nil
	}
	for ; runs == 0 || says("TransientTransactionError"); runs++ {
		if err := session.StartTransaction(); err != nil {
			return runs, err
		}
		if err = run(mongo.NewSessionContext(ctx, session)); err != nil {
			aborting, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // or it would hold its accounts
			_ = session.AbortTransaction(aborting)                                           // err says more
			cancel()
			continue
		}
		for again := true; again; again = says("UnknownTransactionCommitResult") {
			err = session.CommitTransaction(ctx)
		}
	}
	return runs, err
}

// moveMoney computes the balances itself, so that a missed conflict changes the sum.
func moveMoney(ctx context.Context, receipts *mongo.Collection, id int) error {
	from, to, amount := transferOf(id)
	for i, a := range []account{from, to} {
		branch, b := receipts.Database().Collection(a.space), balance{}
		if err := branch.FindOne(ctx, bson.M{"_id": a.key}).Decode(&b); err != nil {
			return err
		}
		b.Has += amount * (2*i - 1)
		if _, err := branch.ReplaceOne(ctx, bson.M{"_id": a.key}, b); err != nil {
			return err
		}
	}
	_, err := receipts.InsertOne(ctx, bson.M{"_id": id})
	if mongo.IsDuplicateKeyError(err) {
		return wrongf("transfer %d was called aborted, and is there", id)
	}
	return err
}

// auditDocuments reads all balances, and checks their sum.
func auditDocuments(ctx context.Context, db *mongo.Database) (map[account]int, error) {
	balances, sum := map[account]int{}, 0
	for _, branch := range branches {
		var all []balance
		cursor, err := db.Collection(branch).Find(ctx, bson.M{})
		if err == nil {
			err = cursor.All(ctx, &all)
		}
		if err != nil {
			return nil, err
		}
		for _, b := range all {
			balances[account{branch, b.Key}] = b.Has
			sum += b.Has
		}
	}
	if len(balances) != len(accounts()) || sum != len(balances)*openingBalance {
		return nil, wrongf("the documents have %d: %v", sum, balances)
	}
	return balances, nil
}

func reconcileDocuments(ctx context.Context, receipts *mongo.Collection) error {
	ids, err := numbersOf(receipts.Distinct(ctx, "_id", bson.M{}))
	if err != nil {
		return err
	}
	balances, err := auditDocuments(ctx, receipts.Database())
	if want := balancesAfter(ids); err == nil && !maps.Equal(balances, want) {
		return wrongf("%d transfers give %v, but the documents have %v", len(ids), want, balances)
	}
	return err
}
