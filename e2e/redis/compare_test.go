//go:build e2e

package redis

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/resp/resptest"
)

var rewrite = flag.Bool("rewrite", false, "record the replies of the transcripts from Redis")

func startReference(t *testing.T, flags ...string) *server {
	s := startRedis(t, flags...)
	if !strings.Contains(s.dial().Do("INFO", "server"), "redis_version:7.0.") {
		t.Skip("the replies are those of Redis 7.0, and redis-server has another version")
	}
	return s
}

// The tests of keys/api/redis hold Varve to the same files.
func TestTranscriptsAreThoseOfRedis(t *testing.T) {
	paths, _ := filepath.Glob("../../keys/api/redis/testdata/*.txt")
	if len(paths) == 0 {
		t.Fatal("no transcripts")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			resptest.Replay(t, path, startProgram(t, newerServer(t, "VARVE_REDIS")).dial, *rewrite)
		})
	}
}

func TestClusterTranscriptIsThatOfRedis(t *testing.T) {
	s := startReference(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t))
	s.dial().Expect("+OK", "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	s.dial().Await("cluster_state:ok", "CLUSTER", "INFO")
	resptest.Replay(t, "../../keys/api/redis/testdata/cluster/master.txt", s.dial, *rewrite)
}

func TestEveryCommandOfRedisIsKnownOrRefusedByName(t *testing.T) {
	redis, varve := startReference(t).dial(), startVarve(t, processtest.Binary(t)).dial()
	for _, name := range strings.Split(strings.Trim(redis.Do("COMMAND", "LIST"), `*["]`), `" "`) {
		ours, theirs := varve.Do("COMMAND", "INFO", name), redis.Do("COMMAND", "INFO", name)
		if ours == "*[$nil]" {
			varve.Expect(" support ", strings.Split(name, "|")...)
		} else if !acceptsArity(strings.Fields(ours)[1], strings.Fields(theirs)[1]) {
			t.Errorf("arity: %.40s, Redis has %.40s", ours, theirs)
		}
	}
}

// acceptsArity reports whether ours allows all that theirs does. Later versions have added options.
func acceptsArity(ours, theirs string) bool {
	least, open := strings.CutPrefix(ours, ":-")
	a, _ := strconv.Atoi(least) // 0 for a fixed arity
	b, _ := strconv.Atoi(strings.TrimLeft(theirs, ":-"))
	return ours == theirs || open && (a == b || a == b-1)
}

func pick(random *rand.Rand, choices string) string {
	all := strings.Split(choices, "|")
	return all[random.IntN(len(all))]
}

func TestRandomLuaAsRedis(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	redis := startProgram(t, cmp.Or(os.Getenv("VARVE_REDIS"), "redis-server")).dial() // Its Lua is the same since 7.0.
	varve := startVarve(t, processtest.Binary(t)).dial()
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
	for range seeds.Count(t, "VARVE_REQUESTS", 3000, 1_000_000) / 2 {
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
