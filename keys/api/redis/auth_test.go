package redis

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/resp/resptest"
)

func startWithUsers(t *testing.T) (*fixture, *sync.Map) {
	users := &sync.Map{}
	users.Store("default", api.Read|api.Write)
	users.Store("reader", api.Read)
	users.Store("writer", api.Write)
	return start(t, Options{Authenticate: func(user, password string, _ net.Addr) (api.Rights, error) {
		found, _ := users.Load(user)
		rights, ok := found.(api.Rights)
		if !ok || password != "secret" {
			return 0, ErrWrongPassword
		}
		return rights, nil
	}}), users
}

func (f *fixture) dialAs(user string) *resptest.Conn {
	c := f.dial()
	c.Expect("proto", "HELLO", "2", "AUTH", user, "secret")
	return c
}

// validRequest returns the shortest request that passes the check of arity.
func validRequest(cmd *command) []string {
	args := strings.Split(cmd.Name, "|")
	for len(args) < max(cmd.Arity, -cmd.Arity) {
		args = append(args, "1")
	}
	return args
}

func TestNothingRunsBeforeAuth(t *testing.T) {
	f, _ := startWithUsers(t)
	c := f.dial()
	for _, cmd := range f.commands.sorted {
		if cmd.children == nil && cmd.Name != "auth" && cmd.Name != "quit" && cmd.Name != "reset" {
			c.Expect("NOAUTH", validRequest(cmd)...)
		}
	}
	c.Expect("-WRONGPASS", "AUTH", "wrong")
	c.Expect("-WRONGPASS", "HELLO", "3", "AUTH", "", "")
	c.SendRaw([]byte("AUTH secret\r\nSET k v\r\nRESET\r\nGET k\r\n*1\r\n$20000\r\n"))
	for _, want := range []string{"+OK", "+OK", "+RESET", "-NOAUTH", "unauthenticated bulk length", resptest.Closed} {
		c.Expect(want)
	}
}

func TestReaderCannotWrite(t *testing.T) {
	f, _ := startWithUsers(t)
	owner, reader := f.dialAs("default"), f.dialAs("reader")
	owner.Expect("+OK", "SET", "1", "kept")
	owner.Expect("lib", "FUNCTION", "LOAD", runLibrary)
	owner.Expect("-NOPERM", "CONFIG", "SET", "maxmemory", "1")
	writes := strings.Fields(strings.NewReplacer(`"`, "", "*[", "", "]", "").Replace(reader.Do("ACL", "CAT", "write")))
	if len(writes) < 100 {
		t.Fatalf("only these write: %s", writes)
	}
	for _, name := range append(writes, "publish") {
		request := validRequest(f.commands.byName[name])
		reader.Expect("-NOPERM", request...)
		want := []string{"not allowed from script", "can't run this command"}[oneIf(f.commands.byName[name].has(inScripts))]
		reader.Expect(want, append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, request...)...)
		reader.Expect(want, append([]string{"FCALL", "run", "0"}, request...)...)
	}
	reader.Do("MULTI")
	reader.Expect("-NOPERM", "DEL", "1")
	reader.Expect("-EXECABORT", "EXEC")
	reader.Expect("kept", "FCALL", "run", "0", "GET", "1")
	reader.Expect("$nil", "EVAL", "return redis.acl_check_cmd('del','1')", "0")
	reader.Expect("user reader on ~* &* +@all -@write -@admin", "ACL", "LIST")
}

func TestWriterCannotRead(t *testing.T) {
	f, _ := startWithUsers(t)
	c := f.dialAs("writer")
	c.Expect("+OK", "SET", "k", "get")
	for _, request := range []string{"GET k", "SET k v GET", "GETDEL k", "INCRBY k 0", "ZADD z INCR 0 m", "LPOP q", "KEYS *", "SUBSCRIBE c", "SLOWLOG GET"} {
		c.Expect("-NOPERM", strings.Fields(request)...)
	}
	c.Expect("can't run this command", "EVAL", "return redis.call('get','k')", "0")
}

func TestReloadClosesWhoLostARight(t *testing.T) {
	f, users := startWithUsers(t)
	removed, demoted, promoted, guest := f.dialAs("reader"), f.dialAs("default"), f.dialAs("writer"), f.dial()
	removed.Expect("subscribe", "SUBSCRIBE", "news")
	users.Delete("reader")
	users.Store("default", api.Read)
	users.Store("writer", api.Read|api.Write)
	f.Reauthenticate()
	removed.Expect(resptest.Closed)
	demoted.Expect(resptest.Closed)
	promoted.Expect("$nil", "GET", "k")
	guest.Expect("-NOAUTH", "GET", "k")
}

func TestAnotherUserInheritsNoSubscription(t *testing.T) {
	f, _ := startWithUsers(t)
	c := f.dialAs("reader")
	c.Do("HELLO", "3")
	c.Expect("subscribe", "SUBSCRIBE", "news")
	c.Expect("+OK", "AUTH", "writer", "secret")
	c.Expect(":0", "PUBLISH", "news", "x")
}
