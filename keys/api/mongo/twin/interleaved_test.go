package twin

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/value"
)

// Three transactions and a plain writer take turns at random. The plain writer has a time limit, so
// its wait shows as code 50. The recording has a line for each seed from 1, with a digest of each step.
const (
	interleavedPath   = "testdata/interleaved.txt"
	interleavedRounds = 16
	interleavedSteps  = 100
	interleavedIDs    = 12
	waitMillis        = 250
	// endedEarly is a cursor that has ended with a full batch. Another server may send an empty one after that.
	endedEarly = -1
)

// TestInterleavedTransactionsAsInMongoDB runs a tenth of VARVE_OPERATIONS steps.
func TestInterleavedTransactionsAsInMongoDB(t *testing.T) {
	count := seeds.Count(t, "VARVE_OPERATIONS", 0, 50_000)
	if count == 0 {
		t.Skip("set VARVE_LONG to compare with a mongod")
	}
	compareInterleaved(t, seeds.Of(t), max(1, count/10/interleavedSteps))
}

func TestRecordedInterleavings(t *testing.T) {
	if *rewrite {
		if recording := compareInterleaved(t, 1, interleavedRounds); !t.Failed() {
			check(t, os.WriteFile(interleavedPath, []byte(recording), 0o600))
		}
	}
	for i, line := range strings.Split(strings.TrimSpace(string(must(os.ReadFile(interleavedPath)))), "\n") {
		got := interleaveOnVarve(t, uint64(i+1))
		for step, want := range strings.Fields(line) {
			if digestOfStep(got[step]) != want {
				t.Fatalf("the last step differs from MongoDB; VARVE_SEED=%d VARVE_OPERATIONS=1 shows how\n%s", i+1, strings.Join(got[:step+1], "\n"))
			}
		}
	}
}

func digestOfStep(step string) string {
	return fmt.Sprintf("%04x", crc32.ChecksumIEEE([]byte(step))>>16)
}

func compareInterleaved(t *testing.T, first uint64, rounds int) string {
	mongod, outcomes := client{t: t, conn: startMongod(t), isMongod: true}, map[string]int{}
	var recording strings.Builder
	for i := range uint64(rounds) {
		got := interleaveOnVarve(t, first+i)
		var digests []string
		for step, want := range interleave(mongod, first+i) {
			if got[step] != want {
				t.Errorf("seed %d:\n%s\nMongoDB:\n%s", first+i, strings.Join(got[:step+1], "\n"), want)
				break
			}
			_, code, _ := strings.Cut(want, "=> code ")
			outcomes[code]++
			digests = append(digests, digestOfStep(want))
		}
		fmt.Fprintln(&recording, strings.Join(digests, " "))
	}
	t.Logf("steps by error: %v", outcomes)
	return recording.String()
}

// interleaveOnVarve runs on virtual time, where only a write that waits meets its time limit.
func interleaveOnVarve(t *testing.T, seed uint64) (steps []string) {
	bubble.Test(t, func(t *testing.T) { steps = interleave(client{t: t, conn: startVarve(t, seed)}, seed) })
	return steps
}

// interleaving is one round on one server. Equal answers lead to equal commands.
type interleaving struct {
	client
	random *rand.Rand
	seed   uint64
	steps  []string
}

// party is an open transaction. Each has a new session, because MongoDB reserves nothing for a second run.
type party struct {
	session int // 0: none is open
	cursor  int64
}

func interleave(c client, seed uint64) []string {
	r := &interleaving{client: c, random: rand.New(rand.NewPCG(seed, 0)), seed: seed}
	c.do(object("drop", "c"))
	c.require("createIndexes", "c", "indexes", bson.A{
		object("name", "u", "key", object("u", 1), "unique", true), object("name", "n", "key", object("n", 1, "_id", 1)),
	})
	for id := range interleavedIDs - 3 {
		r.send(nil, fmt.Sprintf("'insert':'c','documents':[{'_id':%d,'u':%d,'n':0}]", id, 2*id))
	}
	var parties [3]party
	for range interleavedSteps {
		switch p, kind := &parties[r.random.IntN(len(parties))], r.random.IntN(20); {
		case kind < 3:
			write := strings.Replace(r.drawWrite(), ",'upsert':true", "", 1) // a waiting upsert of mongod may outlast its time limit
			r.send(nil, fmt.Sprintf("%s,'maxTimeMS':%d", write, waitMillis))
		case kind < 6 && p.session != 0:
			r.end(p, []string{"abort", "commit", "commit"}[kind%3])
		case kind < 12 && p.cursor != 0:
			r.send(p, "'getMore':CURSOR,'collection':'c','batchSize':2")
		case kind < 12:
			order := []string{"{'_id':1}", "{'_id':-1}", "{'u':1}", "{'u':-1}", "{'n':1,'_id':1}", "{'other':1,'_id':1}"}[r.random.IntN(6)]
			r.send(p, fmt.Sprintf("'find':'c','sort':%s,'batchSize':%d", order, r.random.IntN(4)))
		case kind == 12:
			r.send(p, fmt.Sprintf("'update':'c','updates':[{'q':{'_id':{'$mod':[5,%d]}},'u':{'$inc':{'n':1}},'multi':true}]", r.random.IntN(5)))
		default:
			r.send(p, r.drawWrite())
		}
	}
	for i := range parties {
		if parties[i].session != 0 {
			r.end(&parties[i], "commit")
		}
	}
	r.send(nil, "'find':'c','sort':{'_id':1}")
	return r.steps
}

func (r *interleaving) drawWrite() string {
	writes := []string{
		"'insert':'c','documents':[{'_id':ID,'u':UNIQUE,'n':0}]",
		"'delete':'c','deletes':[{'q':{'_id':ID},'limit':1}]",
		"'update':'c','updates':[{'q':{'_id':ID},'u':{'$inc':{'n':1}}}]",
		"'update':'c','updates':[{'q':{'_id':ID},'u':{'$set':{'n':0}}}]",
		"'update':'c','updates':[{'q':{'_id':ID},'u':{'$set':{'u':UNIQUE}}}]",
		"'update':'c','updates':[{'q':{'_id':ID},'u':{'u':UNIQUE,'n':STEP},'upsert':true}]",
		"'findAndModify':'c','query':{'n':0},'sort':{'_id':1},'update':{'$set':{'n':1}}",
	}
	return strings.NewReplacer("ID", strconv.Itoa(r.random.IntN(interleavedIDs)), "UNIQUE", strconv.Itoa(r.random.IntN(3*interleavedIDs)),
		"STEP", strconv.Itoa(len(r.steps))).Replace(writes[r.random.IntN(len(writes))])
}

func (r *interleaving) end(p *party, how string) {
	r.send(p, "'"+how+"Transaction':1,'$db':'admin'")
	*p = party{}
}

// send runs a command of a party, or a plain one for nil, and notes the answer.
func (r *interleaving) send(p *party, fields string) {
	var session []any
	if p == nil {
		p = new(party)
	} else {
		if p.session == 0 {
			p.session, session = len(r.steps), []any{"startTransaction", true}
		}
		id := bson.Binary{Subtype: bson.TypeBinaryUUID, Data: fmt.Appendf(nil, "%8x%8x", uint32(r.seed), p.session)}
		session = append(session, "lsid", object("id", id), "txnNumber", int64(1), "autocommit", false)
	}
	var command bson.Raw
	text := strings.NewReplacer("'", `"`, "CURSOR", fmt.Sprintf(`{"$numberLong":"%d"}`, p.cursor)).Replace(fields)
	check(r.t, bson.UnmarshalExtJSON([]byte("{"+text+"}"), false, &command))
	reply := object("cursor", object("id", int64(0), "nextBatch", bson.A{}))
	if p.cursor != endedEarly || !strings.Contains(fields, "CURSOR") {
		reply = r.do(with(command, session...))
	}
	step := []string{fmt.Sprintf("%3d %s =>", p.session, fields)}
	shown := "n nModified value cursor.firstBatch cursor.nextBatch"
	if at(reply, "code").Type != value.TypeMissing || at(reply, "writeErrors").Type != value.TypeMissing {
		step, shown = append(step, "code"), "code writeErrors.0.code errorLabels"
		*p = party{}
	} else if id, ok := at(reply, "cursor.id").Int64OK(); ok {
		p.cursor = id
		size, _ := value.Integer(at(command, "batchSize"))
		if id == 0 && value.Len(at(reply, "cursor.firstBatch").Data)+value.Len(at(reply, "cursor.nextBatch").Data) == int(size) {
			p.cursor = endedEarly
		}
	}
	for path := range strings.FieldsSeq(shown) {
		if v := reply.Lookup(strings.Split(path, ".")...); !v.IsZero() {
			step = append(step, show(value.FromRaw(v)))
		}
	}
	r.steps = append(r.steps, strings.Join(step, " "))
}
