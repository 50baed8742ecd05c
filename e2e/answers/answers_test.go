//go:build e2e

package answers

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

const (
	roundCommands  = 1000
	differencesMax = 25
)

var oracleVariables = []string{"VARVE_REDIS", "VARVE_VALKEY"}

func TestSameAnswers(t *testing.T) {
	commands := seeds.Count(t, "VARVE_COMMANDS", 25_000, 1_000_000)
	for _, protocol := range protocols {
		t.Run("RESP"+protocol, func(t *testing.T) {
			c := newComparison(t, protocol)
			generator := memorytest.NewGenerator(seeds.Of(t), true)
			for done := 0; done < commands && len(c.differing) < differencesMax; done += roundCommands {
				c.round(generator, roundCommands)
			}
			t.Logf("replies: %v", c.agreed)
		})
	}
}

func TestSameCommandTable(t *testing.T) {
	var servers []*client
	for _, variable := range oracleVariables {
		servers = append(servers, dial(t, startServer(t, variable)))
	}
	for _, parent := range redisdb.Commands() {
		for _, cmd := range append([]*redisdb.Command{parent}, parent.Subcommands...) {
			var want []string
			for _, server := range servers {
				if info := server.do("command", "info", cmd.Name).items[0].items; info != nil {
					want = append(want, fmt.Sprintln(info[1].text, info[2].texts(), info[3].text, info[4].text, info[5].text, info[6].texts(), len(info[9].items)))
				}
			}
			got := fmt.Sprintln(cmd.Arity, cmd.Flags.Names(), cmd.FirstKey, cmd.LastKey, cmd.KeyStep, cmd.Categories, len(cmd.Subcommands))
			if !slices.Contains(want, got) {
				t.Errorf("%s:\n got %swant %q", cmd.Name, got, want)
			}
		}
	}
}

// comparison runs each command here and in both oracles. The reply has to be that of one of them, and so do
// the notifications. Where the oracles part on a write, its keys are read once more and deleted everywhere.
type comparison struct {
	*subject
	oracles   []*oracle // Redis first
	steps     []step    // of this round
	skew      int64     // the longest time that a command of this round took, in milliseconds
	diverged  bool      // The rest of the round says nothing.
	agreed    map[string]int
	differing map[string]bool
}

func newComparison(t *testing.T, protocol string) *comparison {
	c := &comparison{subject: newSubject(t, protocol), agreed: map[string]int{}, differing: map[string]bool{}}
	for _, variable := range oracleVariables {
		c.oracles = append(c.oracles, startOracle(t, variable, protocol))
	}
	return c
}

func (c *comparison) round(generator *memorytest.Generator, commands int) {
	c.steps, c.skew, c.diverged = nil, 0, false
	generator.Refocus()
	for i := 0; i < commands && !c.diverged; i++ {
		if args := generator.Next(); !c.keepsOlderReading(args) {
			c.run(args)
		}
	}
	for _, key := range c.do("keys", "*").texts() {
		c.read(key)
	}
	c.flush()
	for _, o := range c.oracles {
		o.commands.do("flushall")
	}
}

// keepsOlderReading reports whether a command has a number that Varve reads as Redis 7.0 did, and the oracles do not.
func (c *comparison) keepsOlderReading(args [][]byte) bool {
	has := func(word string) bool {
		return slices.ContainsFunc(args, func(arg []byte) bool { return string(arg) == word })
	}
	if len(args) < 2 || !bytes.HasPrefix(args[0], []byte("sort")) || has("BY") || has("ALPHA") {
		return (has("lrem") || has("lset") || has("lindex")) && has("-9223372036854775808") ||
			has("lset") && has("9223372036854775807")
	}
	elements := c.answer(memorytest.Args("sort_ro", string(args[1]), "by", "nosort"), time.Now().UnixMilli()).reply.texts()
	return slices.Contains(elements, "") || slices.Contains(elements, " 1")
}

func (c *comparison) do(words ...string) value { return c.run(memorytest.Args(words...)) }

func (c *comparison) read(key string) {
	kind := c.do("type", key).text
	c.do(map[string][]string{
		"none": {"get", key}, "string": {"get", key}, "hash": {"hgetall", key}, "set": {"smembers", key}, "list": {"lrange", key, "0", "-1"},
		"zset": {"zrange", key, "0", "-1", "withscores"}, "stream": {"xinfo", "stream", key, "full", "count", "0"},
	}[kind]...)
	if c.do("pexpiretime", key); kind == "hash" {
		fields := c.do("hkeys", key).texts()
		c.do(append([]string{"hpexpiretime", key, "fields", strconv.Itoa(len(fields))}, fields...)...)
	}
}

func (c *comparison) run(args [][]byte) value {
	cmd, _ := redisdb.Lookup(args[0]).Resolve(args)
	now, keys := time.Now().UnixMilli(), cmd.Keys(nil, args)
	got := c.answer(args, now)
	if c.diverged {
		return got.reply
	}
	if cmd.Name == "spop" && len(got.events) == 1 {
		args, got = asRemoval(args, got)
	}
	asked := c.oracles
	if len(keys) > 0 && bytes.HasPrefix(keys[0], []byte("redis:")) {
		asked = asked[:1]
	}
	wants := ask(asked, args)
	c.skew = max(c.skew, time.Now().UnixMilli()-now+2)
	parted := c.judge(step{args: args, now: now, skew: c.skew}, got, wants)
	corrupt := cmd.Name == "pfadd" && strings.HasPrefix(got.reply.raw, "-INVALIDOBJ") // Redis has added some elements.
	if parted && cmd.Flags&redisdb.Write != 0 && cmd.Name != "unlink" || corrupt {
		for _, key := range keys {
			if !corrupt {
				c.read(string(key))
			}
			c.do("unlink", string(key))
		}
	}
	return got.reply
}

// judge records the step with the answer that agrees. It reports whether some oracle has done something else.
func (c *comparison) judge(s step, got answer, wants []answer) (parted bool) {
	reason, notified, refused := "", false, false
	known := map[string]bool{}
	for _, want := range wants {
		if !strings.HasPrefix(want.reply.raw, "-ERR unknown command") {
			known[want.reply.raw] = true
			refused = refused || want.refused()
		}
		notified = notified || slices.Equal(got.events, want.events)
		if why := agreement(s.args, got.reply, want.reply, s.skew); why == "" {
			parted = parted || !got.refused() || !want.refused()
		} else if reason != "identical" {
			reason = why
			s.want = answer{want.reply, got.events}
		}
	}
	switch name := string(s.args[0]); {
	case notified && reason != "":
		c.agreed[reason]++
		c.steps = append(c.steps, s)
	case notified && got.refused() && refused && len(known) > 1:
		c.agreed["refusal without a common wording"]++
	default:
		if !c.differing[name] {
			c.t.Errorf("%.300s\n got %s\nwant %s", fmt.Sprintf("%q", s.args), got, wants)
		}
		c.diverged, c.differing[name] = true, true
	}
	return parted
}

// asRemoval makes the oracles remove the members that an SPOP chose, and expects them to have them all.
func asRemoval(args [][]byte, got answer) ([][]byte, answer) {
	members, count := []string{got.reply.text}, "1"
	if len(args) > 2 {
		members, count = got.reply.texts(), string(args[2])
	}
	return memorytest.Args(append([]string{"srem", string(args[1])}, members...)...),
		answer{value{raw: ":" + count + "\r\n"}, []string{strings.Replace(got.events[0], "spop", "srem", 1)}}
}
