package document

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv/memkv"
)

// Only the new tables know that the Cherokee letters Ꭰ and ꭰ differ in nothing but case.

// withOldTables returns a fixture that stores collections as release 0.3.0 did, until upgrade is called.
func withOldTables(t *testing.T) (f *fixture, upgrade func()) {
	f = fixtureOn(t, memkv.New(memkv.Options{}), Options{})
	f.tables = collation.OldTables
	return f, func() { f.tables = collation.Tables }
}

func (f *fixture) wantOldTables(old bool) {
	f.t.Helper()
	wantEqual(f.t, "the verification tells of old tables", f.verify().OldTables, old)
	wantEqual(f.t, "a finding names the collection", strings.Contains(fmt.Sprint(f.Findings(f.t.Context())), users), old)
}

func TestIndexesAndScansShareTheirTables(t *testing.T) {
	f, upgrade := withOldTables(t)
	f.insert(parseAll("{'_id':1,'a':'Ꭰ'}", "{'_id':2,'a':'ꭰ'}")...)
	check := func(want string, hints ...string) {
		t.Helper()
		for _, hint := range append(hints, "'_id_'") {
			q := Query{Filter: parse("{'a':'ꭰ'}"), Collation: parse(withoutCase), Hint: parseValue("%s", hint)}
			wantEqual(t, hint, fmt.Sprint(ids(f.find(q))), want)
		}
	}
	must(t, f.createIndex("{'key':{'a':1},'collation':"+withoutCase+"}", true))
	upgrade()
	must(t, f.createIndex("{'key':{'a':-1},'collation':"+withoutCase+"}", true))
	check("[2]", "'a_1'", "'a_-1'")
	f.wantOldTables(true)

	q := Query{Sort: parse("{'b':1,'a':1}"), Collation: parse(withoutCase)}
	cursor, err := f.Find(t.Context(), users, q)
	must(t, err)
	cursor.Next(t.Context())
	q.After = cursor.Token()
	cursor.Close()

	must(t, f.DropIndex(t.Context(), users, parseValue("'*'")))
	f.wantOldTables(false)
	must(t, f.createIndex("{'key':{'a':1},'collation':"+withoutCase+"}", true))
	check("[1 2]", "'a_1'")
	_, err = f.Find(t.Context(), users, q)
	wantEqual(t, "a cursor of the old tables is refused", isRefusal(err), true)
}

func TestOutRenewsTheTables(t *testing.T) {
	f, upgrade := withOldTables(t)
	must(t, f.CreateWith(t.Context(), users, parse(withoutCase), nil))
	f.index("{'a':1}")
	f.insert(parseAll("{'_id':'Ꭰ','a':'x'}", "{'_id':'ꭰ'}")...)
	must(t, f.writeStages(t.Context(), "{'$out':'users'}"))
	upgrade()
	wantCode(t, f.writeStages(t.Context(), "{'$out':'users'}"), value.DuplicateKey)
	f.wantOldTables(true)
	must(t, f.Remove(t.Context(), users, parseValue("'ꭰ'"), Condition{}))
	must(t, f.writeStages(t.Context(), "{'$out':'users'}"))
	f.wantOldTables(false)
	f.wantFound("{'_id':'ꭰ','a':'X'}", "{'_id':'Ꭰ','a':'x'}")
}

func TestPipelinesCrossTables(t *testing.T) {
	f, upgrade := withOldTables(t)
	must(t, f.CreateWith(t.Context(), users+"_old", parse(withoutCase), nil))
	upgrade()
	must(t, f.CreateWith(t.Context(), users, parse(withoutCase), nil))
	f.insert(parse("{'_id':'Ꭰ','a':'ꭰ'}"))
	for range 2 {
		must(t, f.writeStages(t.Context(), "{'$merge':'users_old'}"))
	}
	must(t, f.writeStages(t.Context(), "{'$lookup':{'from':'users_old','localField':'a','foreignField':'_id','as':'a'}},{'$out':'users'}"))
	f.wantFound("{}", "{'_id':'Ꭰ','a':[{'_id':'Ꭰ','a':'ꭰ'}]}")
}
