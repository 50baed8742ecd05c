//go:build e2e

package redis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/resp/resptest"
	transfer "github.com/varve-db/varve/transfer/redis"
)

// Short lifetimes end while the import stands still, and long ones after the test.
const (
	shortMillisMax = 150
	longMillisMin  = 3_600_000
)

// In a template, | separates alternatives and a comma the words of one. @ is one of the two keys of a
// history, # its prefix, %m one of three members, %n a number and %t a lifetime.
const anyTypeTemplates = `pexpire @ %t;pexpire @ %t;pexpire @ %t;pexpire @ %t NX|XX|GT|LT;persist @;persist|del|unlink @;
rename|renamenx @ @;copy @ @ REPLACE|DB,1|DB,1,REPLACE;move @ 1;restore @ 0|%t @;set @ %n XX|NX|KEEPTTL|XX,KEEPTTL`

const fieldTemplates = `hset @ %m %n;hset @ %m %n;hsetnx|hincrby|hincrbyfloat @ %m %n;hdel @ %m;hpexpire @ %t FIELDS 1 %m;
hpexpire @ %t FIELDS 3 a b c;hpexpire @ %t NX|XX|GT|LT FIELDS 2 %m %m;hpersist|hgetdel @ FIELDS 1 %m;hgetex @ PERSIST|PX,%t FIELDS 1 %m;
hsetex @ PX,%t|KEEPTTL|FNX,PX,%t|FXX,PX,%t|FXX|XX|NX,PX,%t FIELDS 1 %m %n;hsetex @ PX %t FIELDS 1 %m %n;
hsetex @ FIELDS 1 %m %n PX %t;hpexpire @ %t FIELDS 2 %m %m NX|XX|GT|LT`

// The first template of each kind creates a key. There + joins several commands.
var historyKinds = []string{
	`hset @ %m %n %m %n;` + fieldTemplates,
	`hset #0 a 1 + pexpire #0 9999999 + hpexpire #0 %t FIELDS 1 a;` + fieldTemplates,
	`hset #1 a 1 b 2 + hpexpire #1 %t FIELDS 2 a %m + restore #0 0|9999999 #1;` + fieldTemplates,
	`set @ %n;set @ %n;set @ %n PX,%t|PX,%t,NX|PX,%t,XX,GET|IFEQ,%n;psetex @ %t %n;incrby|incrbyfloat|append|getset|setnx|delifeq @ %n;
	getex @ PERSIST|PX,%t;getdel @;mset|msetnx @ %n @ %n;msetex 2 @ %n @ %n PX,%t|KEEPTTL|XX,PX,%t;setrange @ %n %m;setbit @ %n 1;
	bitop OR|XOR @ @ @;bitfield @ INCRBY u8 0 %n`,
	`rpush @ %m %m;lpush|lpushx|rpushx @ %m;lpop|rpop @;lmove @ @ LEFT RIGHT;lset|lrem @ 0 %m;linsert @ AFTER %m %m;ltrim @ 1 -1;
	lmpop 2 @ @ LEFT;sort @ ALPHA STORE @`,
	`rpush #0 a b c + set #wa 3 PX %t + set #wb 2 PX %t + set #wc 1;set #w%m %n PX %t;set #w%m %n PX %t;hsetex #h%m PX %t FIELDS 1 f %n;incr #w%m;
	sort @ BY,#w*|BY,#w*,GET,#w*|BY,nosort,GET,#w*|BY,#h*->f|ALPHA,GET,#h*->f STORE @|#out`,
	`sadd @ %m %m;sadd @ %m;srem @ %m;spop @;smove @ @ %m;sunionstore|sinterstore|sdiffstore @ @ @`,
	`zadd @ %n %m %n %m;zadd @ XX|NX|GT|INCR %n %m;zincrby @ %n %m;zrem @ %m;zpopmin @;zmpop 2 @ @ MAX;zremrangebyrank @ 0 0;
	zunionstore|zinterstore|zdiffstore @ 2 @ @;zrangestore @ @ 0 1`,
	`geoadd @ 13.%n 38.%n %m;geoadd @ 13.%n 38 %m;geosearchstore @ @ FROMLONLAT 13 38 BYRADIUS 90 km;georadius @ 13 38 90 km STORE @`,
	`pfadd @ %m %n;pfadd @ %n;pfmerge @ @;pfcount @`,
	`xadd @ * f %n;xadd @ NOMKSTREAM|MAXLEN,2 * f %n;xtrim @ MAXLEN 1;xgroup CREATE @ g 0 MKSTREAM;xgroup SETID @ g 0;
	xreadgroup GROUP g %m COUNT 1 STREAMS @ >;xautoclaim @ g %m 0 0`,
}

// contentScript returns a line for each key: its name, a tab, its expiry time, a tab and its value.
const contentScript = `
local lines = {}
for _, k in ipairs(redis.call('keys', '*')) do
  local kind, v = redis.call('type', k).ok, {}
  if kind == 'string' then
    v = redis.call('get', k)
    if v:find('^HYLL') then v = redis.pcall('pfcount', k) end
  elseif kind == 'list' then v = redis.call('lrange', k, 0, -1)
  elseif kind == 'set' then v = redis.call('smembers', k) table.sort(v)
  elseif kind == 'zset' then v = redis.call('zrange', k, 0, -1, 'withscores')
  elseif kind == 'stream' then
    local pending = redis.pcall('xpending', k, 'g')
    v = {redis.call('xrange', k, '-', '+'), pending.err and 'no group' or pending}
  elseif kind == 'hash' then
    for _, f in ipairs(redis.call('hkeys', k)) do
      v[#v + 1] = f .. '=' .. tostring(redis.call('hget', k, f)) .. '@' .. (redis.pcall('hpexpiretime', k, 'fields', 1, f)[1] or -1)
    end
    table.sort(v)
  end
  if kind ~= 'none' and (kind ~= 'hash' or #v > 0) then -- Valkey shows a hash for a while after its last field has expired
    lines[#lines + 1] = k .. '\t' .. redis.call('pexpiretime', k) .. '\t' .. kind .. cjson.encode(v)
  end
end
return table.concat(lines, '\n')`

// laggingImport is an import that follows, and stands still while its lock is held.
type laggingImport struct {
	sync.Mutex
	following chan struct{}
	ended     chan struct{}
	stop      context.CancelFunc
	report    *transfer.Report
	err       error
}

func (m *move) startLagging() *laggingImport {
	ctx, stop := context.WithCancel(m.t.Context())
	l := &laggingImport{following: make(chan struct{}), ended: make(chan struct{}), stop: stop}
	view := transfer.View{Progress: func(string) {}}
	view.Now = func() time.Time {
		l.Lock()
		defer l.Unlock()
		return time.Now()
	}
	view.Say = func(text string) {
		if strings.Contains(text, "following the source") {
			close(l.following)
		}
	}
	to := transfer.Server{Network: "tcp", Address: m.varve.address()}
	go func() {
		defer close(l.ended)
		l.report, l.err = transfer.Follow(ctx, transfer.Server{Network: "tcp", Address: m.source.address()}, transfer.Options{To: to, View: view})
	}()
	m.t.Cleanup(func() { <-l.ended })
	return l
}

// lagBehind runs write, and holds the import back until the short lifetimes that write gave have ended.
func (l *laggingImport) lagBehind(write func()) {
	l.Lock()
	defer l.Unlock()
	write()
	time.Sleep(shortMillisMax * time.Millisecond)
}

// history writes random commands on keys of its own.
type history struct {
	random    *rand.Rand
	prefix    string
	templates []string
	log       []string
}

func newHistory(seed uint64, n int) *history {
	h := &history{random: rand.New(rand.NewPCG(seed, uint64(n))), prefix: fmt.Sprint(n, ":")}
	h.templates = strings.Split(historyKinds[n%len(historyKinds)], ";")
	return h
}

func (h *history) expand(template string) (args []string) {
	for term := range strings.FieldsSeq(template) {
		choices := strings.Split(term, "|")
		for word := range strings.SplitSeq(choices[h.random.IntN(len(choices))], ",") {
			lifetime := []int{1 + h.random.IntN(shortMillisMax), longMillisMin + 60_000*h.random.IntN(1000)}[h.random.IntN(2)]
			args = append(args, strings.NewReplacer("@", h.prefix+strconv.Itoa(h.random.IntN(4)/3), "#", h.prefix,
				"%m", string("abc"[h.random.IntN(3)]), "%n", strconv.Itoa(h.random.IntN(9)), "%t", strconv.Itoa(lifetime)).Replace(word))
		}
	}
	return args
}

// write ignores refusals: they stand for wrong types, and for commands that the server lacks.
func (h *history) write(c *resptest.Conn) {
	chosen := strings.Split(h.templates[0], "+")
	for range 1 + h.random.IntN(8) {
		templates := h.templates[1:]
		if h.random.IntN(3) == 0 {
			templates = strings.Split(anyTypeTemplates, ";")
		}
		chosen = append(chosen, templates[h.random.IntN(len(templates))])
	}
	for _, template := range chosen {
		args := h.expand(template)
		h.log = append(h.log, strings.Join(args, " "))
		if args[0] == "restore" {
			payload, _ := strconv.Unquote(c.Do("DUMP", args[3])) // empty for an absent key
			args = append(args[:3], payload, "REPLACE")
		}
		if h.random.IntN(4) > 0 {
			c.Do(args...)
			continue
		}
		c.Do("MULTI")
		c.Do(args...)
		c.Do(h.expand("incr #count")...)
		c.Do("EXEC")
	}
}

func content(t *testing.T, s *server) map[string]string {
	c := s.dial()
	defer c.Close()
	all := map[string]string{}
	for _, database := range []string{"0", "1"} {
		c.Expect("OK", "SELECT", database)
		reply := c.Do("EVAL", contentScript, "0")
		text, err := strconv.Unquote(reply)
		if err != nil {
			t.Fatal(reply)
		}
		for line := range strings.Lines(text) {
			name, rest, _ := strings.Cut(strings.TrimSpace(line), "\t")
			all[name+" in database "+database] = rest
		}
	}
	return all
}

// switchAndCompare ends the import. Explain returns the commands behind a key that differs.
func (m *move) switchAndCompare(l *laggingImport, explain func(key string) string) {
	l.stop()
	<-l.ended
	check(m.t, l.err)
	if l.report.LostTotal() > 0 {
		m.t.Errorf("lost: %v", l.report.Lost)
	}
	got, want := content(m.t, m.varve), content(m.t, m.source)
	m.t.Logf("%d keys, %d commands, %d keys copied again, notes: %q", len(want), l.report.Followed, l.report.Recopied, l.report.Notes)
	for key := range got {
		want[key] += ""
	}
	for key := range want {
		if got[key] != want[key] {
			m.t.Errorf("%s: got %q, want %q, after %s", key, got[key], want[key], explain(key))
		}
	}
}

func (m *move) awaitFollowing(l *laggingImport) {
	select {
	case <-l.following:
	case <-l.ended:
		m.t.Fatal(l.err)
	}
}

// VARVE_LAG_HISTORIES sets the number of histories, and VARVE_LAG_SEED their seed.
func TestRandomHistoriesAreEqualAfterLag(t *testing.T) {
	t.Parallel()
	const historiesPerPause = 200
	count, seed := seeds.Count(t, "VARVE_LAG_HISTORIES", 600, 10_000), processtest.Number(t, "VARVE_LAG_SEED", 1)
	eachMove(t, func(m *move) {
		c := m.source.dial()
		var histories []*history
		writeMore := func() {
			for range historiesPerPause {
				histories = append(histories, newHistory(uint64(seed), len(histories)))
				histories[len(histories)-1].write(c)
			}
		}
		writeAgain := func() {
			for _, h := range histories[len(histories)-historiesPerPause/4:] {
				h.write(c)
			}
		}
		writeMore()
		l := m.startLagging()
		writeAgain() // beside the first copy
		m.awaitFollowing(l)
		for len(histories) < count {
			l.lagBehind(writeMore)
			writeAgain() // beside the copies of keys in doubt
		}
		m.switchAndCompare(l, func(key string) string {
			prefix, _, _ := strings.Cut(key, ":")
			n, _ := strconv.Atoi(prefix)
			return fmt.Sprintf("seed %d: %s", seed, strings.Join(histories[n].log, "; "))
		})
	})
}

func TestEarlyExpiryChangesNoResult(t *testing.T) {
	t.Parallel()
	eachMove(t, func(m *move) {
		l := m.startLagging()
		m.awaitFollowing(l)
		const commands = "HSET s otp 1;EXPIRE s 3600;HPEXPIRE s 150 FIELDS 1 otp;HSET s user ada;" +
			"RPUSH l a b c;SET w_a 3 PX 150;SET w_b 2 PX 150;SET w_c 1 PX 150;SORT l BY w_* GET w_* STORE out"
		l.lagBehind(func() { m.atSource(commands) })
		m.switchAndCompare(l, func(string) string { return commands })
	})
}
