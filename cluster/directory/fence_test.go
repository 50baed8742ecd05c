package directory_test

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/kv/memkv"
)

// No goroutine runs here, as in a process that was frozen and has just got a request.
func TestALeaseLapsesByTheClockAlone(t *testing.T) {
	d, err := directory.Open(memkv.New(memkv.Options{}), directory.Options{Shard: 2})
	if err != nil {
		t.Fatal(err)
	}
	now, led := time.Unix(1000, 0), false
	renew := func() {
		d.Renew(&directory.Lease{Until: now.Add(time.Second), Now: func() time.Time { return now }, Led: func() bool { return led }})
	}
	expect := func(when string, want error) {
		t.Helper()
		if got := d.Closed(); !errors.Is(got, want) {
			t.Errorf("%s the node is closed by %v, want %v", when, got, want)
		}
	}
	renew()
	now = now.Add(time.Second)
	expect("in a minority", nil)
	led = true
	expect("with a leader", directory.ErrCutOff)
	led = false
	expect("after that leader", directory.ErrCutOff)

	changed := d.Changed()
	led = true
	renew()
	expect("after a renewal", nil)
	select {
	case <-changed:
	default:
		t.Error("the renewal has woken nobody")
	}
}
