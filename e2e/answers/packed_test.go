//go:build e2e

package answers

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
)

func TestSameAnswersAcrossPacking(t *testing.T) {
	commands := seeds.Count(t, "VARVE_COMMANDS", 8000, 30_000)
	c := &comparison{subject: newSubject(t, "3"), agreed: map[string]int{}, differing: map[string]bool{}}
	c.oracles = []*oracle{startOracle(t, "VARVE_VALKEY", "3")}
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	for i := 0; i < commands && !c.diverged; i++ {
		c.run(memorytest.Tide(random, i))
		c.databases[0].Tick(redisdb.Stamp{Now: time.Now().UnixMilli()}) // It packs what has shrunk.
		if i%100 == 0 {
			c.steps = nil
			for _, key := range []string{"s", "h", "z", "l", "i", "n", "y"} {
				c.read(key)
			}
		}
	}
	t.Logf("replies: %v", c.agreed)
}
