package deletion

import (
	"testing"

	"github.com/varve-db/varve/cluster/replica"
	"github.com/varve-db/varve/tsdb"
)

func TestProgressAddsUpOverShards(t *testing.T) {
	shares := make([]share, 2)
	shares[0].Done = 2
	shares[0].Reports = []tsdb.DeletionReport{{Number: 1, Partitions: 9, Affected: 9}, {Number: 2, Partitions: 3, Affected: 3}}
	shares[1].Done = 1
	shares[1].Reports = []tsdb.DeletionReport{{Number: 2, Affected: 4, Error: "the first try"}, {Number: 2, Partitions: 1, Affected: 4}}
	r := sum(&replica.Deletion{Numbering: replica.Numbering{Number: 2}}, shares)
	if r.State != tsdb.DeletionRunning || r.Partitions != 4 || r.Affected != 7 {
		t.Errorf("%+v, want 4 of 7 partitions", r)
	}
}
