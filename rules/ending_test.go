package rules

import (
	"bytes"
	"runtime"
	"testing"
	"time"
)

// A template computes, so this test runs on the real clock. Left alone, it would take two minutes.
func TestANewTermAndAStopEndARunningRule(t *testing.T) {
	stacks := make([]byte, 1<<20)
	await := func(what string, running bool, act func()) {
		t.Helper()
		deadline := time.Now().Add(time.Minute)
		act()
		for same := 0; same < 10; time.Sleep(10 * time.Millisecond) {
			if same++; bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("rules.(*expansion).")) != running {
				same = 0
			}
			if time.Now().After(deadline) {
				t.Fatalf("a minute after %s, running is %t", what, !running)
			}
		}
	}
	n := newNode(t)
	n.options.WarmUp = time.Nanosecond
	n.start()
	const endless = `{{ $x := printf "%0100000d" 0 }}{{ range 9999 }}{{ $y := match "(.*0){500}b" $x }}{{ end }}`
	await("its definition", true, func() {
		must(t, n.put(Edit{}, "g, interval: 1s", "{alert: A, expr: vector(1), annotations: {a: '"+endless+"'}}"))
	})
	await("the end of the term", false, func() { n.group.Resign() })
	await("a new term", true, func() { n.group.Lead() })
	await("a stop", false, n.stop)
	await("a start with the stored rule", true, n.start)
}
