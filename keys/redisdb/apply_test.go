package redisdb

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

// A replica with another clock, seed and limit gets only effects, and so do the rows.
// The leader expires, evicts, and restarts from the rows without loading them first.
//
//test:unraced
func TestEffectsReproduceTheKeyspace(t *testing.T) {
	const roundCommands = 500
	commands := seeds.Count(t, "VARVE_COMMANDS", 40_000, 1_000_000)
	seed := seeds.Of(t)
	random, generator, d := rand.New(rand.NewPCG(seed, 1)), memorytest.NewGenerator(seed, false), newDisk(t)
	replica := newSession(t, Options{HashSeed: 7, MaxMemory: 1, Eviction: AllKeysRandom})
	replica.setStamp(Stamp{Now: 1 << 60, Seed: 9})
	now, expired, evicted := int64(1000), int64(0), int64(0)
	for round := range commands / roundCommands {
		leader := d.open(Options{
			HashSeed: random.Uint64(), MaxMemory: 40_000 * random.Int64N(6), Eviction: Eviction(random.IntN(8)), LargeElements: round % 3,
		})
		leader.Other = leader.DB
		leader.SetMeta(strconv.Itoa(round%2), [][]byte{nil, {}, []byte("code")}[round%3])
		if generator.Refocus(); round%20 == 19 {
			leader.Flush()
		}
		for range roundCommands {
			now += random.Int64N(3)
			leader.Stamp.Now = now
			leader.execChecked(generator.Next())
			if random.IntN(50) == 0 {
				_, err := leader.Warm(2)
				must(t, err)
				leader.Tick(leader.Stamp)
			}
			effects := leader.TakeEffects()
			must(t, cmp.Or(replica.Apply(effects), d.fold.Add(effects)))
			if random.IntN(100) == 0 {
				d.checkpoint(nil)
			}
		}
		d.checkpoint(nil)
		restarted := d.open(Options{})
		for _, other := range []*session{replica, restarted} {
			if leader.Stats().Keys != other.Stats().Keys || leader.digest() != other.digest() {
				t.Fatalf("round %d: a copy differs (the replica: %v)", round, other == replica)
			}
		}
		expired, evicted = expired+leader.stats.expired, evicted+leader.stats.evicted
		leader.drain()
		leader.Close()
		restarted.Close()
	}
	if t.Logf("%d keys expired, %d were evicted", expired, evicted); expired == 0 || evicted == 0 {
		t.Error("the run must expire and evict")
	}
	d.rows('k')
	d.rows('e')
	replica.drain()
	if d.checkpoint(replica.TakeEffects()); len(d.rows('k'))+len(d.rows('e')) != 0 {
		t.Error("rows outlive their keys")
	}
}

// execChecked fails the test if a refused command changes anything.
func (s *session) execChecked(args [][]byte) {
	size, removed := s.EffectBytes(), s.stats.expired+s.stats.expiredFields+s.stats.evicted
	if s.exec(args) == Failed && s.EffectBytes() != size && removed == s.stats.expired+s.stats.expiredFields+s.stats.evicted {
		s.t.Fatalf("%q was refused but had effects", args)
	}
}

const everyType = `
	set s v px 1
	rpush l a b
	sadd t m
	zadd z 1.5 m
	hset h f v
	xadd x 1-2 f v
	xgroup create x g 0
	xreadgroup group g c streams x >`

func TestGoldenCells(t *testing.T) {
	s := newSession(t, Options{})
	s.script(everyType)
	const id, zero, one, now = "00000000000000010000000000000002", "0000000000000000", "0100000000000000", "40420f0000000000"
	for key, want := range map[string]string{
		"l": "8000000000000000=61 8000000000100000=62 ",
		"t": "6d= ",
		"z": "6d=000000000000f83f ",
		"h": "66=76 ",
		"x": "65" + id + "=01660176 73=" + id + zero + zero + one + " 670167=" + id + one + " 63016763=" + now + " 700167" + id + "=" + now + one + "63 ",
	} {
		e, got := s.find([]byte(key)), ""
		s.collection(&e).cells(func(cell, value []byte) { got += fmt.Sprintf("%x=%x ", cell, value) })
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", key, got, want)
		}
	}
	if got := s.movedDump("h"); got != sealDump("\x04\x01f\x01v") {
		t.Errorf("a move gave %q", got)
	}
}

func (s *session) dump(key string) string {
	s.do("dump " + key)
	_, payload, _ := strings.Cut(string(s.Reply.Buf), "\r\n")
	return strings.TrimSuffix(payload, "\r\n")
}

// movedDump returns the payload in which a key moves between shards.
func (s *session) movedDump(key string) string {
	e := s.find([]byte(key))
	return string(s.appendDump(nil, &e))
}

func sealDump(body string) string {
	body = "VRV\x01" + body
	return string(binary.LittleEndian.AppendUint64([]byte(body), xxh3.HashString(body)))
}

func TestRestoreUndoesDump(t *testing.T) {
	from, to := newSession(t, Options{}), newSession(t, Options{})
	from.script(everyType)
	for _, key := range strings.Fields("s l t z h x") {
		to.exec(memorytest.Args("restore", key, strconv.Itoa(countTrue(key == "s")), from.dump(key), "idletime", "30"))
	}
	to.script("object idletime h -> :30")
	if to.exec(memorytest.Args("restore", "k", "0", strings.Replace(from.dump("s"), "v", "w", 1))) != Failed {
		t.Error("a changed payload was restored")
	}
	if from.digest() != to.digest() {
		t.Error("the restored keys differ")
	}
}

// checkReplica compares the session with a replica of all its effects, and then drains it.
func (s *session) checkReplica() {
	replica := newSession(s.t, Options{HashSeed: 1})
	if must(s.t, replica.Apply(s.TakeEffects())); replica.digest() != s.digest() {
		s.t.Fatal("the replica differs")
	}
	s.drain()
}

func FuzzCommands(f *testing.F) {
	generator := memorytest.NewGenerator(1, false)
	for range 30 {
		var script []byte
		for generator.Refocus(); len(script) < 600; script[len(script)-1] = ';' {
			for _, arg := range generator.Next() {
				script = append(append(script, arg...), ' ')
			}
		}
		f.Add(string(script))
	}
	f.Fuzz(func(t *testing.T, script string) {
		s := newSession(t, Options{MaxMemory: 1 << 20})
		s.CanBlock, s.Other = true, s.DB
		for command := range strings.SplitSeq(script, ";") {
			if args := memorytest.Args(strings.Split(command, " ")...); Lookup(args[0]) != nil {
				Lookup(args[0]).Keys(nil, args)
				s.execChecked(args)
			}
		}
		s.checkReplica()
	})
}

func FuzzRestore(f *testing.F) {
	seed := newSession(f, Options{})
	seed.script(everyType)
	for _, key := range strings.Fields("s l t z h x") {
		payload := seed.movedDump(key)
		f.Add(payload[len(dumpMagic) : len(payload)-checksumBytes])
	}
	f.Add("\x01\x08\x00\x00\x00\x00\x00\x00\x00\x00\x01a\x08\xff\xff\xff\xff\xff\xff\xff\xff\x01b") // a list at both ends of its positions
	f.Fuzz(func(t *testing.T, body string) {
		s := newSession(t, Options{})
		s.execChecked(memorytest.Args("restore", "k", "0", sealDump(body)))
		for command := range strings.SplitSeq("lpush k a;rpush k b;zpopmin k;spop k;xadd k * f v;xinfo stream k full;xautoclaim k g d 0 0;xgroup destroy k g", ";") {
			s.do(command)
		}
		s.checkReplica()
	})
}

func FuzzEffects(f *testing.F) {
	seed := newSession(f, Options{})
	seed.script(everyType + "\nappend s x\nxgroup destroy x g\nlpop l\ndel s h")
	f.Add(seed.TakeEffects())
	f.Fuzz(func(t *testing.T, effects []byte) {
		s := newSession(t, Options{})
		if applied, folded := s.Apply(effects), newDisk(t).fold.Add(effects); applied == nil && folded != nil {
			t.Errorf("only the fold refuses the effects: %v", folded)
		}
		s.drain()
	})
}
