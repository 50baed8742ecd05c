package shardtest

import (
	"net/http"
	"testing"
	"time"
)

func TestAMinorityReadsAtOnceAfterARestart(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.demand(1, "PUT", "/kv/spaces/fast", `{"engine":"memory"}`)
		f.demand(1, "PUT", "/kv/v1/a/k", "kept")
		time.Sleep(25 * time.Second) // The stores note that they are complete.
		f.kill(1, 2, 3)
		f.start(3)
		f.await("the store of n3", func() bool { return f.get(3, "/kv/v1/a/k?stale=10m").code == http.StatusOK })
		if f.member(3) != nil {
			t.Error("the first read came only after the node had given up on its logs")
		}
		for range 2 {
			began := time.Now()
			got := f.get(3, "/kv/v1/a/k?stale=10m")
			age, _ := time.ParseDuration(got.header.Get("X-Varve-Stale"))
			if took := time.Since(began); got.body != "kept" || age <= 0 || age > time.Minute || took > 5*time.Millisecond {
				t.Errorf("a stale read gave %s of age %s after %s", got, age, took)
			}
			for _, path := range []string{"/kv/v1/a/k", "/kv/v1/a/k?stale=1s", "/kv/v1/fast/k?stale=10m", "/-/ready"} {
				f.contains(path, f.get(3, path), "503 ")
			}
			f.contains("a write", f.ask(3, "PUT", "/kv/v1/a/k?stale=10m", "lost"), "503 ")
			f.await("the end of n3's wait", func() bool { return f.member(3) != nil })
		}
	})
}
