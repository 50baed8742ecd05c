package twin

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/documenttest"
	"github.com/varve-db/varve/keys/document/value"
)

const arrangedPath = "testdata/arranged.txt"

// arrangedRound returns the commands that fill the collections, and pipelines with filters, sorts
// and pages at any position.
func arrangedRound(seed uint64) (all []documenttest.Operation) {
	g := documenttest.NewGenerator(seed)
	add := func(open documenttest.Open, command bson.Raw) {
		all = append(all, documenttest.Operation{Commands: []bson.Raw{command}, Open: open})
	}
	var documents []bson.Raw
	for id := range 30 {
		documents = append(documents, g.Purchase(id))
	}
	add(0, object("insert", "docs", "documents", documents))
	add(0, object("insert", "other", "documents", documents[:5]))
	for i, key := range []bson.Raw{object("u", 1, "_id", 1), object("s", -1), object("a.b", 1)}[:seed%4] {
		add(0, object("createIndexes", "docs", "indexes", bson.A{object("key", key, "name", fmt.Sprint(i))}))
	}
	for len(all) < roundOperations {
		stages, ordered := g.Arranged(false)
		command, open := object("aggregate", "docs", "pipeline", stages, "cursor", bson.D{}), documenttest.FieldOrder
		if len(all)%3 == 0 {
			command = with(command, "collation", object("locale", "en", "strength", 1))
		}
		if !ordered {
			open |= documenttest.Order
		}
		add(open, command)
	}
	return all
}

// TestSamePipelinesAsMongoDB runs VARVE_OPERATIONS pipelines.
func TestSamePipelinesAsMongoDB(t *testing.T) {
	count := seeds.Count(t, "VARVE_OPERATIONS", 0, 50_000)
	if count == 0 {
		t.Skip("set VARVE_LONG to compare with a mongod")
	}
	compareArranged(t, seeds.Of(t), (count+roundOperations-1)/roundOperations)
}

// compareArranged returns a recording of the rounds. No pipeline may fail in Varve.
func compareArranged(t *testing.T, first uint64, rounds int) (recording string) {
	conn, tally := startMongod(t), map[string]int{}
	for i := range uint64(rounds) {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := comparison{
				varve:  newSide(client{t: t, conn: startVarve(t, seed)}, seed),
				mongod: newSide(client{t: t, conn: conn, isMongod: true}, seed),
			}
			all := arrangedRound(seed)
			recording += fmt.Sprint(seed, " ", digestOfCommands(all))
			for _, o := range all {
				got, want := c.varve.perform(o), c.mongod.perform(o)
				for i := 0; digest(o, got) != digest(o, want) && i < len(opinions); i++ {
					want = opinions[i].ask(c.mongod, o)
					tally["MongoDB was asked again "+opinions[i].name]++
				}
				if _, ok := agree(o, got, want); !ok || got.failed() {
					t.Errorf("a pipeline fails or differs from MongoDB%s", c.report(o, got, want, nil))
				}
				tally[outcome(got, nil)]++
				recording += " " + digest(o, want)
			}
			recording += "\n"
		})
	}
	t.Log(tally)
	return recording
}

func TestRecordedPipelines(t *testing.T) {
	if *rewrite {
		if recording := compareArranged(t, 1, 4); !t.Failed() {
			check(t, os.WriteFile(arrangedPath, []byte(recording), 0o600))
		}
	}
	for line := range strings.Lines(string(must(os.ReadFile(arrangedPath)))) {
		words := strings.Fields(line)
		seed := must(strconv.ParseUint(words[0], 10, 64))
		all := arrangedRound(seed)
		if digestOfCommands(all) != words[1] {
			t.Fatal("the generator has changed: run this test with -rewrite and a mongod")
		}
		varve := newSide(client{t: t, conn: startVarve(t, seed)}, seed)
		for i, o := range all {
			if got := varve.perform(o); digest(o, got) != words[2+i] {
				t.Fatalf("seed %d: %s differs from MongoDB: %s %.1000s", seed, o.Commands, got.messages(), show(value.Array(got.values()...)))
			}
		}
	}
}

func TestExplainShowsMovedStages(t *testing.T) {
	set, filter := object("$set", object("z", 1)), object("$match", object("u", 1))
	reply := client{t: t, conn: startVarve(t, 1)}.require("explain", object("aggregate", "docs", "pipeline", bson.A{set, filter}, "cursor", bson.D{}))
	for path, want := range map[string]bson.Raw{
		"stages.0.$cursor.pipeline.0": filter, "stages.1": set, "stages.0.$cursor.queryPlanner": at(reply, "queryPlanner").Data,
	} {
		if !value.Identical(at(reply, path), value.Document(want)) {
			t.Errorf("%s is not %s: %s", path, want, reply)
		}
	}
}
