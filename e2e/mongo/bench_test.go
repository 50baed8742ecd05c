//go:build e2e

package mongo

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

func pipelineOn(collection, stages string) string {
	return "{'aggregate': '" + collection + "', 'cursor': {'batchSize': 1000}, 'allowDiskUse': true, 'pipeline': [" + stages + "]}"
}

func joinWith(collection string) string {
	return pipelineOn("few", `{'$lookup': {'from': '`+collection+`', 'localField': 'mail', 'foreignField': 'mail', 'as': 'same'}},
		{'$group': {'_id': 1, 'n': {'$sum': {'$size': '$same'}}}}`)
}

type timedQuery struct {
	name    string
	repeats int
	command string
}

// growingQueries have small answers, which must be equal. The collection few has a hundredth of all.
var growingQueries = []timedQuery{
	{"$lookup of a hundredth in a hundredth", 1, joinWith("few")},
	{"$group by mail", 1, pipelineOn("all", "{'$group': {'_id': '$mail', 'n': {'$sum': 1}}}, {'$match': {'n': {'$gt': 1}}}, {'$count': 'n'}")},
	{"$sort behind $set", 1, pipelineOn("all", "{'$set': {'k': {'$add': ['$score', 1]}}}, {'$sort': {'k': 1, '_id': 1}}, {'$skip': LAST}")},
	{"newest of each city", 30, pipelineOn("all",
		"{'$sort': {'city': 1, 'at': -1}}, {'$group': {'_id': '$city', 'at': {'$first': '$at'}}}, {'$sort': {'_id': 1}}")},
	{"distinct cities", 30, "{'distinct': 'all', 'key': 'city'}"},
	{"newest 20 of five cities", 200, "{'find': 'all', 'filter': {'city': {'$in': ['c1', 'c2', 'c3', 'c4', 'c5']}}, 'sort': {'at': -1}, 'limit': 20}"},
	{"countDocuments of a city", 30, pipelineOn("all", "{'$match': {'city': 'c7'}}, {'$group': {'_id': 1, 'n': {'$sum': 1}}}")},
	{"find by _id", 2000, "{'find': 'all', 'filter': {'_id': 7}}"},
}

// BenchmarkQueriesBesideMongoDB prints the median processor time of VARVE_ROUNDS on VARVE_DOCUMENTS
// documents. The pattern VARVE_LOAD picks queries. VARVE_FOLDER keeps the data for the next run.
func BenchmarkQueriesBesideMongoDB(b *testing.B) {
	count, folder := processtest.Number(b, "VARVE_DOCUMENTS", 500_000), cmp.Or(os.Getenv("VARVE_FOLDER"), b.TempDir())
	peers := [2]peer{mongoPeer(b, filepath.Join(folder, "mongodb")), varvePeer(b, filepath.Join(folder, "varve"))}
	for _, p := range peers {
		p.fill(b, "all", count)
		p.fill(b, "few", count/100)
	}
	compareQueries(b, peers, count, growingQueries)
}

func compareQueries(b *testing.B, peers [2]peer, count int, queries []timedQuery) {
	fmt.Printf("\n| Processor ms, %d documents | MongoDB | Varve | Ratio | Varve's first run | Varve's peak, MiB |\n|---|--:|--:|--:|--:|--:|\n", count)
	picked, rounds := regexp.MustCompile(os.Getenv("VARVE_LOAD")), processtest.Number(b, "VARVE_ROUNDS", 3)
	for _, q := range queries {
		if !picked.MatchString(q.name) {
			continue
		}
		command := parseCommand(b, strings.ReplaceAll(q.command, "LAST", fmt.Sprint(count-10)))
		mustWork(b, bench.ForgetPeakMemory(peers[1].Pid()))
		millis := [2][]float64{make([]float64, rounds), make([]float64, rounds)}
		var answers [2]string
		for round := range rounds {
			for i, p := range peers {
				millis[i][round], answers[i] = p.measure(b, command, q.repeats)
			}
			if answers[0] != answers[1] {
				b.Fatalf("%s: MongoDB gives %.500s, Varve %.500s", q.name, answers[0], answers[1])
			}
		}
		first := millis[1][0]
		slices.Sort(millis[0])
		slices.Sort(millis[1])
		theirs, ours := millis[0][rounds/2], millis[1][rounds/2]
		peak, err := bench.PeakMemory(peers[1].Pid())
		mustWork(b, err)
		fmt.Printf("| %s | %.2f | %.2f | %.2f | %.2f | %d |\n", q.name, theirs, ours, ours/theirs, first, peak>>20)
	}
}

// parseCommand reads Extended JSON in which ' stands for ".
func parseCommand(t testing.TB, text string) (command bson.Raw) {
	mustWork(t, bson.UnmarshalExtJSON([]byte(strings.ReplaceAll(text, "'", `"`)), false, &command))
	return command
}

func (p peer) do(t testing.TB, command bson.Raw) bson.Raw {
	t.Helper()
	reply, err := p.Database("shop").RunCommand(t.Context(), command).Raw()
	mustWork(t, err)
	return reply
}

func (p peer) measure(t testing.TB, command bson.Raw, repeats int) (millis float64, answer string) {
	before, err := bench.CPUTimeOnceQuiet(p.Pid(), time.Minute)
	mustWork(t, err)
	var reply bson.Raw
	for range repeats {
		reply = p.do(t, command)
	}
	after, err := bench.CPUTimeOnceQuiet(p.Pid(), time.Second)
	mustWork(t, err)
	return (after - before).Seconds() * 1000 / float64(repeats), reply.Lookup("cursor", "firstBatch").String() + reply.Lookup("values").String()
}

// fill stores documents of 250 bytes with 200 cities, unless they are there.
func (p peer) fill(t testing.TB, name string, count int) {
	collection := p.Database("shop").Collection(name)
	present, err := collection.EstimatedDocumentCount(t.Context())
	if mustWork(t, err); int(present) == count {
		return
	}
	mustWork(t, collection.Drop(t.Context()))
	p.do(t, parseCommand(t, "{'createIndexes': '"+name+"', 'indexes': [{'key': {'city': 1, 'at': -1}, 'name': 'newest'}]}"))
	random := rand.New(rand.NewPCG(1, 2))
	var batch []bson.Raw
	for i := range count {
		batch = append(batch, bson.Raw(bsoncore.NewDocumentBuilder().AppendInt32("_id", int32(i)).
			AppendString("city", fmt.Sprint("c", random.IntN(200))).AppendDateTime("at", 1.7e12+int64(i)*1000).
			AppendString("mail", fmt.Sprintf("user%d@example.org", random.IntN(50*count))).AppendInt32("score", random.Int32N(1e9)).
			AppendString("text", strings.Repeat(fmt.Sprintf("%016x%014d ", random.Uint64(), i), 5)).Build()))
		if len(batch) == 10_000 || i == count-1 {
			_, err := collection.InsertMany(t.Context(), batch)
			mustWork(t, err)
			batch = batch[:0]
		}
	}
}
