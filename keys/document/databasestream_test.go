package document

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

func (f *fixture) watchApp(o WatchOptions) *DatabaseStream {
	f.t.Helper()
	stream, err := f.WatchDatabase(f.t.Context(), "app", o)
	must(f.t, err)
	return stream
}

// drainStream reads what a stream has now, two events at a time.
func (f *fixture) drainStream(stream *DatabaseStream) (shown, tokens []string, err error) {
	for {
		events, err := stream.Next(f.t.Context(), 2, 0)
		if len(events) == 0 {
			return shown, tokens, err
		}
		for _, e := range events {
			shown = append(shown, strings.TrimSpace(e.Operation+" "+e.Name+" "+show(e.Document)+e.To))
			tokens = append(tokens, e.Token)
		}
	}
}

// changeAtRandom returns the events that the database app should show.
func (f *fixture) changeAtRandom(random *rand.Rand, step int) (events []string) {
	names, ctx := []string{"app.a", "app.b", "app.c", "apple.a"}, f.t.Context()
	name, other := names[random.IntN(4)], names[random.IntN(4)]
	switch random.IntN(6) {
	case 0:
		if f.Drop(ctx, name) == nil {
			events = append(events, "drop "+name)
		}
	case 1:
		if err := f.Rename(ctx, name, other, true); err == nil && other == "apple.a" {
			events = append(events, "drop "+name)
		} else if err == nil {
			events = append(events, "rename "+name+" "+other)
		}
	default:
		var texts []string
		for i := range 1 + random.IntN(3) {
			texts = append(texts, fmt.Sprintf("{'_id':%d}", step*3+i))
			events = append(events, "insert "+name+" "+texts[i])
		}
		_, err := f.Insert(ctx, name, parseAll(texts...), WriteOptions{})
		must(f.t, err)
	}
	return slices.DeleteFunc(events, func(e string) bool { return !strings.Contains(e, "app.") })
}

// With a clock that goes back, only the order among collections may differ.
func TestDatabaseStreamTellsEachChangeOnceFromEachToken(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_STREAM_SEEDS", 4, 200)) {
		f, random, jumps := newFixture(t), rand.New(rand.NewPCG(seed, 1)), seed%2 == 1
		live, began := f.watchApp(WatchOptions{}), f.options.Now()
		var want, got, tokens []string
		for step := range 40 {
			if f.pass(time.Millisecond); jumps {
				f.pass(time.Duration(random.IntN(200)-100) * time.Millisecond)
			}
			if want = append(want, f.changeAtRandom(random, step)...); step == 39 || random.IntN(5) == 0 {
				shown, more, err := f.drainStream(live)
				must(t, err)
				got, tokens = append(got, shown...), append(tokens, more...)
			}
		}
		same := func(what string, got, want []string) {
			if jumps {
				got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, %s:\n got %q\nwant %q", seed, what, got, want)
			}
		}
		same("live", got, want)
		for i, token := range tokens {
			rest, _, err := f.drainStream(f.otherNode().watchApp(WatchOptions{After: token}))
			must(t, err)
			same("after "+got[i], rest, got[i+1:])
		}
		if !jumps {
			all, _, err := f.drainStream(f.watchApp(WatchOptions{Since: began}))
			must(t, err)
			same("from a time", all, want)
		}
	}
}

func TestDatabaseStreamSaysWhatItHasLost(t *testing.T) {
	for _, away := range []time.Duration{droppedLogAge, 2 * time.Hour} {
		f := newFixture(t)
		must(t, f.Create(t.Context(), "app.stays"))
		late, prompt := f.watchApp(WatchOptions{}), f.watchApp(WatchOptions{})
		f.insert(parse("{'_id':1}"))
		must(t, f.Drop(t.Context(), users))
		shown, _, _ := f.drainStream(prompt)
		wantEqual(t, "events", len(shown), 2)
		if away == droppedLogAge {
			f.options.ChangesBytes = 10 // no room for the log
		}
		f.pass(away)
		f.settle()
		_, _, err := f.drainStream(late)
		wantCode(t, err, value.ChangeStreamHistoryLost)
		_, _, err = f.drainStream(prompt)
		must(t, err)
	}
}

func TestDatabaseStreamPassesADroppedCollectionLater(t *testing.T) {
	f := newFixture(t)
	late := f.watchApp(WatchOptions{})
	f.insert(parse("{'_id':1}"))
	must(t, f.Drop(t.Context(), users))
	f.pass(f.options.ChangesAge / 2)
	f.settle()
	shown, _, err := f.drainStream(late)
	must(t, err)
	wantEqual(t, "events", strings.Join(shown, ", "), "insert app.users {'_id':1}, drop app.users")
}

func TestDatabaseStreamEndsWithItsDatabase(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	stream, future := f.watchApp(WatchOptions{}), f.watchApp(WatchOptions{Since: f.options.Now().Add(time.Second)})
	f.insert(parse("{'_id':1}"))
	_, err := f.DropDatabase(ctx, "app")
	must(t, err)
	f.pass(time.Second)
	f.insert(parse("{'_id':2}"))
	shown, _, err := f.drainStream(stream)
	wantEqual(t, "events", strings.Join(shown, ", "), "insert app.users {'_id':1}, drop app.users, dropDatabase app, invalidate")
	wantEqual(t, "the end", errors.Is(err, io.EOF), true)
	for _, next := range []*DatabaseStream{future, f.watchApp(WatchOptions{After: stream.Token(), StartAfter: true})} {
		shown, _, _ = f.drainStream(next)
		wantEqual(t, "later events", strings.Join(shown, ", "), "insert app.users {'_id':2}")
	}
	for database, token := range map[string]string{"app": stream.Token(), "apple": future.Token(), "a": f.watch(WatchOptions{}).Token()} {
		_, err = f.WatchDatabase(ctx, database, WatchOptions{After: token})
		wantCode(t, err, invalidToken)
	}
}

func TestDatabaseStreamWakesForEachWriter(t *testing.T) {
	const writers, each = 4, 30
	f := fixtureOn(t, memkv.New(memkv.Options{}), Options{Now: time.Now})
	stream := f.watchApp(WatchOptions{})
	var running sync.WaitGroup
	defer running.Wait()
	for w := range writers {
		running.Go(func() {
			for i := range each {
				if _, err := f.Insert(t.Context(), fmt.Sprint("app.c", w), parseAll(fmt.Sprintf("{'_id':%d}", i)), WriteOptions{}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	next := map[string]int32{}
	for range writers * each {
		events, err := stream.Next(t.Context(), 1, time.Minute)
		if must(t, err); len(events) != 1 || events[0].ID.Int32() != next[events[0].Name] {
			t.Fatalf("got %v after %v", events, next)
		}
		next[events[0].Name]++
	}
}

func FuzzDatabaseToken(f *testing.F) {
	store := everyRow(f)
	f.Add(store.watchApp(WatchOptions{}).Token())
	f.Fuzz(func(t *testing.T, token string) {
		stream, err := store.WatchDatabase(t.Context(), "app", WatchOptions{After: token})
		if err == nil {
			_, err = stream.Next(t.Context(), 10, 0)
		}
		if err != nil && !isRefusal(err) {
			t.Fatal(err)
		}
	})
}

func TestAFullDiskTakesTheDropOfADatabase(t *testing.T) {
	f := newFixture(t)
	f.insert(parse("{}"))
	f.rows.Observe(func(b *kv.Batch) func() {
		if !b.Relieves() {
			t.Errorf("a full disk would refuse %q", b.Ops())
		}
		return nil
	})
	dropped, err := f.DropDatabase(t.Context(), "app")
	must(t, err)
	wantEqual(t, "dropped", dropped, 1)
}
