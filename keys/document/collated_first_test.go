package document

import (
	"testing"

	"github.com/varve-db/varve/kv"
)

func TestDefaultCollationOutlivesADamagedDefinition(t *testing.T) {
	f := newFixture(t)
	must(t, f.CreateWith(t.Context(), users, parse(withoutCase), nil))
	f.insert(parse("{'_id':'Ada'}"))
	var b kv.Batch
	b.Set(rowKey(f.describe().ID, kindDefinition), []byte("damage"))
	must(t, f.base.Apply(&b, kv.Sync))
	f.otherNode().wantFound("{'_id':'ada'}", "{'_id':'Ada'}")
}
