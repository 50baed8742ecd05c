package redisdb

import (
	"fmt"
	"strings"
	"testing"
)

const topicAndOthers = "xadd t 1-0 f a\nxgroup create t g 0\nset k v ex 100\nhset h f v\nxadd plain 1-0 f v"

func TestFlushdbSparesTopics(t *testing.T) {
	s := newSession(t, Options{})
	s.configure("t", DefaultTopicSettings())
	s.script(topicAndOthers + "\nflushdb -> +OK\nkeys * -> *1 t\nxreadgroup group g one streams t > -> *1 *2 t *1 *2 1-0 *2 f a")
	s.request.effectBytesMax = 20
	s.script("mset a 1 b 2 c 3\nflushdb -> -ERR this database has topics...\ndbsize -> :4")
	s.checkReplica()
}

func TestFlushdbSparesTopicsThatAreNotLoaded(t *testing.T) {
	first, d := newSession(t, Options{}), newDisk(t)
	first.configure("t", DefaultTopicSettings())
	first.script(topicAndOthers)
	d.checkpoint(first.TakeEffects())
	second := d.open(Options{})
	second.script("flushdb -> +OK")
	d.checkpoint(second.TakeEffects())
	d.open(Options{}).script("keys * -> *1 t\nxlen t -> :1")
}

func TestFlushdbSparesTopicsThatHaveOverflowed(t *testing.T) {
	o := newOverflowing(t, Options{})
	o.configure("t", DefaultTopicSettings())
	o.script(topicAndOthers)
	o.start(Options{}, true)
	o.script("flushdb -> -ERR this database has topics...\ndbsize -> :4")
	o.settle()
	o.script("flushdb -> +OK")
	o.start(Options{}, true)
	o.script("keys * -> *1 t\nxlen t -> :1")
}

func TestFlushdbEmptiesAnOverflowWithoutTopics(t *testing.T) {
	o := newOverflowing(t, Options{MaxMemory: 64 << 10})
	o.script("xadd plain 1-0 f v")
	for i := range 200 {
		o.script(fmt.Sprint("set k", i, " ", strings.Repeat("v", 1000)))
		o.settle()
	}
	o.start(Options{MaxMemory: 64 << 10}, true)
	o.script("flushdb -> +OK\ndbsize -> :0")
}
