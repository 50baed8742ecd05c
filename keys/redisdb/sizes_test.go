package redisdb

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

func TestCappedStreamsEndABlockAtItsBytes(t *testing.T) {
	for size, want := range map[int]string{10_000: ":10", 1100: ":12", 1: ":90"} {
		s := newSession(t, Options{})
		s.repeat(90, "xadd s maxlen ~ 10 * f "+strings.Repeat("v", size))
		s.script("xlen s -> " + want)
	}
}

func TestSmallCollectionsComeInOrderAndInOnePage(t *testing.T) {
	s, d, want := newSession(t, Options{}), newDisk(t), "*512"
	s.repeat(512, "hset h # v")
	s.repeat(512, "sadd t #")
	for i := range 512 {
		want += fmt.Sprint(" ", i)
	}
	d.checkpoint(s.TakeEffects())
	for _, db := range []*session{s, d.open(Options{})} {
		db.script("hkeys h -> " + want + "\nhscan h 0 novalues -> *2 0 " + want + "\nsscan t 0 -> *2 0 " + want)
	}
}

//test:unraced
func TestLargeBitmaps(t *testing.T) {
	bit := 1<<32 - 1
	if !seeds.Long() {
		bit = 1 << 29
	}
	s, d := newSession(t, Options{}), newDisk(t)
	if s.script(fmt.Sprintf("setbit b %d 1\nbitop or c b b\ndel b", bit)); s.EffectBytes() > 2*bitBlockBytes {
		t.Errorf("the commands log %d bytes", s.EffectBytes())
	}
	d.checkpoint(s.TakeEffects())
	s.drain()
	d.open(Options{}).script(fmt.Sprintf("bitpos c 1 -9 -> :%d\nappend c x -> -%s", bit, errStringSize))
}

func TestAStringGrowsInPlace(t *testing.T) {
	s, moves := newSession(t, Options{}), 0
	s.script("setrange k 300000 x")
	for range 100 {
		before := s.find([]byte("k")).ref
		s.script("append k " + strings.Repeat("v", 20_000))
		moves += countTrue(s.find([]byte("k")).ref != before)
	}
	if s.script("getrange k 300000 300001 -> xv\nbitcount k -> :10000004"); moves > 4 {
		t.Errorf("the string has moved %d times", moves)
	}
	s.script("set k " + strings.Repeat("v", 310_000) + "\nset k " + strings.Repeat("v", 300_000) + " ex 9")
	s.script("setbit k 2500000 1\npersist k\nsetbit k 2500800 1\nbitcount k 300000 -> :2")
	s.checkReplica()
}

// BenchmarkGrowth adds to a key until it is large, and begins anew. # is the step times a factor.
func BenchmarkGrowth(b *testing.B) {
	for _, c := range []struct {
		command       string
		steps, factor int
	}{{"append k " + strings.Repeat("v", 1000), 4000, 0}, {"setbit k # 1", 2000, 8 << 12}, {"pfadd k #", 1000, 1}, {"pfadd k #", 20_000, 1}, {"bitop or k b b", 1, 0}} {
		b.Run(fmt.Sprint(strings.Fields(c.command)[0], c.steps), func(b *testing.B) {
			s, logged := newSession(b, Options{}), 0
			s.script("setbit b 64000000 1")
			commands := make([][][]byte, c.steps)
			for i := range commands {
				commands[i] = memorytest.Args(strings.Fields(strings.Replace(c.command, "#", fmt.Sprint(i*c.factor), 1))...)
			}
			for i := 0; b.Loop(); i = (i + 1) % c.steps {
				if i == 0 {
					s.do("del k")
				}
				s.exec(commands[i])
				logged += len(s.TakeEffects())
			}
			b.ReportMetric(float64(logged)/float64(b.N), "logged-B/op")
		})
	}
}
