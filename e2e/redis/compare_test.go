//go:build e2e

package redis

import (
	"flag"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/resp/resptest"
	"github.com/varve-db/varve/internal/seeds"
)

var rewrite = flag.Bool("rewrite", false, "record the replies of the transcripts from Redis")

func startReference(t *testing.T, flags ...string) *server {
	s := startRedis(t, flags...)
	if !strings.Contains(s.dial().Do("INFO", "server"), "redis_version:7.0.") {
		t.Skip("the replies are those of Redis 7.0, and redis-server has another version")
	}
	return s
}

// The tests of door/redis hold Varve to the same files.
func TestTranscriptsAreThoseOfRedis(t *testing.T) {
	paths, _ := filepath.Glob("../../door/redis/testdata/*.txt")
	if len(paths) == 0 {
		t.Fatal("no transcripts")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) { resptest.Replay(t, path, startReference(t).dial, *rewrite) })
	}
}

func TestClusterTranscriptIsThatOfRedis(t *testing.T) {
	s := startReference(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t))
	s.dial().Expect("+OK", "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	s.dial().Await("cluster_state:ok", "CLUSTER", "INFO")
	resptest.Replay(t, "../../door/redis/testdata/cluster/master.txt", s.dial, *rewrite)
}

func TestEveryCommandOfRedisIsKnownOrRefusedByName(t *testing.T) {
	redis, varve := startReference(t).dial(), startVarve(t, processtest.Binary(t)).dial()
	for _, name := range strings.Split(strings.Trim(redis.Do("COMMAND", "LIST"), `*["]`), `" "`) {
		ours, theirs := varve.Do("COMMAND", "INFO", name), redis.Do("COMMAND", "INFO", name)
		if ours == "*[$nil]" {
			varve.Expect(" support ", strings.Split(name, "|")...)
		} else if strings.Fields(ours)[1] != strings.Fields(theirs)[1] {
			t.Errorf("arity: %.40s, Redis has %.40s", ours, theirs)
		}
	}
}

func pick(random *rand.Rand, choices string) string {
	all := strings.Split(choices, "|")
	return all[random.IntN(len(all))]
}

// Three clients work on few keys while a fourth subscribes and tracks.
func TestRandomSessionsAsRedis(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	workers := []string{
		"MULTI", "EXEC", "EXEC", "DISCARD|UNWATCH|PING|nosuch|GET", "WATCH a|b|c", "SELECT 0|0|1|99", "SET|APPEND|RPUSH|SADD a|b|c 1|x",
		"GET|DEL|INCR|LPOP|TYPE|PERSIST a|b|c", "RENAME|COPY|RPOPLPUSH a|b|c a|b|c", "MOVE a|b|c 0|1", "EXPIRE a|b|c 0|9999",
		"PUBLISH|SPUBLISH a|ab|b x", "PUBSUB NUMSUB|SHARDNUMSUB a ab", "DBSIZE|DBSIZE|FLUSHDB|FLUSHALL",
		"EVAL|EVAL_RO return(redis.call(unpack(ARGV)))|return{redis.pcall(unpack(ARGV))} 0 GET|INCR|DEL|LPOP|WATCH a|b|c",
	}
	listener := []string{
		"SUBSCRIBE|UNSUBSCRIBE|SSUBSCRIBE|SUNSUBSCRIBE a|ab|b", "PSUBSCRIBE|PUNSUBSCRIBE a*|?b|[ab]|__key*", "GET|EXISTS a|b|c", "GET a|b|c",
		"CLIENT TRACKING on|on|off NOLOOP|NOLOOP|OPTOUT",
	}
	var conns [2][4]*resptest.Conn
	for i, s := range []*server{startReference(t), startVarve(t, processtest.Binary(t))} {
		for j, protocol := range []string{"3", "3", "2", "2"} {
			conns[i][j] = s.dial()
			conns[i][j].Expect("proto", "HELLO", protocol)
		}
		conns[i][0].Expect("+OK", "CONFIG", "SET", "notify-keyspace-events", "KEA")
		// Unlike Redis, Varve forgets the read keys once no client tracks.
		s.dial().Expect("+OK", "CLIENT", "TRACKING", "on")
	}
	var history []string
	for range processtest.Number(t, "VARVE_REQUESTS", 3000) {
		who, templates := random.IntN(4), workers
		if who == 0 {
			templates = listener
		}
		request := strings.Fields(templates[random.IntN(len(templates))])
		for i := range request {
			request[i] = pick(random, request[i])
		}
		history = append(history[max(0, len(history)-40):], string(rune('0'+who))+"> "+strings.Join(request, " "))
		var seen [2][]string
		for i := range conns {
			seen[i] = []string{conns[i][who].Do(request...)}
			for message := conns[i][0].Do("PING"); message[0] == '>'; message = conns[i][0].Receive() {
				seen[i] = append(seen[i], message)
			}
			slices.Sort(seen[i][1:]) // Redis keeps patterns in a hash table
		}
		if !slices.Equal(seen[0], seen[1]) {
			t.Fatalf("%s\nRedis %s\nVarve %s", strings.Join(history, "\n"), seen[0], seen[1])
		}
	}
}

func TestRandomLuaAsRedis(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	redis, varve := startReference(t).dial(), startVarve(t, processtest.Binary(t)).dial()
	several := func(choices string) (text string) {
		for range random.IntN(7) {
			text += pick(random, choices)
		}
		return text
	}
	var expression func(depth int) string
	expression = func(depth int) string {
		if depth == 0 {
			return pick(random, "1|2|7|0.5|1e15|'3'|'10'|#ARGV|- 3|(not nil)|nil")
		}
		text := expression(random.IntN(depth)) + " " + pick(random, "+|-|*|..|<|>=|==|~=|and|or|or|%7+|/4-") + " " + expression(depth-1)
		return pick(random, text+"|("+text+")")
	}
	for range processtest.Number(t, "VARVE_REQUESTS", 3000) / 2 {
		for _, request := range [][]string{
			{
				"EVAL", "return {{pcall(string.find,ARGV[1],ARGV[2])},{pcall(string.gsub,ARGV[1],ARGV[2],'<%1>')}}", "0", several("a|ab|B|1| |(|)|-|]"),
				several("a|b|.|%a|%D|%s|%p|[ab]|[^a-c]|[%d-]|*|+|-|?|^|$|(|)|(a*)|(.)|()|%1|%b()|%f[%w]|[|]|%"),
			},
			{"EVAL", "local ok,v=pcall(function() return " + expression(4) + " end) return ok and {tostring(v),cmsgpack.pack(v),cjson.encode{v}}", "0"},
		} {
			if want, got := redis.Do(request...), varve.Do(request...); got != want {
				t.Fatalf("%q\nRedis %s\nVarve %s", request, want, got)
			}
		}
	}
}
