package shardtest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

// withLockingRegions runs two single nodes that have exchanged their first deposits. Only us has Redis clients.
func withLockingRegions(t *testing.T, test func(eu, us *fleet)) {
	withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us", layout: withRedisIn(2, layout{}, 1)}}}, func(w *globe) {
		time.Sleep(5 * time.Second)
		test(w.region("eu"), w.region("us"))
	})
}

// holdLockAtHome returns as soon as both regions have declared database 0, and its home holds a lock.
func holdLockAtHome(eu, us *fleet) {
	eu.declareAt(1, "redis:0", atHomeInEU)
	us.declareAt(1, "redis:0", atHomeInEU)
	eu.await("a free lock", func() bool { return eu.takeLock("redis:0").code == http.StatusCreated })
}

// contendForLock asks for the lock every millisecond, until the region knows that it is held or asks for a declaration.
func (f *fleet) contendForLock() (reply string) {
	client := f.plainRedisAt(1)
	defer client.leave()
	for range 20_000 {
		reply = client.here("SET", "lock", "v", "NX")
		if reply == "+OK" {
			f.t.Fatal("the region grants a lock that its home holds")
		}
		if reply == "$nil" || strings.Contains(reply, "run varve kv declare") {
			return reply
		}
		time.Sleep(time.Millisecond)
	}
	f.t.Fatalf("the region stays undecided: %s", reply)
	return reply
}

// editStore stops the first node for a change of its store.
func (f *fleet) editStore(edit func(kv.Store)) {
	f.stop(1)
	store, err := pebblekv.Open(filepath.Join(f.nodes[1].folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
	f.must(err)
	edit(store)
	f.must(store.Close())
	f.start(1)
	f.awaitReady(1)
}

func TestANewDiskGrantsNoHeldLockAtAnyMoment(t *testing.T) {
	rounds := uint64(3)
	if seeds.Long() {
		rounds = 100
	}
	for seed := range rounds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			withLockingRegions(t, func(eu, us *fleet) {
				time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
				holdLockAtHome(eu, us)
				time.Sleep(time.Duration(random.IntN(2)*random.IntN(1500)) * time.Millisecond)
				us.replaceDisk()
				us.contendForLock()
			})
		})
	}
}

// On busy cores a region can use a keyspace for seconds before its peer has stored the hello that tells of it.
func TestANewDiskGrantsNoHeldLockOfAKeyspaceThatItsDepositLacks(t *testing.T) {
	withLockingRegions(t, func(eu, us *fleet) {
		var earlier kv.Batch
		eu.editStore(func(store kv.Store) {
			key := keyspace.AppendString([]byte{keyspace.Node}, "hellos")
			hellos, err := store.Get(key)
			eu.must(err)
			earlier.Set(key, hellos)
		})
		holdLockAtHome(eu, us)
		us.empty(1)
		eu.editStore(func(store kv.Store) { eu.must(store.Apply(&earlier, kv.Sync)) })
		us.start(1)
		us.awaitReady(1)
		us.contains("the lock", us.contendForLock(), "TRYAGAIN", "run varve kv declare redis:0")
		us.declareAt(1, "redis:0", atHomeInEU)
		us.contains("the lock", us.contendForLock(), "$nil")
	})
}
