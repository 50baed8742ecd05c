//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/bench/people"
)

const (
	peoplePath = "/kv/docs/people"
	// peopleAtFirst makes a build or a migration take several transactions.
	peopleAtFirst = 6000
)

func peopleLines(count int) (lines []byte) {
	for id := range count {
		lines = append(people.AppendJSON(lines, id), '\n')
	}
	return lines
}

// indexedLoad changes a collection with indexes, and knows which inserts were acknowledged.
type indexedLoad struct {
	t      *testing.T
	random *rand.Rand
	lastID atomic.Int64
	writes atomic.Int64
	// interrupted counts the kills that met a build or a migration.
	interrupted int

	mu   sync.Mutex
	kept []int64
}

func newIndexedLoad(t *testing.T, n *node) *indexedLoad {
	l := &indexedLoad{t: t, random: dice(t)}
	l.lastID.Store(peopleAtFirst)
	n.post(peoplePath+"/_indexes", "", []byte(`[{"key":{"address.city":1,"tags":1}},{"key":{"mail":1},"unique":true},{"key":{"score":-1}}]`)).
		want(t, "create indexes", 201)
	n.post(peoplePath+"/_import", "", peopleLines(peopleAtFirst)).want(t, "import", 200)
	return l
}

// killUnderLoad begins a build and a migration, writes through nodes, and kills the victim.
func (l *indexedLoad) killUnderLoad(victim *node, nodes []*node) {
	if r, err := send(http.MethodDelete, victim.url+peoplePath+"/_indexes/built", "", nil); err != nil || r.status >= 500 {
		l.t.Fatalf("drop the index: %v %s", err, r.body)
	}
	ctx, stop := context.WithCancel(l.t.Context())
	var writers sync.WaitGroup
	for i := range 3 {
		random := rand.New(rand.NewPCG(l.random.Uint64(), 0))
		writers.Go(func() {
			for ; ctx.Err() == nil; l.writes.Add(1) {
				l.write(nodes[i%len(nodes)], random)
			}
		})
	}
	victim.post(peoplePath+"/_indexes?wait=false", "", []byte(`{"key":{"tags":1,"age":-1},"name":"built"}`)).want(l.t, "begin a build", 202)
	if _, migrating := l.busy(victim); !migrating {
		r, err := send(http.MethodPut, victim.url+peoplePath+"/_schema", "", []byte(`{"migration":[{"$set":{"score":{"$add":["$score",1]}}}]}`))
		if err != nil {
			l.t.Fatal(err)
		}
		r.want(l.t, "begin a migration", 200)
	}
	for goal := l.writes.Load() + int64(l.random.IntN(20)); l.writes.Load() < goal; {
		time.Sleep(time.Millisecond)
	}
	if building, migrating := l.busy(victim); building || migrating {
		l.interrupted++
	}
	victim.Kill()
	stop()
	writers.Wait()
}

// write may fail in any way: only an acknowledgement counts.
func (l *indexedLoad) write(n *node, random *rand.Rand) {
	id, city := random.IntN(peopleAtFirst), people.City(50+random.IntN(50))
	method, path, body := http.MethodPost, "", ""
	switch random.IntN(5) {
	case 0:
		path = "/_update"
		body = fmt.Sprintf(`{"filter":{"address.city":%q},"update":{"$addToSet":{"tags":"tag%d"},"$inc":{"age":1}},"many":true}`, city, id%30)
	case 1:
		method, path, body = http.MethodPatch, fmt.Sprint("/", id), fmt.Sprintf(`{"$set":{"mail":"%d","address.city":%q}}`, id%100, city)
	case 2:
		method, path = http.MethodDelete, fmt.Sprint("/", id)
	default:
		id = int(l.lastID.Add(1))
		body = string(people.AppendJSON(nil, id))
	}
	if r, err := sendBy(hasty, method, n.url+peoplePath+path, "", []byte(body)); err == nil && r.status/100 == 2 && path == "" {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.kept = append(l.kept, int64(id))
	}
}

func (l *indexedLoad) busy(n *node) (building, migrating bool) {
	var info struct {
		Indexes   []struct{ State string }
		Migration struct{ Running bool }
	}
	unmarshal(l.t, n.get(peoplePath+"/_info").want(l.t, "describe", 200).body, &info)
	return slices.ContainsFunc(info.Indexes, func(x struct{ State string }) bool { return x.State != "ready" }), info.Migration.Running
}

// check has a node compare its indexes with a rebuild, and looks for each acknowledged insert.
func (l *indexedLoad) check(n *node) {
	var verified struct {
		Documents int
		Problems  []string
	}
	var r reply
	wait(l.t, "the node answers", func() bool { r = n.get(peoplePath + "/_verify"); return r.status == 200 })
	if unmarshal(l.t, r.body, &verified); len(verified.Problems) > 0 || verified.Documents < peopleAtFirst/2 {
		l.t.Fatalf("the collection differs from a rebuild: %s", r.body)
	}
	var found struct{ Values []int64 }
	query := fmt.Appendf(nil, `{"field":"_id","filter":{"_id":{"$gt":%d}}}`, peopleAtFirst)
	unmarshal(l.t, n.post(peoplePath+"/_distinct", "", query).want(l.t, "list ids", 200).body, &found)
	for _, id := range l.kept {
		if _, ok := slices.BinarySearch(found.Values, id); !ok {
			l.t.Fatalf("the acknowledged document %d is lost", id)
		}
	}
}

// finish waits until the background work has ended by itself.
func (l *indexedLoad) finish(nodes ...*node) {
	wait(l.t, "the build and the migration have ended", func() bool {
		building, migrating := l.busy(nodes[0])
		return !building && !migrating
	})
	for _, n := range nodes {
		l.check(n)
	}
	l.t.Logf("%d kills met a build or a migration; %d acknowledged inserts", l.interrupted, len(l.kept))
}

func TestIndexesEqualARebuildAfterKills(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	l := newIndexedLoad(t, n)
	for range killRounds(t) {
		l.killUnderLoad(n, []*node{n})
		n.restart()
		l.check(n)
	}
	l.finish(n)
}

func TestIndexesEqualARebuildAfterTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	l := newIndexedLoad(t, c.nodes[0])
	for range max(killRounds(t)/5, 1) {
		leader := c.leader("keyspaces")
		l.killUnderLoad(leader, c.nodes)
		l.check(c.other(leader))
		leader.start()
		c.AwaitWrites()
		l.check(leader)
	}
	l.finish(c.nodes...)
}
