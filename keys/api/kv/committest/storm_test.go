package committest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/api/kv/txntest"
	"github.com/varve-db/varve/kv"
)

var (
	together = [3]time.Duration{}
	farApart = [3]time.Duration{10 * time.Second, 0, -10 * time.Second}
)

// rounds returns long with VARVE_LONG.
func rounds(short, long int) int {
	if seeds.Long() {
		return long
	}
	return short
}

// during repeats some kinds of work, each in a goroutine, until main has returned.
func during(main func(), works ...func(context.Context)) {
	ctx, end := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, work := range works {
		all.Go(func() {
			for ctx.Err() == nil {
				work(ctx)
			}
		})
	}
	defer all.Wait()
	defer end()
	main()
}

func (w *world) changeLeaders(ctx context.Context) {
	switch s := w.shards[w.pick(3)]; {
	case !sleep.For(ctx, time.Duration(w.pick(1500))*time.Millisecond):
	case w.pick(2) == 0:
		s.kill()
	default:
		s.depose(time.Duration(w.pick(2000)) * time.Millisecond)
	}
}

func (w *world) moveKeys(ctx context.Context) {
	if first := w.pick(12000); sleep.For(ctx, time.Duration(w.pick(600))*time.Millisecond) {
		w.move(split[w.pick(len(split))], w.shards[w.pick(3)], w.shards[w.pick(3)], placement.Range(first, first+4000))
	}
}

type result struct {
	Key   string `json:"key,omitempty"`
	ETag  string `json:"etag"`
	Value string `json:"value"`
	Rows  []result
}

func resultsOf(r response) []result {
	var answer struct{ Results []result }
	_ = json.Unmarshal([]byte(r.body), &answer) // A refusal has none.
	return answer.Results
}

// post sends a lone get as a GET, which takes no lock.
func (w *world) post(body []byte) (int, []byte, error) {
	var request struct {
		Operations []struct{ Op, Space, Key string }
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return 0, nil, err
	}
	if o := request.Operations[0]; len(request.Operations) == 1 && o.Op == "get" {
		r := w.ask(http.MethodGet, "/kv/v1/"+o.Space+"/"+o.Key, "")
		if r.status == http.StatusNotFound {
			r = response{status: http.StatusOK}
		}
		answer, err := json.Marshal(map[string]any{"results": []result{{ETag: r.tag, Value: r.body}}})
		return r.status, answer, err
	}
	r := w.ask(http.MethodPost, "/kv/txn", string(body))
	return r.status, []byte(r.body), nil
}

const accounts, balance = 8, 100

func put(space, key, value string) string {
	return fmt.Sprintf(`{"op":"put","space":%q,"key":%q,"value":%q}`, space, key, value)
}

func get(space, key string) string {
	return fmt.Sprintf(`{"op":"get","space":%q,"key":%q}`, space, key)
}

func (w *world) openBank() {
	var puts []string
	for i := range accounts {
		puts = append(puts, put("bank", strconv.Itoa(i), strconv.Itoa(balance)))
	}
	w.want(w.run(puts...), http.StatusOK)
}

func (w *world) transfer(context.Context) {
	from := w.pick(accounts)
	names := []string{strconv.Itoa(from), strconv.Itoa((from + 1 + w.pick(accounts-1)) % accounts)}
	var puts []string
	amount := 1 + w.pick(20)
	for i, r := range resultsOf(w.run(get("bank", names[0]), get("bank", names[1]))) {
		has, _ := strconv.Atoi(r.Value) // The audit finds a missing account.
		puts = append(puts, fmt.Sprintf(`{"op":"put","space":"bank","key":%q,"value":"%d","if_match":%q}`, names[i], has+amount*(2*i-1), r.ETag))
	}
	w.run(puts...)
	w.pause(100 * time.Millisecond)
}

// audit reports whether it could read the bank.
func (w *world) audit() bool {
	results := resultsOf(w.run(`{"op":"scan","space":"bank","prefix":""}`))
	if len(results) == 0 {
		return false
	}
	sum := 0
	for _, row := range results[0].Rows {
		has, _ := strconv.Atoi(row.Value) // The sum shows it.
		sum += has
	}
	if sum != accounts*balance || len(results[0].Rows) != accounts {
		w.t.Errorf("the bank has %d: %v", sum, results[0].Rows)
	}
	return true
}

func TestListsAndABankThroughMovesAndKills(t *testing.T) {
	first := seeds.Of(t)
	committed := 0
	count := rounds(3, 1000)
	for seed := first; seed < first+uint64(count) && !t.Failed(); seed++ {
		withWorld(t, seed, farApart, func(w *world) {
			var lists txntest.Workload
			w.openBank()
			w.stormy.Store(true)
			during(func() {
				var clients sync.WaitGroup
				for client := range uint64(3) {
					clients.Go(func() {
						random := rand.New(rand.NewPCG(seed, client+1))
						for range 30 {
							lists.Step(random, w.post)
						}
					})
				}
				clients.Wait()
			}, w.transfer, w.transfer, w.changeLeaders, w.moveKeys, func(ctx context.Context) {
				w.audit()
				sleep.For(ctx, time.Second)
			})
			w.stormy.Store(false)
			time.Sleep(5 * time.Second) // Late copies arrive, and take their turns.
			w.settle()
			if err := errors.Join(lists.Check(w.post)); err != nil || !w.audit() {
				w.t.Errorf("VARVE_SEED=%d: %v", seed, err)
			}
			committed += lists.Committed()
		})
	}
	if t.Logf("%d appends in %d runs", committed, count); committed < 10*count {
		t.Error("too few transactions have committed")
	}
}

func TestAKillAtEachStep(t *testing.T) {
	faults := map[string]func(*shard){"kill": (*shard).kill, "depose": func(s *shard) { s.depose(3 * time.Second) }}
	seed := seeds.Of(t)
	trial := func(fault string, victim int, at int64) (steps int64) {
		seed++
		withWorld(t, seed, farApart, func(w *world) {
			var taken atomic.Int64
			w.on(func(string, placement.Number) error {
				if taken.Add(1) == at {
					faults[fault](w.shards[victim])
				}
				return nil
			})
			r := w.run(put("one", "k", "v"), put("two", "k", "v"), put("three", "k", "v"))
			w.settle()
			w.on(nil)
			steps = taken.Load()
			var found []int
			for _, space := range []string{"one", "two", "three"} {
				found = append(found, w.ask(http.MethodGet, "/kv/v1/"+space+"/k", "").status)
			}
			if len(slices.Compact(slices.Clone(found))) > 1 || r.status == http.StatusOK && found[0] != http.StatusOK {
				w.t.Errorf("%s of shard %d at step %d: the response is %d, and the keys are %v", fault, victim+1, at, r.status, found)
			}
		})
		return steps
	}
	steps := trial("kill", 0, 0)
	if steps != 20 {
		t.Fatalf("a transaction over three shards has %d steps", steps)
	}
	for range rounds(1, 100) {
		for fault := range faults {
			for at := range 3 * steps {
				trial(fault, int(at%3), 1+at/3)
			}
		}
	}
}

func TestBackupsUnderLoadHaveWholeTransactions(t *testing.T) {
	withWorld(t, seeds.Of(t), farApart, func(w *world) {
		w.openBank()
		w.on(func(step string, _ placement.Number) error {
			if step == "before resolve" {
				w.pause(400 * time.Millisecond)
			}
			return nil
		})
		var backups [][3][]*kv.Batch
		during(func() {
			for len(backups) < rounds(12, 200) {
				w.pause(time.Second)
				release, err := w.shards[0].leading().handler.Commits().Hold(w.life, []placement.Number{1, 2, 3})
				if err != nil {
					continue
				}
				var backup [3][]*kv.Batch
				for i, s := range w.shards {
					backup[i] = s.checkpoint()
					w.pause(time.Second)
				}
				if w.pick(4) == 0 { // The hold has to notice that.
					w.shards[2].depose(time.Second)
					w.pause(2 * time.Second)
					backup[2] = w.shards[2].checkpoint()
				}
				if release() == nil {
					backups = append(backups, backup)
				}
			}
		}, w.transfer, w.transfer, w.transfer, w.transfer)
		w.settle()
		for _, backup := range backups {
			for i, s := range w.shards {
				s.restore(backup[i])
			}
			w.settle()
			if !w.audit() {
				w.t.Error("the restored bank cannot be read")
			}
			w.settle()
		}
	})
}

func TestCommitTimesFollowRealTimeAndTheSerialOrder(t *testing.T) {
	withWorld(t, seeds.Of(t), [3]time.Duration{20 * time.Millisecond, 0, -20 * time.Millisecond}, func(w *world) {
		timed := func(operations string) (at string, results []result) {
			r := w.ask(http.MethodPost, "/kv/txn", `{"commit_wait":true,"operations":[`+operations+`]}`)
			var answer struct{ Time string }
			if err := json.Unmarshal([]byte(r.body), &answer); err != nil || answer.Time == "" {
				w.t.Errorf("no time in %d %s", r.status, r.body)
			}
			return answer.Time, resultsOf(r)
		}
		spaces := []string{"one", "two", "three"}
		last := ""
		for i := range 30 { // They have no key in common.
			at, _ := timed(put(spaces[w.pick(3)], fmt.Sprint("a", i), "") + "," + put(spaces[w.pick(3)], fmt.Sprint("b", i), ""))
			if at <= last {
				w.t.Errorf("%s follows %s", at, last)
			}
			last = at
		}
		var times, seen [12]string
		var all sync.WaitGroup
		for i := range times {
			all.Go(func() {
				at, results := timed(get("one", "k") + "," + put("one", "k", strconv.Itoa(i)) + "," + put(spaces[i%3], "l", ""))
				if times[i] = at; len(results) > 0 {
					seen[i] = results[0].Value
				}
			})
		}
		all.Wait()
		for i, value := range seen {
			if before, err := strconv.Atoi(value); err == nil && times[before] >= times[i] {
				w.t.Errorf("the transaction of %s has read that of %s", times[i], times[before])
			}
		}
		w.offset.Store(int64(-21 * time.Millisecond))
		w.want(w.ask(http.MethodPost, "/kv/txn", `{"commit_wait":true,"operations":[]}`), 503, "commit_wait is refused", "21ms from the median")
		w.want(w.run(put("one", "k", ""), put("two", "k", "")), http.StatusOK)
	})
}
