package redisdb

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/redisdb/rows"
)

// overflowing is a session with a log, whose checkpoints only the test makes.
type overflowing struct {
	*session
	disk   *disk
	source *rows.Source
	log    [][]byte
	folded int
}

func newOverflowing(t *testing.T, options Options) *overflowing {
	o := &overflowing{disk: newDisk(t)}
	if o.source = rows.NewSource(o.disk.store, testPrefix); options.Ordered {
		o.source, o.disk.fold = rows.NewOrderedSource(o.disk.store, testPrefix), rows.NewOrderedFold(testPrefix)
	}
	o.start(options, true)
	return o
}

func (o *overflowing) start(options Options, overflows bool) {
	if o.session != nil {
		o.foldAll()
		o.Close()
	}
	o.session = newSession(o.disk.t, options)
	o.Other = o.DB
	must(o.t, o.Attach(o.source, overflows))
}

func (o *overflowing) commit() {
	if effects := o.TakeEffects(); effects != nil {
		o.log = append(o.log, slices.Clone(effects))
		o.Logged(uint64(len(o.log)))
	}
}

func (o *overflowing) fold(upTo int) {
	o.disk.checkpoint(slices.Concat(o.log[o.folded:upTo]...))
	clear(o.log[o.folded:upTo])
	o.folded = upTo
}

func (o *overflowing) foldAll() {
	o.commit()
	o.fold(len(o.log))
	o.Checkpointed(uint64(o.folded))
}

// settle removes all expired keys, and drops what exceeds the limit.
func (o *overflowing) settle() {
	o.foldAll()
	_, err := o.Warm(math.MaxInt)
	must(o.t, err)
	for more := true; more; {
		more = o.Tick(o.Stamp)
		if s := o.BeginSweep(o.Stamp); s != nil {
			s.Read()
			more = o.EndSweep(s, o.Stamp) || more
		}
	}
}

// unordered returns the lines of the reply, sorted: a loaded collection may have another order.
func (s *session) unordered() string {
	lines := strings.Split(string(s.Reply.Buf), "\r\n")
	slices.Sort(lines)
	return strings.Join(lines, " ")
}

func (s *session) scanAll(count int) (keys []string) {
	for cursor := "0"; ; {
		s.do(fmt.Sprint("scan ", cursor, " count ", count))
		_, rest, _ := strings.Cut(string(s.Reply.Buf), "\r\n")
		cursor, rest = cutBulk(rest)
		for _, rest, _ = strings.Cut(rest, "\r\n"); rest != ""; {
			var key string
			key, rest = cutBulk(rest)
			keys = append(keys, key)
		}
		if cursor == "0" {
			slices.Sort(keys)
			return keys
		}
	}
}

func cutBulk(text string) (bulk, rest string) {
	head, rest, _ := strings.Cut(text, "\r\n")
	n, _ := strconv.Atoi(head[1:])
	return rest[:n], rest[n+2:]
}

// listAll goes on behind a row or behind the page, by turns.
func (s *session) listAll(prefix string) (listed []string) {
	for after, turn := []byte(nil), 0; ; turn++ {
		page, err := s.List([]byte(prefix), after, s.Stamp)
		must(s.t, err)
		if after = page.Next; turn%2 == 0 && len(page.Rows) > 2 {
			page.Rows, after = page.Rows[:2], page.Rows[1].After
		}
		for _, row := range page.Rows {
			listed = append(listed, fmt.Sprintf("%s\x00=%x@%d", row.Key, row.Bytes, row.Expires))
		}
		if after == nil {
			return listed
		}
	}
}

// The replies of these commands depend on chance, on the layout of memory, or on times that are not logged.
var unrepeatable = strings.Fields("spop srandmember hrandfield zrandmember randomkey scan hscan sscan zscan object dump dbsize xinfo")

// A DB with room for a few keys answers as one without a limit. Checkpoints lag, reads without
// the lock go stale, the overflow is turned off and on, and the DB restarts.
func TestOverflowChangesNoAnswer(t *testing.T) {
	const roundCommands = 400
	commands := seeds.Count(t, "VARVE_COMMANDS", 16_000, 1_000_000)
	seed := seeds.Of(t)
	for _, ordered := range []bool{false, true} {
		random, generator := rand.New(rand.NewPCG(seed, 2)), memorytest.NewGenerator(seed, false)
		options := Options{HashSeed: 3, Ordered: ordered}
		subject, model := newOverflowing(t, options), newSession(t, Options{NoEffects: true})
		model.Other = model.DB
		var drops, expired int64
		for round := range commands / 2 / roundCommands {
			overflows := random.IntN(5) > 0
			if generator.Refocus(); random.IntN(3) == 0 {
				drops, expired = drops+subject.stats.drops, expired+subject.stats.expired
				subject.start(options, overflows)
			}
			subject.SetLimit(random.Int64N(8000)*int64(countTrue(overflows)), NoEviction)
			_, err := subject.Warm(math.MaxInt * countTrue(overflows))
			must(t, err)
			subject.SetOverflow(subject.source, overflows)
			subject.compareCommands(model, generator, random, roundCommands)
			subject.compareKeys(model, round)
		}
		for model.Tick(model.Stamp) {
		}
		if subject.digest() != model.digest() {
			t.Error("the keys differ at the end")
		}
		if t.Logf("%d keys were dropped, %d expired", drops, expired); drops == 0 || expired == 0 {
			t.Error("the run must drop and expire")
		}
		subject.do("flushdb")
		if subject.foldAll(); len(subject.disk.rows('k'))+len(subject.disk.rows('o'))+len(subject.disk.rows('x')) != 0 {
			t.Error("rows outlive their keys")
		}
	}
}

func (o *overflowing) compareCommands(model *session, generator *memorytest.Generator, random *rand.Rand, count int) {
	var fetch Fetch
	var sweep *Sweep
	for range count {
		model.Stamp.Now += random.Int64N(3)
		o.Stamp.Now = model.Stamp.Now
		args := generator.Next()
		if random.IntN(30) == 0 {
			args = memorytest.Args("pexpire", string(args[len(args)/2]), strconv.Itoa(random.IntN(300)))
		} else if random.IntN(1000) == 0 {
			args = memorytest.Args("flushdb")
		}
		if cmd := Lookup(args[0]); !slices.Contains(unrepeatable, cmd.Name) {
			o.compareCommand(model, args)
		}
		o.Request(&fetch, []byte([]string{"string", "counter", "hash", "list", "set", "zset", "stream"}[random.IntN(7)]+strconv.Itoa(random.IntN(3))))
		switch random.IntN(24) {
		case 0, 1, 2:
			o.fold(o.folded + random.IntN(len(o.log)-o.folded+1))
		case 3, 4, 5:
			o.Checkpointed(uint64(o.folded))
		case 6, 7:
			fetch.Read()
		case 8:
			fetch.Release()
		case 9:
			o.Tick(o.Stamp)
		case 10, 11:
			if sweep != nil {
				o.EndSweep(sweep, o.Stamp)
			}
			if sweep = o.BeginSweep(o.Stamp); sweep != nil {
				sweep.Read()
			}
		case 12: // a transaction: its effects wait
		default:
			o.commit()
		}
	}
	if fetch.Release(); sweep != nil {
		o.EndSweep(sweep, o.Stamp)
	}
}

// expireFields looks up the hashes with overdue fields. Until then, lists of keys have those without a live field.
func (o *overflowing) expireFields(model *session) {
	model.setStamp(model.Stamp)
	for _, c := range slices.Clone(model.timers.hashes) {
		for c.exists() && c.hasOverdue() {
			key := slices.Clone(model.arena.Name(c.owner))
			o.Exists(key, o.Stamp)
			model.Exists(key, model.Stamp)
		}
	}
}

func (o *overflowing) compareCommand(model *session, args [][]byte) {
	if string(args[0]) == "keys" {
		o.expireFields(model)
	}
	if o.exec(args); strings.HasPrefix(string(o.Reply.Buf), "-OOM") && strings.Contains(o.replied(), "a collection has to fit") {
		return
	}
	if model.exec(args); o.unordered() != model.unordered() {
		o.t.Fatalf("%.300q: got %.500q, want %.500q", args, o.Reply.Buf, model.Reply.Buf)
	}
}

func (o *overflowing) compareKeys(model *session, round int) {
	o.expireFields(model)
	got, want := o.listAll(""), model.listAll("")
	if slices.Sort(want); o.order == nil {
		slices.Sort(got)
	}
	if !slices.Equal(got, want) {
		o.t.Fatalf("round %d: List gives %.80q, want %.80q", round, got, want)
	}
	keys := model.scanAll(10)
	if o.order == nil {
		if got := o.scanAll(1 + round%4); !slices.Equal(got, keys) {
			o.t.Fatalf("round %d: SCAN gives %q, want %q", round, got, keys)
		}
	}
	o.compareCommand(model, memorytest.Args("keys", "*"))
	if o.do("randomkey"); len(keys) > 0 {
		if key, _ := cutBulk(string(o.Reply.Buf)); !slices.Contains(keys, key) {
			o.t.Fatalf("round %d: RANDOMKEY gives %q", round, key)
		}
	}
	if o.settle(); o.do("dbsize") != fmt.Sprint(":", len(keys)) {
		o.t.Fatalf("round %d: DBSIZE is %s, want %d", round, o.replied(), len(keys))
	}
	o.foldAll()
	expiring := 0
	for _, key := range keys {
		model.exec(memorytest.Args("pttl", key))
		expiring += countTrue(model.replied() != ":-1")
	}
	if indexed := len(o.disk.rows('x')); indexed != expiring*countTrue(o.Overflows()) {
		o.t.Fatalf("round %d: %d keys expire, and the index has %d", round, expiring, indexed)
	}
}

func (o *overflowing) fill(keys int) {
	for i := range keys {
		o.script(fmt.Sprintf("set key%04d %0100d", i, i))
		if i%50 == 0 {
			o.foldAll()
		}
	}
	o.settle()
}

func TestOverflowEndsOnlyWhenTheKeysFit(t *testing.T) {
	options := Options{MaxMemory: 40_000}
	o := newOverflowing(t, options)
	o.fill(1000)
	o.start(options, false)
	o.settle()
	o.script("set more 1 -> -OOM ...\nstrlen key0000 -> :100\nstrlen key0999 -> :100\ndbsize -> :1000")
	if used := o.used(); used > options.MaxMemory+1000 {
		t.Errorf("%d bytes are in memory", used)
	}
	for i := range 900 {
		o.script(fmt.Sprintf("del key%04d -> :1", i))
	}
	for range 3 {
		o.settle()
	}
	if o.script("set more 1\ndbsize -> :101"); o.Overflows() || o.keys.Len() != 101 {
		t.Errorf("the overflow goes on, with %d keys in memory", o.keys.Len())
	}
}

func TestOverflowBoundsACollection(t *testing.T) {
	o := newOverflowing(t, Options{MaxMemory: 10_000})
	o.script("rpush l a " + strings.Repeat("x", 20_000) + "\nrpush l b -> -OOM the memory limit is reached: a collection has to fit ...")
	o.settle()
	o.script("llen l -> :2\nset other 1\nlmove l m left left\nlmove m l left left -> -OOM ...\nrpop l\nrpush l b -> :1")
}

func TestOverflowSortsByDroppedKeys(t *testing.T) {
	o := newOverflowing(t, Options{MaxMemory: 2000})
	o.script("rpush l 0003 0001 0002")
	o.fill(100)
	o.script(fmt.Sprintf("sort l by key* get key* limit 0 1 -> *1 %0100d", 1))
}

func TestListRefusesTheCursorOfAnotherOrder(t *testing.T) {
	first, second := newSession(t, Options{HashSeed: 1}), newSession(t, Options{HashSeed: 2})
	for i := range 3 * pageValuesMax {
		first.do(fmt.Sprint("set k", i, " v"))
	}
	if all, some := first.listAll(""), first.listAll("k29"); len(all) != 3*pageValuesMax || len(some) != 111 {
		t.Errorf("%d keys were listed, and %d with a prefix", len(all), len(some))
	}
	page, err := first.List(nil, nil, first.Stamp)
	must(t, err)
	for _, after := range []string{string(page.Next), "k1", "00"} {
		if _, err := second.List(nil, []byte(after), second.Stamp); !errors.Is(err, ErrCursor) {
			t.Errorf("after %q: %v", after, err)
		}
	}
}

func TestOrderFollowsRecordsThatMove(t *testing.T) {
	s, random := newSession(t, Options{Ordered: true, NoEffects: true}), rand.New(rand.NewPCG(seeds.Of(t), 0))
	for range 20_000 {
		key := fmt.Appendf(nil, "a/common/prefix/%d", random.IntN(3000))
		if s.Put(key, make([]byte, random.IntN(300)), 0); random.IntN(3) == 0 {
			s.Delete(key)
		}
	}
	for _, ref := range slices.Collect(s.keys.All) {
		e := s.view(ref)
		s.compact(&e)
	}
	if listed := s.listAll("a/"); len(listed) != s.keys.Len() || !slices.IsSorted(listed) {
		t.Errorf("%d of %d keys were listed, or not in order", len(listed), s.keys.Len())
	}
	s.drain()
}

func TestOverflowFindsKeysToDropAmongTopics(t *testing.T) {
	o := newOverflowing(t, Options{})
	for i := range 1000 {
		o.configure(fmt.Sprint("topic", i), DefaultTopicSettings())
	}
	o.foldAll()
	o.SetLimit(o.used()+100_000, NoEviction)
	for i := range 20 {
		o.script(fmt.Sprintf("set key%d %050000d", i, i))
		o.foldAll()
	}
}
