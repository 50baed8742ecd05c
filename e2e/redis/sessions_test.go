//go:build e2e

package redis

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/resp"
	"github.com/varve-db/varve/keys/resp/resptest"
)

// Each word of a template lists its choices. In a request, ~ is a space and ^ ends a line.
var (
	workerTemplates = []string{
		"MULTI", "EXEC", "EXEC", "EXEC", "DISCARD|UNWATCH|PING|nosuch|GET|RESET", "WATCH a|b|c", "SELECT 0|0|1|99",
		"SET|APPEND|RPUSH|SADD a|b|c 1|x", "MSET a|b 1 ab|c 2", "GET|DEL|INCR|LPOP|TYPE|PERSIST a|b|c",
		"RENAME|COPY|RPOPLPUSH a|b|c a|b|c", "MOVE a|b|c 0|1", "EXPIRE a|b|c 0|9999",
		"PUBLISH|SPUBLISH a|ab|b x", "PUBSUB NUMSUB|SHARDNUMSUB a ab", "DBSIZE|DBSIZE|FLUSHDB|FLUSHALL",
		"CLIENT SETNAME|NO-TOUCH|NO-EVICT on|off|x~y", "CLIENT GETNAME|GETREDIR|nosuch", "CLIENT SETINFO lib-name|lib-ver|x a|a~b",
		"CLIENT KILL MAXAGE|USER|ID|TYPE 9999999|0|x", "WAIT 0|0|1|x 1|-1", "WAITAOF 0|1|2|x 0|-1|x -1|x",
		"EVAL|EVAL_RO return(redis.call(unpack(ARGV)))|return{redis.pcall(unpack(ARGV))} 0 GET|INCR|DEL|LPOP|WATCH a|b|c",
		"EVAL #!lua^return(redis.pcall(unpack(ARGV)))|#!lua~flags=no-writes^return(redis.pcall(unpack(ARGV))) 0 GET|INCR a|b",
		"EVAL return(redis.pcall(unpack(ARGV))) 0 BLPOP|BRPOP|BZPOPMIN a|b|c 0",
		"EVAL for~i=1,3~do~redis.call('set',KEYS[1],i/10)~end 1|1|2 a|b|c",
		"SCRIPT LOAD return~1", "SCRIPT EXISTS|EXISTS|FLUSH " + returnOne + "|SYNC", "EVALSHA|EVALSHA_RO " + returnOne + " 0|0|x",
		"FCALL reads|writes|nosuch 0 GET|INCR a|b|c", "FCALL_RO reads|nosuch 0 GET|INCR a|b|c",
	}
	listenerTemplates = []string{
		"SUBSCRIBE|UNSUBSCRIBE|SSUBSCRIBE|SUNSUBSCRIBE a|ab|b", "PSUBSCRIBE|PUNSUBSCRIBE a*|?b|[ab]|__key*", "GET|EXISTS a|b|c", "GET a|b|c",
		"CLIENT TRACKING on|on|off NOLOOP|NOLOOP|OPTOUT|OPTIN", "CLIENT TRACKING on|off BCAST PREFIX a|b|c",
		"CLIENT CACHING yes|no", "CLIENT TRACKINGINFO|GETREDIR", "EVAL_RO return(redis.call('exists',KEYS[1])) 1 a|b|c",
	}
	blockedFlag = regexp.MustCompile(`flags=\w*b`)
)

const (
	returnOne      = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	sessionLibrary = "#!lua name=lib\nlocal function run(_, a) return redis.pcall(unpack(a)) end\n" +
		"redis.register_function('writes', run) redis.register_function{function_name='reads', callback=run, flags={'no-writes'}}"
)

// party has three clients that work on few keys, while client 0 subscribes and tracks.
type party struct {
	t        *testing.T
	clients  [4]*resptest.Conn
	ids      [4]string
	operator *resptest.Conn
}

func newParty(t *testing.T, s *server) *party {
	p := &party{t: t, operator: s.dial()}
	for i, protocol := range []string{"3", "3", "2", "2"} {
		p.clients[i] = s.dial()
		p.clients[i].Expect("proto", "HELLO", protocol)
		p.ids[i] = p.clients[i].Do("CLIENT", "ID")[1:]
	}
	p.operator.Expect("+OK", "CONFIG", "SET", "notify-keyspace-events", "KEA")
	p.operator.Expect(`"lib"`, "FUNCTION", "LOAD", sessionLibrary)
	// Unlike Redis, Varve forgets the read keys once no client tracks.
	s.dial().Expect("+OK", "CLIENT", "TRACKING", "on")
	return p
}

// play runs a step such as "1> GET a", or "1| GET a" during a pause of writes. It returns the
// reply and the messages of client 0.
func (p *party) play(step string) string {
	who, request := int(step[0]-'0'), strings.Fields(step[2:])
	for i, word := range request {
		request[i] = strings.ReplaceAll(strings.ReplaceAll(word, "~", " "), "^", "\n")
	}
	var seen []string
	if step[1] == '|' {
		seen = append(seen, p.duringPause(who, request))
	} else {
		seen = append(seen, p.clients[who].Do(request...))
	}
	for message := p.clients[0].Do("PING"); message[0] == '>'; message = p.clients[0].Receive() {
		seen = append(seen, message)
	}
	slices.Sort(seen[1:]) // Redis keeps patterns in a hash table
	return strings.Join(seen, " ")
}

func (p *party) duringPause(who int, request []string) (seen string) {
	p.operator.Expect("+OK", "CLIENT", "PAUSE", "600000", "WRITE")
	p.clients[who].Send(request...)
	replied := make(chan string, 1)
	go func() {
		reply, _ := p.clients[who].Client.Receive() // an empty reply differs from all others
		replied <- resp.Format(reply)
	}()
	await(p.t, "the command ends or waits", func() bool {
		if blockedFlag.MatchString(p.operator.Do("CLIENT", "LIST", "ID", p.ids[who])) {
			seen = "(paused) "
		}
		return seen != "" || len(replied) > 0
	})
	p.operator.Expect("+OK", "CLIENT", "UNPAUSE")
	return seen + <-replied
}

// randomSteps leaves out MULTI and WATCH inside a transaction, after which Redis and Valkey part ways.
func randomSteps(seed uint64, count int) (steps []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	var open [4]bool
	for len(steps) < count {
		who, templates, mark := random.IntN(4), workerTemplates, ">"
		if who == 0 {
			templates = listenerTemplates
		}
		request := strings.Fields(templates[random.IntN(len(templates))])
		for i := range request {
			request[i] = pick(random, request[i])
		}
		name := request[0]
		if open[who] && (name == "MULTI" || name == "WATCH") {
			continue
		}
		open[who] = name == "MULTI" || open[who] && name != "EXEC" && name != "DISCARD" && name != "RESET"
		if random.IntN(8) == 0 && !strings.HasPrefix(name, "WAIT") {
			mark = "|"
		}
		steps = append(steps, fmt.Sprint(who, mark, " ", strings.Join(request, " ")))
	}
	return steps
}

// compareSessions fails unless Varve answers each step as Redis or as Valkey. It returns the transcript.
func compareSessions(t *testing.T, steps []string) (transcript []string) {
	redis := newParty(t, startProgram(t, newerServer(t, "VARVE_REDIS"), "--hz", "500"))
	valkey := newParty(t, startProgram(t, newerServer(t, "VARVE_VALKEY"), "--hz", "500"))
	varve := newParty(t, startVarve(t, processtest.Binary(t)))
	for i, step := range steps {
		one, other, got := redis.play(step), valkey.play(step), varve.play(step)
		if got != one && got != other {
			t.Fatalf("%s\nRedis  %s\nValkey %s\nVarve  %s", strings.Join(steps[max(0, i-40):i+1], "\n"), one, other, got)
		}
		transcript = append(transcript, step+"\t"+got+"\n")
	}
	return transcript
}

func TestRandomSessionsAsRedisOrValkey(t *testing.T) {
	compareSessions(t, randomSteps(seeds.Of(t), seeds.Count(t, "VARVE_REQUESTS", 3000, 1_000_000)))
}

func TestRecordedSessions(t *testing.T) {
	const path = "testdata/sessions.txt"
	if *rewrite {
		check(t, os.WriteFile(path, []byte(strings.Join(compareSessions(t, randomSteps(1, 800)), "")), 0o644))
	}
	text, err := os.ReadFile(path)
	check(t, err)
	varve := newParty(t, startVarve(t, processtest.Binary(t)))
	for i, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		step, want, _ := strings.Cut(line, "\t")
		if got := varve.play(step); got != want {
			t.Fatalf("%s:%d: %s\n got %s\nwant %s", path, i+1, step, got, want)
		}
	}
}
