//go:build e2e

package answers

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/model/memory"
	"github.com/varve-db/varve/model/memory/memorytest"
	"github.com/varve-db/varve/model/memory/reply"
)

const (
	roundCommands  = 1000
	differencesMax = 25
	// endChannel separates the notifications of one command from those of the next.
	endChannel = "end"
)

func TestSameAnswers(t *testing.T) {
	commands, _ := strconv.Atoi(os.Getenv("VARVE_COMMANDS"))
	for _, protocol := range []string{"2", "3"} {
		t.Run("RESP"+protocol, func(t *testing.T) {
			c := newComparison(t, protocol)
			generator := memorytest.NewGenerator(seeds.Of(t), true)
			for done := 0; done < cmp.Or(commands, 25_000) && len(c.differing) < differencesMax; done += roundCommands {
				began := time.Now()
				generator.Refocus()
				for range roundCommands {
					c.run(generator.Next())
				}
				c.readEverything()
				c.compare(began)
			}
			t.Logf("replies: %v; %d were refusals", c.agreed, c.refusals)
		})
	}
}

func TestSameCommandTable(t *testing.T) {
	redis := dial(t, startRedis(t))
	for _, parent := range memory.Commands() {
		for _, cmd := range append([]*memory.Command{parent}, parent.Subcommands...) {
			info := redis.do("command", "info", cmd.Name).items[0].items
			got := fmt.Sprintln(cmd.Arity, cmd.Flags.Names(), cmd.FirstKey, cmd.LastKey, cmd.KeyStep, cmd.Categories, len(cmd.Subcommands))
			want := fmt.Sprintln(info[1].text, info[2].texts(), info[3].text, info[4].text, info[5].text, info[6].texts(), len(info[9].items))
			if got != want {
				t.Errorf("%s:\n got %swant %s", cmd.Name, got, want)
			}
		}
	}
}

// comparison runs a round of commands here first, then in Redis as one pipeline.
type comparison struct {
	t               *testing.T
	redis, listener *client
	databases       [2]*memory.DB
	out             reply.Writer
	parser          *bufio.Reader
	events          []string
	steps           []step
	agreed          map[string]int
	differing       map[string]bool
	refusals        int
}

type step struct {
	args    [][]byte
	reply   value
	events  []string
	wrapped bool // in MULTI, where it cannot block
}

func newComparison(t *testing.T, protocol string) *comparison {
	socket := startRedis(t)
	c := &comparison{t: t, redis: dial(t, socket), listener: dial(t, socket), parser: bufio.NewReader(nil)}
	c.agreed, c.differing, c.out.RESP3 = map[string]int{}, map[string]bool{}, protocol == "3"
	c.redis.do("hello", protocol)
	c.listener.do("psubscribe", "*")
	for n := range c.databases {
		c.databases[n] = memory.New(memory.Options{NoEffects: true})
		c.databases[n].SetHooks(memory.Hooks{Notify: func(class byte, event string, key []byte) {
			if class != 'm' {
				c.events = append(c.events, fmt.Sprintf("__keyevent@%d__:%s %s", n, event, key))
			}
		}})
		t.Cleanup(c.databases[n].Close)
	}
	return c
}

func (c *comparison) run(args [][]byte) value {
	cmd, call := memory.Lookup(args[0]), memory.Call{Args: args, Reply: &c.out, Stamp: memory.Stamp{Now: time.Now().UnixMilli()}}
	if n, ok := cmd.OtherDatabase(args); ok && n < len(c.databases) {
		call.Other = c.databases[n]
	}
	c.out.Reset()
	c.events = nil
	if c.databases[0].Exec(cmd, &call) == memory.Failed {
		c.refusals++
	}
	c.parser.Reset(bytes.NewReader(c.out.Buf))
	got, err := readValue(c.parser)
	if err != nil || len(got.raw) != len(c.out.Buf) {
		c.t.Fatalf("%q: %q is not one reply: %v", args, c.out.Buf, err)
	}
	_, refusal := cmd.Resolve(args)
	s := step{args, got, c.events, cmd.Flags&memory.Blocking != 0 && refusal == ""}
	if cmd.Name == "spop" && len(c.events) == 1 {
		s = s.asRemoval()
	}
	if s.sorts() {
		// Redis's SORT fails on an errno that an earlier command left. Parsing a cursor clears it.
		c.redis.queue(memorytest.Args("hscan", "absent", "0"))
	}
	if s.wrapped {
		c.redis.queue(memorytest.Args("multi"))
	}
	if c.redis.queue(s.args); s.wrapped {
		c.redis.queue(memorytest.Args("exec"))
	}
	c.redis.queue(memorytest.Args("publish", endChannel, ""))
	c.steps = append(c.steps, s)
	if cmd.Name == "pfadd" && strings.HasPrefix(got.raw, "-INVALIDOBJ") {
		c.run(memorytest.Args("del", string(args[1]))) // a listed deviation: Redis has added some elements
	}
	return got
}

func (s step) sorts() bool { return bytes.HasPrefix(s.args[0], []byte("sort")) }

// asRemoval makes Redis remove the members that an SPOP chose, and expects it to have them all.
func (s step) asRemoval() step {
	members, count := []string{s.reply.text}, "1"
	if len(s.args) > 2 {
		members, count = s.reply.texts(), string(s.args[2])
	}
	return step{
		args:   memorytest.Args(append([]string{"srem", string(s.args[1])}, members...)...),
		reply:  value{raw: ":" + count + "\r\n"},
		events: []string{strings.Replace(s.events[0], "spop", "srem", 1)},
	}
}

func (c *comparison) readEverything() {
	for _, key := range c.run(memorytest.Args("keys", "*")).texts() {
		c.run(memorytest.Args(map[string][]string{
			"string": {"get", key}, "hash": {"hgetall", key}, "set": {"smembers", key}, "list": {"lrange", key, "0", "-1"},
			"zset": {"zrange", key, "0", "-1", "withscores"}, "stream": {"xinfo", "stream", key, "full", "count", "0"},
		}[c.run(memorytest.Args("type", key)).text]...))
		c.run(memorytest.Args("pexpiretime", key))
	}
}

// compare reports the round's first difference, and empties both sides.
func (c *comparison) compare(began time.Time) {
	diverged := false
	for _, s := range c.steps {
		want, events := c.outcome(s)
		name := string(s.args[0])
		reason := agreement(name, s.reply, want, time.Since(began).Milliseconds()+2)
		if diverged {
			continue
		}
		if diverged = reason == "" || !slices.Equal(s.events, events); !diverged {
			c.agreed[reason]++
		} else if !c.differing[name] {
			c.differing[name] = true
			c.t.Errorf("%.300s\n got %.600q %q\nwant %.600q %q", fmt.Sprintf("%q", s.args), s.reply.raw, s.events, want.raw, events)
		}
	}
	c.steps = nil
	c.redis.do("flushall")
	for _, db := range c.databases {
		db.Flush()
	}
}

func (c *comparison) outcome(s step) (want value, events []string) {
	if s.sorts() {
		c.redis.receive()
	}
	if want = c.redis.receive(); s.wrapped {
		c.redis.receive()
		want = c.redis.receive().items[0]
	}
	c.redis.receive()
	for {
		message := c.listener.receive().texts()
		if message[2] == endChannel {
			return want, events
		}
		events = append(events, message[2]+" "+message[3])
	}
}
