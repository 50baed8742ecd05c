//go:build e2e

package redis

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/resp"
)

// startRegions starts two single nodes that replicate database 0.
func startRegions(t testing.TB) (eu, us *server) {
	secret := processtest.File(t, strings.Repeat("secret", 8))
	links := map[string]string{"eu": processtest.FreeAddress(t), "us": processtest.FreeAddress(t)}
	start := func(name string) *server {
		s := startVarve(t, processtest.Binary(t), "--region.name="+name, "--region.listen="+links[name], "--region.secret-file="+secret,
			"--region.peers=eu="+links["eu"]+",us="+links["us"])
		await(t, "the database is declared", func() bool {
			return strings.HasPrefix(s.respond(http.MethodPut, "/kv/spaces/redis:0", `{"regions":["eu","us"],"conditions":"local"}`), "20")
		})
		return s
	}
	eu, us = start("eu"), start("us")
	eu.dial().Await(":0", "DBSIZE")
	us.dial().Await(":0", "DBSIZE")
	return eu, us
}

// respond returns the status and the body of a response, or the error.
func (s *server) respond(method, path, body string) string {
	status, reply := s.node.Do(method, path, body)
	return fmt.Sprint(status, " ", reply)
}

func (s *server) client() (*resp.Client, net.Conn) {
	conn, err := net.Dial("tcp", s.address())
	check(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	check(s.t, conn.SetDeadline(time.Now().Add(10*patience)))
	return resp.NewClient(conn), conn
}

func TestSessionsCartsAndCountersOutliveARegion(t *testing.T) {
	t.Parallel()
	eu, us := startRegions(t)
	ann := spawn(t, eu.environment(), python, "shop.py", "visit", "ann")
	spawn(t, us.environment(), python, "shop.py", "visit", "bob").succeed()
	ann.succeed()
	us.dial().Await(":2", "HLEN", "logins")
	us.dial().Await(`"200"`, "GET", "views")
	eu.Kill()
	spawn(t, us.environment(), python, "shop.py", "check", "ann", "bob").succeed()
	us.dial().Expect(":201", "INCR", "views")

	eu.start(t, eu.Args)
	eu.dial().Await(`"201"`, "GET", "views")
	eu.dial().Await(":5", "DBSIZE")
	if got := eu.respond(http.MethodGet, "/kv/v1/redis:0/views", ""); got != "200 201" {
		t.Errorf("over HTTP the counter is %s", got)
	}
}

// A plain database runs each command that the replicated one has not refused. e2e/answers holds it to Redis.
func TestRandomPipelinesOnAReplicatedDatabaseAsRedis(t *testing.T) {
	plain, _ := startVarve(t, processtest.Binary(t)).client()
	eu, us := startRegions(t)
	varve, conn := eu.client()
	generator := memorytest.NewGenerator(seeds.Of(t), true)
	for round := range seeds.Count(t, "VARVE_REQUESTS", 3000, 1_000_000) / 10 {
		if round%20 == 0 {
			generator.Refocus()
		}
		var commands [][][]byte
		var requests []byte
		for range 10 {
			if args := generator.Next(); timeless(args) {
				commands = append(commands, args)
				requests = resp.AppendRequest(requests, args...)
			}
		}
		_, err := conn.Write(requests)
		check(t, err)
		for _, args := range commands {
			got, err := varve.Receive()
			check(t, err)
			if strings.Contains(string(got), "replicated database") {
				continue
			}
			words := make([]string, len(args))
			for i, arg := range args {
				words[i] = string(arg)
			}
			want, err := plain.Do(words...)
			check(t, err)
			if got, want := memorytest.Unordered(args, got), memorytest.Unordered(args, want); got != want {
				t.Fatalf("%.40q:\n%.500s, a plain database has\n%.500s", args, got, want)
			}
		}
	}
	us.dial().Await(eu.dial().Do("DBSIZE"), "DBSIZE")
}

// timeless leaves out the commands whose replies depend on the moment.
func timeless(args [][]byte) bool {
	name := strings.ToLower(string(args[0]))
	return !strings.Contains(name, "ttl") && !strings.Contains(name, "expire")
}
