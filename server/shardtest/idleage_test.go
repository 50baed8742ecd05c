package shardtest

import (
	"net/http"
	"testing"
	"time"
)

func TestTheAgeOfAStaleReadAfterAnIdleClusterIsKilled(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		const path = "/kv/v1/a/k?stale=1h"
		f.demand(1, http.MethodPut, "/kv/v1/a/k", "value")
		time.Sleep(14 * time.Second)
		killed := time.Now()
		f.kill(1, 2, 3)
		f.start(2)
		f.await("a stale read", func() bool { return f.get(2, path).code == http.StatusOK })
		age, err := time.ParseDuration(f.get(2, path).header.Get("X-Varve-Stale"))
		if passed := time.Since(killed); err != nil || age < passed || age > passed+6*time.Second {
			t.Errorf("after %v the age is %v, %v", passed, age, err)
		}
	})
}
