package keymove

import (
	"testing"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
)

func TestADatabaseTakesItsCollationAlong(t *testing.T) {
	withWorld(t, func(w *world) {
		here := w.shards[1].lead().documents
		w.must(here.CreateWith(w.ctx, "d.c", value.Field("locale", value.String("en")).Data, nil))
		_, err := here.Put(w.ctx, "d.c", value.ToRaw(value.String("é")), value.Field("a", value.True).Data, document.Condition{})
		w.must(err)
		w.want(placement.Name{Kind: placement.Database, Name: "d"}, 2)
		w.awaitRest()
		there := w.shards[2].lead()
		_, err = there.documents.Get(w.ctx, "d.c", value.ToRaw(value.String("e\u0301")))
		w.must(err)
	})
}
