//go:build e2e

package mongo

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/e2e/processtest"
)

// BenchmarkPipelinesBesideMongoDB is BenchmarkQueriesBesideMongoDB for pipelines that filter and
// page late, on VARVE_ORDERS orders of a tenth as many users.
func BenchmarkPipelinesBesideMongoDB(b *testing.B) {
	count := processtest.Number(b, "VARVE_ORDERS", 60_000)
	peers := [2]peer{mongoPeer(b, b.TempDir()), varvePeer(b, b.TempDir())}
	for _, p := range peers {
		p.fillOrders(b, "users", count/10)
		p.fillOrders(b, "orders", count)
	}
	const (
		join   = "{'$lookup': {'from': 'users', 'localField': 'u', 'foreignField': '_id', 'as': 'x'}}"
		named  = "{'$match': {'name': 'n000007'}}"
		newest = "{'$sort': {'at': -1}}"
		ten    = "{'$limit': 10}"
	)
	on := func(stages ...string) string { return pipelineOn("orders", strings.Join(stages, ",")) }
	page := func(skip int) string {
		return fmt.Sprintf("{'find': 'orders', 'sort': {'at': -1}, 'skip': %d, 'limit': 10}", skip)
	}
	compareQueries(b, peers, count, []timedQuery{
		{"$lookup, $match", 300, on(join, named)},
		{"$lookup, $sort, $limit", 300, on(join, newest, ten)},
		{"$addFields, $match", 300, on("{'$addFields': {'z': 1}}", named)},
		{"$unwind, $match, $sort", 300, on("{'$unwind': '$items'}", "{'$match': {'u': 7}}", "{'$sort': {'at': -1, 'items': 1}}")},
		{"$sort, $lookup, $skip a twelfth, $limit", 30, on(newest, join, fmt.Sprintf("{'$skip': %d}", count/12), ten)},
		{"$project, $match", 300, on("{'$project': {'name': 1}}", named)},
		{"$sample of 3", 300, on("{'$sample': {'size': 3}}", "{'$project': {'_id': 0, 'n': {'$size': '$items'}}}")},
		{"find, sort, skip a third", 5, page(count / 3)},
		{"find, sort, skip five sixths", 5, page(count / 6 * 5)},
	})
}

func (p peer) fillOrders(t testing.TB, name string, count int) {
	p.do(t, parseCommand(t, "{'createIndexes': '"+name+`', 'indexes': [
		{'key': {'name': 1}, 'name': 'name'}, {'key': {'u': 1}, 'name': 'u'}, {'key': {'at': 1}, 'name': 'at'}]}`))
	random := rand.New(rand.NewPCG(1, 2))
	var batch []bson.D
	for i, second := range random.Perm(count) {
		batch = append(batch, bson.D{
			{Key: "_id", Value: i},
			{Key: "name", Value: fmt.Sprintf("n%06d", i)},
			{Key: "u", Value: random.IntN(count / 10)},
			{Key: "at", Value: bson.DateTime(1.7e12 + int64(second)*1000)},
			{Key: "items", Value: random.Perm(3)},
			{Key: "text", Value: strings.Repeat(fmt.Sprintf("%016x", random.Uint64()), 6)},
		})
		if len(batch) == 10_000 || i == count-1 {
			_, err := p.Database("shop").Collection(name).InsertMany(t.Context(), batch)
			mustWork(t, err)
			batch = batch[:0]
		}
	}
}
