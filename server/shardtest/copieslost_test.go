package shardtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/server"
)

// callFaults are faults of the connections that nodes dial. Each may hold the address of a node.
type callFaults struct {
	deaf atomic.Value // No node can call it, but its own calls work.
	mute atomic.Value // What it sends is lost. A cut alone delivers that when it heals, even for a node that has ended.
}

func (c *callFaults) install(o *server.Options) { o.Network = faultyDialer{o.Network, c} }

type faultyDialer struct {
	wire.Network
	faults *callFaults
}

func (d faultyDialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(address); d.faults.deaf.Load() == host {
		return nil, errors.New("connection refused")
	}
	conn, err := d.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return faultyConn{conn, d.faults}, nil
}

type faultyConn struct {
	net.Conn
	faults *callFaults
}

func (c faultyConn) Write(b []byte) (int, error) {
	if host, _, _ := net.SplitHostPort(c.LocalAddr().String()); c.faults.mute.Load() == host {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// awaitCopyStates takes pairs of a keyspace and its state.
func (f *fleet) awaitCopyStates(pairs ...string) {
	f.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		f.awaitText(1, "/kv/repair/"+pairs[i], `"state":"`+pairs[i+1]+`","hints":0,"repairs"`)
	}
}

func TestCopiesThatAreLostTogetherSaySo(t *testing.T) {
	withFleet(t, layout{shards: []int{5}}, func(f *fleet) {
		for name, policy := range map[string]string{
			"pair": `{"nodes":["n4","n5"]}`, "users": `{"nodes":["n1","n4","n5"],"conditions":"local"}`, "wide": `{"copies":5}`,
		} {
			f.declareAt(1, name, policy)
			f.demand(1, http.MethodPut, "/kv/v1/"+name+"/old", "v")
		}
		for _, i := range []int{4, 5} { // One after the other loses nothing.
			f.stop(i)
			f.empty(i)
			f.start(i)
			f.awaitReady(i)
			f.awaitCopyStates("pair", "ok", "users", "ok", "wide", "ok")
		}
		time.Sleep(10 * time.Second)

		f.stop(1)
		f.demand(4, http.MethodPut, users+"new", "v")
		f.stop(4, 5)
		f.empty(4, 5)
		f.start(1, 4, 5)
		f.awaitReady(1)
		f.await("the new copies", func() bool {
			done := f.get(1, users+"old?r=3").code == http.StatusOK
			for _, path := range []string{users + "new", "/kv/v1/pair/old"} {
				f.contains("a lost key", f.get(1, path), "503 ")
			}
			return done
		})
		f.awaitReady(4, 5)
		f.awaitCopyStates("pair", "lost", "users", "lost", "wide", "ok")
		f.restart(4)
		const lost = "users has lost several copies"
		for i := 1; i <= 5; i++ {
			f.contains("a lost key", f.get(i, users+"new?r=1"), "503 ", lost)
		}
		f.contains("a key that is left", f.demand(2, http.MethodGet, users+"old", "").header, lost)
		f.contains("a lock", f.ask(1, http.MethodPut, users+"new", "v", "If-None-Match", "*"), "503 ", lost)
		for _, command := range []string{`["INCR","new"]`, `["SETNX","new",1]`, `["MGET","old","new"]`} {
			f.contains(command, f.ask(1, http.MethodPost, "/kv/commands/users", command), "503 ", lost)
		}
		f.contains("a listing", f.get(1, "/kv/v1/users"), "200 ", lost)
		f.contains("health", f.get(2, "/api/v1/status/health"), "copies-lost", "accept-loss keyspace/users")
		f.contains("a snapshot", f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/snapshot", ""), lost)
		f.demand(1, http.MethodPost, "/kv/commands/users", `[["DEL","h"],["HSET","h","f",1],["PERSIST","h"],["SET","new","again"]]`)
		f.has("new", "again", 1)

		f.stop(5)
		f.contains("the acceptance", f.demand(2, http.MethodPost, commands+"accept_loss?name=keyspace/users", ""), `["keyspace/users"]`)
		f.start(5)
		f.awaitCopyStates("pair", "lost", "users", "ok")
		f.has("absent", "", 1, 4, 5)
		f.demand(2, http.MethodPost, commands+"accept_loss?name=all", "")
		f.awaitCopyStates("pair", "ok")

		time.Sleep(10 * time.Second)
		f.kill(4, 5)
		for _, i := range []int{4, 5} {
			f.await("the removal", func() bool {
				return f.ask(1, http.MethodDelete, fmt.Sprintf("%snodes/n%d?force=true", commands, i), "").code == http.StatusNoContent
			})
			time.Sleep(10 * time.Second)
		}
		f.awaitCopyStates("pair", "lost", "users", "lost", "wide", "ok")
	})
}

func TestNodesThatJoinTogetherAreNoLoss(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.declareCopies(1, `{"copies":3}`)
		f.demand(1, http.MethodPut, users+"k?w=3", "v")
		f.declareAt(1, "young", `{"copies":1}`)
		f.declareAt(1, "young", `{"copies":3}`)
		time.Sleep(5 * time.Second)
		f.awaitCopyStates("young", "ok")
		f.stop(1, 2, 3)
		f.must(f.reset(1, false))
		f.empty(2, 3)
		f.start(1, 2, 3)
		f.awaitReady(1, 2, 3)
		f.await("three copies", func() bool { return len(f.awaitCopies(1)) == 3 })
		f.has("k?r=1", "v", 1, 2, 3)
		f.has("absent", "", 1, 2, 3)
		f.contains("an absent key", f.get(2, users+"absent").header, "restored, reset or given up")
	})
}

func TestOneLostDiskUnderW1AndOlderFoldersSaySo(t *testing.T) {
	needBirths(t)
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.declareCopies(1, `{"copies":3}`)
		f.declareAt(1, "fast", `{"copies":3,"w":1,"r":1}`)
		f.empty(3)
		f.start(3)
		f.awaitReady(3)
		f.awaitCopyStates("users", "ok", "fast", "lost")
		time.Sleep(10 * time.Second)
		absent := f.get(1, "/kv/v1/fast/k")
		f.contains("an absent key", absent, "404")
		f.contains("its warning", absent.header, "with w=1 may lack writes", "accept-loss keyspace/fast")
		f.contains("the advice", f.get(2, "/api/v1/status/health"), "accept-loss keyspace/NAME")
		f.demand(3, http.MethodPost, "/kv/commands/fast", `["INCR","hits"]`)
		f.demand(2, http.MethodPost, commands+"accept_loss?name=all", "")
		f.awaitCopyStates("fast", "ok")

		f.stop(1)
		second, third := f.copyFolder(2), f.copyFolder(3)
		f.demand(2, http.MethodPut, users+"new", "v")
		f.stop(2, 3)
		f.nodes[2].folder = second
		f.nodes[3].folder = third
		f.start(1, 2, 3)
		f.awaitReady(1, 2, 3)
		f.contains("a lost key", f.get(1, users+"new"), "503 ")
		f.awaitCopyStates("users", "lost", "fast", "lost")
		time.Sleep(5 * time.Second)
		for _, space := range []string{"users", "fast"} {
			f.contains("a lost key", f.get(1, "/kv/v1/"+space+"/new"), "503 ", "absent or lost")
		}
	})
}

func TestANodeThatNobodyTellsOfALossLearnsItFromItsQuorum(t *testing.T) {
	needBirths(t)
	var faults callFaults
	withFleet(t, layout{shards: []int{3}, options: faults.install}, func(f *fleet) {
		requests := map[string]func() response{
			"read":   func() response { return f.get(1, "/kv/v1/read/new") },
			"listed": func() response { return f.get(1, "/kv/v1/listed") },
			"locks":  func() response { return f.ask(1, http.MethodPut, "/kv/v1/locks/new", "v", "If-None-Match", "*") },
		}
		for space := range requests {
			f.declareAt(1, space, `{"copies":3,"conditions":"local"}`)
			f.awaitCopyStates(space, "ok")
		}
		f.stop(1)
		second, third := f.copyFolder(2), f.copyFolder(3)
		for space := range requests {
			f.demand(2, http.MethodPut, "/kv/v1/"+space+"/new", "v")
		}
		f.stop(2, 3)
		f.nodes[2].folder = second
		f.nodes[3].folder = third
		f.start(1, 2) // n2 catches up with n1 before any node can know of the loss.
		f.awaitReady(1, 2)
		time.Sleep(5 * time.Second)
		f.stop(1)
		f.start(3)
		for space := range requests {
			f.awaitText(2, "/kv/repair/"+space, `"node":"n2","state":"ok","list"`)
		}

		faults.deaf.Store(f.nodes[1].address)
		f.start(1)
		var clients sync.WaitGroup
		for space, request := range requests {
			clients.Go(func() {
				lost := space + " has lost several copies"
				r := request()
				for try := 0; try < 300 && r.code == http.StatusServiceUnavailable && !strings.Contains(r.body, lost); try++ {
					time.Sleep(100 * time.Millisecond)
					r = request()
				}
				f.contains("the first answer", r, lost)
			})
		}
		clients.Wait()
		faults.deaf.Store("")
	})
}

func TestALostWriteBelowThePolicySaysSo(t *testing.T) {
	var faults callFaults
	withFleet(t, layout{shards: []int{3}, options: faults.install}, func(f *fleet) {
		f.declareCopies(1, `{"copies":3}`)
		f.declareAt(1, "calm", `{"copies":3}`)
		f.declareAt(1, "sudden", `{"copies":3}`)
		f.demand(3, http.MethodPut, "/kv/v1/calm/k?w=1", "v")
		time.Sleep(65 * time.Second)
		if warning := f.demand(3, http.MethodPut, users+"sent?w=1", "v").header.Get("Varve-Warning"); warning != "" {
			t.Errorf("a write beside all nodes warns: %s", warning)
		}
		f.isolate(true, 3)
		synctest.Wait() // n3 has answered the requests for pages that it had.
		faults.mute.Store(f.nodes[3].address)
		f.demand(3, http.MethodPut, users+"unsent?w=1", "v")
		time.Sleep(100 * time.Millisecond) // n3 tries to send the key.
		f.contains("a first write in a cut", f.demand(3, http.MethodPut, "/kv/v1/sudden/k?w=1", "v").header, "may go unnoticed")
		f.empty(3)
		faults.mute.Store("")
		f.isolate(false, 3)
		f.start(3)
		f.awaitReady(3)
		f.awaitCopyStates("users", "lost", "calm", "ok")
		time.Sleep(5 * time.Second)
		for i := 1; i <= 3; i++ {
			absent := f.get(i, users+"unsent")
			f.contains("the lost key", absent, "404")
			f.contains("its warning", absent.header, "writes below its w")
		}
		f.demand(2, http.MethodPost, commands+"accept_loss?name=all", "")
		time.Sleep(5 * time.Second)
		f.awaitCopyStates("users", "ok")
	})
}
