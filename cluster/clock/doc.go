// Package clock gives a member the right time although the clock of its machine is wrong.
//
// All parts of a member read one Clock. It shows the machine's time, with two exceptions:
//
//  1. The machine's clock jumps by more than SkewMax. The very next reading notices that, and goes on
//     from the earlier time by the monotonic clock. Run then asks the other nodes.
//  2. A majority of the shard's machines agree on a time that is more than SkewMax from this machine's.
//     The Clock then shows their time, and keeps it while they are away.
//
// Nodes tell each other the time of their machines, so one correction never confirms another. With
// fewer than three nodes the Clock corrects nothing.
//
// Above: server, server/member. Below: nothing but tools.
// Concurrency: all methods may run together. Now takes no lock and allocates nothing.
// Invariant: a correction changes no monotonic reading, so timeouts and ages do not notice it.
// Read clock.go first, then compare.go.
package clock
