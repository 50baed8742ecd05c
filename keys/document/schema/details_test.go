package schema

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/document/shape"
	"github.com/varve-db/varve/keys/document/value"
)

func check(t *testing.T, validator string, doc bson.Raw) *value.Error {
	t.Helper()
	v, err := Compile(parse(t, validator))
	if err != nil {
		t.Fatal(validator, err)
	}
	return value.AsError(v.Check(doc, t.Context().Err))
}

func TestDetailsAreMongoDBs(t *testing.T) {
	recorded, err := os.ReadFile("testdata/details.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(recorded)) {
		if line[0] == '#' {
			continue
		}
		fields, got := strings.Split(line, "\t"), parse(t, "{}")
		if fault := check(t, fields[0], parse(t, fields[1])); fault != nil {
			got = fault.Info
		}
		if !bytes.Equal(got, parse(t, fields[2])) {
			text, _ := bson.MarshalExtJSON(got, false, false)
			t.Errorf("%s on %s\n got %s\nwant %s", fields[0], fields[1], text, fields[2])
		}
	}
}

func TestDetailsAreBounded(t *testing.T) {
	long := value.Field("a", value.String(strings.Repeat("a", 5000))).Data
	for _, validator := range []string{
		"{'$or':[" + strings.Repeat("{'a':1},", 1000) + "{'a':2}]}",
		strings.Repeat("{'$or':[", 45) + "{'a':1}" + strings.Repeat("]}", 45),
		"{'$jsonSchema':{'properties':{'a':{'anyOf':[" + strings.Repeat("{'maxLength':1},", 100) + "{'enum':[1]}]}}}}",
	} {
		info := check(t, validator, long).Info
		if err := value.Validate(info); err != nil || len(info) > shape.ReportBytesMax || !value.Truthy(value.Get(info, "truncated")) {
			t.Errorf("%.50s gives %d bytes, %v", validator, len(info), err)
		}
	}
}

func TestSearchAtItsLimitIsNoVerdict(t *testing.T) {
	long := value.Field("a", value.String(strings.Repeat("a", 1<<18))).Data
	for _, validator := range []string{
		"{'a':{'$not':{'$regex':'^((?!b).)*$'}}}",
		"{'$expr':{'$regexMatch':{'input':'$a','regex':'^((?!b).)*$'}}}",
		"{'$jsonSchema':{'properties':{'a':{'not':{'pattern':'^((?!b).)*$'}}}}}",
		"{'$jsonSchema':{'$defs':{},'properties':{'a':{'not':{'pattern':'^((?!b).)*$'}}}}}",
	} {
		if fault := check(t, validator, long); fault == nil || fault.Code != value.SearchLimitExceeded {
			t.Errorf("%s gives %v", validator, fault)
		}
	}
}

func TestMigrationDoesNotBacktrack(t *testing.T) {
	for _, regex := range []string{"(?=a)", "$pattern"} {
		m, err := CompileMigration([]bson.Raw{parse(t, "{'$set':{'b':{'$regexMatch':{'input':'a','regex':'"+regex+"'}}}}")}, expr.Scope{})
		if regex == "$pattern" && err == nil {
			_, err = m.Apply(t.Context(), parse(t, "{'_id':1,'pattern':'(?=a)'}"))
		}
		if err == nil || value.AsError(err).Code != value.NotImplemented {
			t.Errorf("%s: got %v", regex, err)
		}
	}
}
