//go:build e2e

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
)

// fillScript makes the keys from ARGV[1] to ARGV[2], of eight kinds. The first ones need several pieces.
const fillScript = `
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local k, kind, n = 'k' .. i, i % 8, i < 16 and 1300 or 1 + i % 5
  for j = 1, n do
    local v = j % 3 == 0 and j * i - 500 or string.rep('v', i % 89) .. j
    if kind == 0 then redis.call('append', k, i == 0 and string.rep(v, 200) or v)
    elseif kind == 1 then redis.call(j % 2 == 0 and 'lpush' or 'rpush', k, v)
    elseif kind == 2 then redis.call('sadd', k, i % 3 == 0 and j or v)
    elseif kind == 3 then redis.call('zadd', k, j / 7, v)
    elseif kind == 4 then
      redis.call('hset', k, v, j)
      if j % 2 == 0 then redis.pcall('hpexpireat', k, 4e12 + j, 'fields', 1, v) end
    elseif kind == 5 then redis.call('xadd', k, j .. '-' .. j % 3, 'f' .. j % 2, v)
    elseif kind == 6 then redis.call('pfadd', k, v)
    else redis.call('geoadd', k, j / 10, i % 80, v) end
  end
  if kind == 5 and i % 3 > 0 then
    redis.call('xgroup', 'create', k, 'g', 0)
    redis.call('xreadgroup', 'group', 'g', 'a', 'count', 1, 'streams', k, '>')
    redis.call('xreadgroup', 'group', 'g', 'b', 'count', 1200, 'streams', k, '>')
    redis.call('xdel', k, '1-1')
  end
  if i % 7 == 0 then redis.call('pexpireat', k, 4e12 + i) end
end`

// detailScript hashes what DEBUG DIGEST leaves out: expiry times, counters and pending entries.
const detailScript = `
local sum = ''
local function add(reply)
  if type(reply) ~= 'table' then sum = redis.sha1hex(sum .. tostring(reply)) return end
  for i, part in ipairs(reply) do
    local name = tostring(reply[i - 1])
    if not (name:find('^radix') or name == 'active-time') then add(part) end
  end
end
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local k = 'k' .. i
  add(redis.call('pexpiretime', k))
  if i % 8 == 5 then add(redis.call('xinfo', 'stream', k, 'full', 'count', 0)) end
  if i % 8 == 4 then
    local fields = redis.call('hkeys', k)
    table.sort(fields)
    add(redis.pcall('hpexpiretime', k, 'fields', #fields, unpack(fields)))
  end
end
return sum`

// move is a real server and a Varve.
type move struct {
	t               *testing.T
	binary, program string
	source, varve   *server
}

// eachMove runs a test with the installed Redis, and with the servers that variables name.
func eachMove(t *testing.T, test func(*move)) {
	for _, name := range []string{"installed", "VARVE_REDIS", "VARVE_VALKEY"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &move{t: t, binary: processtest.Binary(t), program: "redis-server"}
			if name != "installed" {
				m.program = newerServer(t, name)
			}
			m.source = m.startReal()
			m.varve = startVarve(t, m.binary)
			test(m)
		})
	}
}

func (m *move) startReal(flags ...string) *server {
	return startProgram(m.t, m.program, append(flags, "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0")...)
}

func (m *move) overKeys(s *server, script string, keys int) (replies string) {
	const step = 10_000
	c := s.dial()
	for from := 0; from < keys; from += step {
		reply := c.Do("EVAL", script, "0", strconv.Itoa(from), strconv.Itoa(min(from+step, keys)-1))
		if strings.HasPrefix(reply, "-") {
			m.t.Fatal(reply)
		}
		replies += reply
	}
	return replies
}

func (m *move) startImport(flags ...string) *process {
	return spawn(m.t, nil, append([]string{m.binary, "import", "redis", "redis://" + m.source.address(), "--to=" + m.varve.address()}, flags...)...)
}

// goBack starts a real server on Varve's export, and compares it with the source.
func (m *move) goBack() *server {
	folder := m.t.TempDir()
	valkey := fmt.Sprint("--valkey=", strings.HasSuffix(m.t.Name(), "VALKEY"))
	m.t.Log(spawn(m.t, nil, m.binary, "export", "redis", m.varve.address(), valkey, "-o", filepath.Join(folder, "dump.rdb")).succeed())
	back := m.startReal("--dir", folder, "--sanitize-dump-payload", "yes")
	for _, command := range []string{"DBSIZE", "DEBUG DIGEST", "FUNCTION LIST WITHCODE"} {
		args := strings.Fields(command)
		if got, want := back.dial().Do(args...), m.source.dial().Do(args...); got != want || strings.HasPrefix(got, "-") {
			m.t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
	return back
}

func (m *move) atSource(commands string) {
	c := m.source.dial()
	for command := range strings.SplitSeq(commands, ";") {
		if reply := c.Do(strings.Fields(command)...); strings.HasPrefix(reply, "-") && !strings.Contains(reply, "unknown command") {
			m.t.Fatalf("%s: %s", command, reply)
		}
	}
}

func (p *process) awaitText(text string) {
	await(p.t, "the program says "+text, func() bool {
		ended := p.Ended()
		found := strings.Contains(p.Output(), text)
		if ended && !found {
			p.t.Fatalf("%q is not in:\n%s", text, p.Output())
		}
		return found
	})
}

// VARVE_MOVE_KEYS sets the number of keys.
func TestKeysMoveInAndBack(t *testing.T) {
	t.Parallel()
	keys := seeds.Count(t, "VARVE_MOVE_KEYS", 500, 1_000_000)
	eachMove(t, func(m *move) {
		m.overKeys(m.source, fillScript, keys)
		m.atSource("SELECT 9;XGROUP CREATE empty g $ MKSTREAM")
		source := m.source.dial()
		source.Expect("lib", "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
		m.t.Log(m.startImport().succeed())
		m.varve.killAndRestart()
		varve := m.varve.dial()
		varve.Expect(source.Do("PFCOUNT", "k6", "k14"), "PFCOUNT", "k6", "k14")
		m.atSource("MIGRATE 127.0.0.1 " + m.varve.port + " k12 0 60000 COPY REPLACE;MIGRATE 127.0.0.1 " + m.varve.port + " k13 0 60000 COPY REPLACE")
		back := m.goBack()
		for _, key := range strings.Fields("k1 k2 k3 k5 k8 k20 k45") {
			payload, err := strconv.Unquote(varve.Do("DUMP", key))
			check(m.t, err)
			back.dial().Expect("+OK", "RESTORE", "restored", "0", payload, "REPLACE")
			back.dial().Expect(source.Do("DEBUG", "DIGEST-VALUE", key), "DEBUG", "DIGEST-VALUE", "restored")
		}
		if m.overKeys(back, detailScript, keys) != m.overKeys(m.source, detailScript, keys) {
			m.t.Error("expiry times or the groups of streams differ")
		}
		spawn(m.t, nil, "redis-cli", "-p", m.varve.port, "--rdb", filepath.Join(m.t.TempDir(), "cli.rdb")).awaitText("finished with success")
	})
}

func TestImportScansASourceThatRefusesSync(t *testing.T) {
	t.Parallel()
	eachMove(t, func(m *move) {
		m.overKeys(m.source, fillScript, 300)
		m.atSource("SELECT 2;SET a b;ACL SETUSER mover on >secret ~* +@all -sync -psync")
		password := filepath.Join(m.t.TempDir(), "password")
		check(m.t, os.WriteFile(password, []byte("secret\r\n"), 0o600))
		login := []string{"--source.user=mover", "--source.password-file=" + password}
		m.startImport(append(login, "--follow")...).awaitText("needs ROLE and PSYNC")
		if out := m.startImport(login...).succeed(); !strings.Contains(out, "one by one") {
			m.t.Error(out)
		}
		m.goBack()
	})
}

func TestImportReportsLibrariesThatItMayNotRead(t *testing.T) {
	t.Parallel()
	eachMove(t, func(m *move) {
		m.source.dial().Expect("kept", "FUNCTION", "LOAD", "#!lua name=kept\nredis.register_function('kept', function() return 1 end)")
		m.atSource("ACL SETUSER default -sync -psync -function")
		m.startImport().awaitText("as lost")
	})
}

func TestImportFollowsUntilTheSwitch(t *testing.T) {
	t.Parallel()
	eachMove(t, func(m *move) {
		m.overKeys(m.source, fillScript, 8)
		m.atSource("ACL SETUSER mover on >secret ~* +@read +@transaction +@connection +info +role +time +replconf +sync +psync")
		p := spawn(m.t, nil, m.binary, "import", "redis", "redis://mover:secret@"+m.source.address(), "--to="+m.varve.address(), "--follow")
		p.awaitText("following the source")
		m.varve.dial().Expect("OK", "SET", "clash", "of another type")
		m.atSource("MULTI;INCR n;RPUSH clash a;SELECT 4;INCR n;EXEC;SWAPDB 4 5;SELECT 0;SPOP k2 9;MOVE k0 3;XNACK k5 g FAIL IDS 1 2-2")
		// The session's first time has passed when Varve learns that it is prolonged.
		check(m.t, p.Process.Process.Signal(syscall.SIGSTOP))
		m.source.dial().Expect("nil", "EVAL", `redis.call('hset', 'session', 'user', 'ann') redis.call('pexpire', 'session', 200)
			redis.call('hincrby', 'session', 'visits', 1) redis.call('expire', 'session', 9999) redis.call('set', 'timer', 1, 'px', 200)`, "0")
		m.atSource("RENAME session renamed;CLIENT KILL TYPE replica;INCR n")
		m.source.dial().Await(":0", "EXISTS", "timer")
		check(m.t, p.Process.Process.Signal(syscall.SIGCONT))
		p.awaitText("no write was missed")
		m.atSource("INCR n")
		p.stop(syscall.SIGINT)
		if out := p.succeed(); !regexp.MustCompile(`(?s)refused RPUSH.*recopied.*safe to switch`).MatchString(out) {
			m.t.Error(out)
		}
		m.goBack()
	})
}

func TestFollowingEndsWhenItCannotBeRight(t *testing.T) {
	t.Parallel()
	eachMove(t, func(m *move) {
		m.varve.dial().Expect("OK", "SET", "own", "v")
		m.startImport("--follow").awaitText("the target has 1 key")
		for commands, want := range map[string]string{
			"SET a b;FLUSHALL": "the source ran FLUSHALL", "DEBUG CHANGE-REPL-ID;CLIENT KILL TYPE replica": "the source has dropped",
		} {
			p := m.startImport("--follow", "--replace")
			p.awaitText("following the source")
			m.atSource(commands)
			p.awaitText("do not switch: " + want)
		}
		m.varve.dial().Expect(":1", "EXISTS", "own")
	})
}

func TestKeysMoveThroughAnyNode(t *testing.T) {
	t.Parallel()
	m := &move{t: t, binary: processtest.Binary(t), program: newerServer(t, "VARVE_REDIS")}
	m.source = m.startReal()
	m.overKeys(m.source, fillScript, 100)
	cluster := processtest.NewCluster(t, 3)
	addresses := cluster.Listen("--redis.listen")
	first := startCluster(t, cluster)[0]
	for _, address := range append(addresses, masterOf(first, first.dial().Do("CLUSTER", "SLOTS")).address()) {
		m.varve = &server{process: first.process, port: portOf(address)}
		m.varve.dial().Await(":1", "HSETEX", "all nodes know this", "EX", "9", "FIELDS", "1", "f", "v")
		m.varve.dial().Expect("OK", "FLUSHALL")
		m.startImport().succeed()
		m.goBack()
	}
}
