package redisdb

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/redisdb/effect"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

func TestFieldsExpireWithAndWithoutARead(t *testing.T) {
	for _, active := range []bool{false, true} {
		s, events := newSession(t, Options{}), ""
		s.script("hset h a 1 b 2 c 3\nhpexpire h 10 fields 2 a x -> *2 :1 :-2\nhpexpire h 20 fields 2 b c")
		s.SetHooks(Hooks{Notify: func(class byte, event string, _ []byte) { events += fmt.Sprintf("%c:%s ", class, event) }})
		for _, step := range []struct {
			millis        int64
			reply, events string
		}{{10, "*3 a b c", ""}, {1, "*2 b c", "h:hexpired "}, {10, "*0", "h:hexpired g:del "}} {
			events = ""
			if s.Stamp.Now += step.millis; active {
				s.settle()
			} else {
				s.Exists([]byte("h"), s.Stamp)
			}
			if events != step.events {
				t.Errorf("active %v: events %q, want %q", active, events, step.events)
			}
			s.script("hkeys h -> " + step.reply)
		}
		if stats := s.Stats(); stats.ExpiredFields != 3 || stats.ExpiringHashes != 0 {
			t.Errorf("%+v", stats)
		}
		s.checkReplica()
	}
}

func TestDeadlinesTravelWithTheirHash(t *testing.T) {
	for _, fields := range []int{2, 3000} {
		s, d := newSession(t, Options{}), newDisk(t)
		s.repeat(fields, "hsetex old px 50 fields 1 # v")
		s.script("hset old 0 stays\nrename old h\ncopy h g")
		batch, err := s.Export(nil, []byte("h"), s.Stamp)
		must(t, err)
		batch, err = s.Export(batch, []byte("g"), s.Stamp)
		must(t, err)
		replica, shard, effects := newSession(t, Options{}), newSession(t, Options{}), s.TakeEffects()
		must(t, errors.Join(replica.Apply(effects), shard.Import(batch, 0, s.Stamp)))
		d.checkpoint(effects)
		for _, other := range []*session{s, replica, shard, d.open(Options{})} {
			other.script("hpttl h fields 2 0 1 -> *2 :-1 :50\nhpttl g fields 1 1 -> *1 :50")
			other.Stamp.Now += 51
			if other.settle(); other.Stats().ExpiredFields != 2*int64(fields-1) {
				t.Errorf("%d of twice %d fields expired", other.Stats().ExpiredFields, fields)
			}
			other.script("hgetall h -> *2 0 stays\nhgetall g -> *2 0 stays")
			other.drain()
		}
	}
}

func TestNoCommandPaysForAllDueFields(t *testing.T) {
	s := newSession(t, Options{})
	s.repeat(5000, "hsetex h px 1 fields 1 # 7")
	s.script("copy h all\nhset h live v\nhpexpire h 2 fields 4 1 2 3 4\nrpush l h")
	s.Stamp.Now += 3
	s.TakeEffects()
	s.script(`
		exists all -> :0
		hlen h -> :1
		hget h 1 -> $-1
		hgetall h -> *2 live v
		hscan h 0 count 9999 novalues -> *2 0 *1 live
		hrandfield h 5 -> *1 live
		sort l by nosort get *->2 -> *1 $-1
		hincrby h 3 1 -> :1
		httl h fields 2 3 4 -> *2 :-1 :-2
		hdel h 3 -> :1`)
	if i, _, _ := s.Inspect([]byte("h"), "", 0); i.Size != 1 || len(i.Elements) > 1 {
		t.Errorf("the browser gets %d of %d fields", len(i.Elements), i.Size)
	}
	if s.EffectBytes() > 12_000 || !s.Tick(s.Stamp) {
		t.Errorf("the commands have logged %d bytes", s.EffectBytes())
	}
	s.script("hrandfield h -2 -> *2 live live")
	s.drain()
}

func TestFieldsOnDiskExpire(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		options := Options{MaxMemory: 20_000}
		o := newOverflowing(t, options)
		o.repeat(600, "hsetex h# ex 100 fields 1 f v")
		if o.settle(); restarts {
			o.start(options, true)
		}
		if o.settle(); o.Stats().Stored < 500 {
			t.Fatalf("only %d hashes have left memory", o.Stats().Stored)
		}
		o.script("hpersist h7 fields 1 f -> *1 :1")
		o.Stamp.Now += 100_001
		for range 8 {
			o.settle()
		}
		o.script("dbsize -> :1\nhget h7 f -> v")
	}
}

func TestTheCellOfADeadline(t *testing.T) {
	s := newSession(t, Options{})
	s.script("hsetex h pxat 16777216 fields 1 f v")
	e, got := s.find([]byte("h")), ""
	s.collection(&e).cells(func(cell, value []byte) { got += fmt.Sprintf("%x=%x ", cell, value) })
	if got != "66=76 ffd31b8ef607a9c05ce4920166=0000000100000000 " {
		t.Errorf("the cells are %s", got)
	}
	for _, command := range []string{"hset h", "hsetnx h", "hincrby h", "hsetex h fields 1"} {
		if s.exec(memorytest.Args(append(strings.Fields(command), deadlineMark+"f", "1")...)) != Failed {
			t.Errorf("%s takes the mark", command)
		}
	}
	var w effect.Writer // A deadline whose field is lost costs no other field.
	w.Append(effect.AddCell, []byte("h"), 0, []byte(deadlineMark+"lost"), appendInt64(nil, 1))
	must(t, s.Apply(w.Take()))
	s.script("hgetall h -> *2 f v")
	s.drain()
}

func TestAnEditKeepsTheDeadline(t *testing.T) {
	s := newSession(t, Options{})
	s.script("hsetex h pxat 2000000 fields 1 f v")
	must(t, s.Edit([]byte("h"), Edit{Op: SetElement, Type: "hash", Name: []byte("f"), Old: []byte("v"), Value: []byte("w")}))
	i, _, err := s.Inspect([]byte("h"), "", 0)
	if must(t, err); len(i.Elements) != 1 || string(i.Elements[0].Value) != "w" || i.Elements[0].Expires != 2_000_000 {
		t.Errorf("%+v", i.Elements)
	}
}
