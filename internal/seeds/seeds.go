// Package seeds says where the randomness of tests begins, and how long they run.
//
// Above: tests. Below: nothing of ours.
// Concurrency: everything here may be used by many goroutines.
package seeds

import (
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Of returns a seed for a test, and logs it. It is always the same one, so that a
// change alone can turn the test red, unless the environment says otherwise:
// VARVE_SEED is a number, or "random" for another one each time.
func Of(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(os.Getenv("VARVE_SEED"), 10, 64)
	switch {
	case os.Getenv("VARVE_SEED") == "random":
		seed = rand.Uint64()
	case err != nil:
		name := fnv.New64a()
		name.Write([]byte(t.Name()))
		seed = name.Sum64()
	}
	t.Logf("VARVE_SEED=%d", seed)
	return seed
}
