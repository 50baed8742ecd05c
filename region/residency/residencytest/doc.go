// Package residencytest takes an implementation of residency through orders of declarations, hellos and restores.
//
// Promise: a test fails if data reaches a region that its writer has not named at the time of the write or later.
// Each region writes all the time, and data moves as soon and as far as the implementation lets it.
//
// Above: the tests of region/residency, region/homes and region/samples. Below: nothing.
// Concurrency: each call has its own world.
// Read world.go first, then orders.go.
package residencytest
