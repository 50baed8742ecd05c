package document

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const withoutCase = "{'locale':'en','strength':2}"

func TestTheMarkerOfAnEarlierReleaseIsNoDamage(t *testing.T) {
	must(t, CheckRow([]byte(keyspace.DocumentsExtendedKey), nil))
}

func (f *fixture) checkEachRow() {
	f.verify()
	must(f.t, kv.Walk(f.base, []byte{keyspace.Documents}, []byte{keyspace.Documents + 1}, f.damaged, func(key, row []byte) bool {
		must(f.t, CheckRow(key, row))
		return true
	}))
}

func TestLongKeysStayUniqueAndOrdered(t *testing.T) {
	id, text := strings.Repeat("i", 5000), strings.Repeat("t", 40000)
	for _, by := range []string{"", "{'locale':'en'}"} {
		f := newFixture(t)
		must(t, f.CreateWith(t.Context(), users, parse("%s", by), nil))
		must(t, f.createIndex("{'key':{'a':-1},'unique':true}", true))
		for i := range 3 {
			f.insert(parse("{'_id':'%s%d','a':'%s%d','n':%d}", id, i, text, 2-i, i))
		}
		wantCode(t, f.refused("{'a':'"+text+"1'}"), value.DuplicateKey)
		wantCode(t, f.refused("{'_id':'"+id+"1'}"), value.DuplicateKey)
		q := Query{Filter: parse("{'a':{'$gt':'%s0'}}", text), Sort: parse("{'a':1}"), Projection: parse("{'_id':0,'n':1}"), Hint: parseValue("'a_-1'")}
		wantEqual(t, "a range in pages", show(f.pages(q, 1, func() {})...), "{'n':1} {'n':0}")
		must(t, f.Remove(t.Context(), users, parseValue("'%s1'", id), Condition{}))
		f.checkEachRow()
	}
}

func TestKeysOfOtherTablesAreNeverUsed(t *testing.T) {
	f := newFixture(t)
	spec := "{'key':{'a':1},'unique':true,'collation':" + withoutCase + "}"
	must(t, f.createIndex(spec, true))
	f.insert(parse("{'_id':1,'a':'x'}"))
	must(t, f.Transact(t.Context(), users, func(w *Writer) error {
		d := w.definition.edit()
		d.Tables = "other"
		return w.declare(d)
	}))
	_, err := f.Find(t.Context(), users, Query{})
	wantCode(t, err, incompatibleCollation)
	wantCode(t, f.refused("{'a':'y'}"), incompatibleCollation)
	wantCode(t, f.createIndex("{'key':{'b':1},'collation':"+withoutCase+"}", true), incompatibleCollation)
	must(t, f.DropIndex(t.Context(), users, parseValue("'a_1'")))
	must(t, f.createIndex(spec, true))
	wantCode(t, f.refused("{'a':'X'}"), value.DuplicateKey)
}

func TestHiddenIndexExpiresUnderItsOwnCollation(t *testing.T) {
	f := newFixture(t)
	must(t, f.createIndex("{'key':{'at':1},'expireAfterSeconds':1,'hidden':true,'partialFilterExpression':{'k':'x'},'collation':"+withoutCase+"}", true))
	f.fill(3, func(i int) string { return fmt.Sprintf("'k':'%c','at':{'$date':'2026-01-01T00:00:00Z'}", "xXy"[i]) })
	f.pass(time.Hour)
	f.settle()
	wantEqual(t, "left", fmt.Sprint(ids(f.find(Query{}))), "[2]")
}

func TestOtherKindsOfIndexAreRefusedByName(t *testing.T) {
	for keys, kind := range map[string]string{
		"'_fts':'text','_ftsx':1": "text", "'$**':'text'": "text", "'a':1,'b':'2dsphere'": "geospatial", "'a':'hashed'": "hashed", "'a.$**':1": "wildcard",
	} {
		_, err := ParseIndexLeniently(parse("{'weights':{},'key':{%s},'name':'n'}", keys))
		wantCode(t, err, value.CannotCreateIndex)
		wantEqual(t, err.Error(), strings.Contains(err.Error(), "n is a "+kind+" index"), true)
	}
}
