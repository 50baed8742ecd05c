// Package kvtest checks that a store keeps the contract of kv: with targeted cases, and with
// random operations that it compares with a sorted model. Run checks an engine, RunWrapper a
// store on another one, and RunReplicated the coordination of a replicated store.
//
// Above: the tests of every engine and wrapper. Below: kv, memkv.
// Concurrency: subtests run one after the other, each on its own store.
// Read run.go first, then wrapper.go and random.go.
package kvtest
