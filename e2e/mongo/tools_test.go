//go:build e2e

package mongo

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/e2e/processtest"
)

// shell runs commands with MongoDB's tools in a folder.
func shell(t *testing.T, folder string, from, to peer, script string) (string, error) {
	cmd := processtest.Command(t.Context(), "sh", "-ec", script)
	cmd.Dir = folder
	cmd.Env = append(cmd.Env, "FROM="+from.url, "TO="+to.url, "PATH="+os.Getenv("PATH")+":"+mongoTool(t, ""))
	output, err := cmd.CombinedOutput()
	return string(output), err
}

const shopCollections = 12

func (p peer) fillShop(t *testing.T) {
	engine := "'storageEngine': {'wiredTiger': {'configString': 'block_compressor=zlib'}}"
	options := []string{
		engine, "'collation': {'locale': 'en', 'strength': 2}", "'validator': {'mail': {'$regex': '^(?!root)'}}",
		"'validator': {'none': 1}, 'validationLevel': 'off'", "'changeStreamPreAndPostImages': {'enabled': false}",
	}
	indexes := []string{engine, "'hidden': true", "'collation': {'locale': 'de', 'strength': 1}", "'sparse': true, 'background': true"}
	for i := range shopCollections {
		p.do(t, parseCommand(t, fmt.Sprintf("{'create': 'c%d', %s}", i, options[i%len(options)])))
		p.do(t, parseCommand(t, fmt.Sprintf("{'createIndexes': 'c%d', 'indexes': [{'key': {'mail': 1}, 'name': 'mail', 'unique': true, %s}]}",
			i, indexes[i%len(indexes)])))
		p.do(t, parseCommand(t, fmt.Sprintf("{'insert': 'c%d', 'documents': [{'_id': 'B', 'mail': 'b'}, {'_id': '%s', 'mail': '%s'}]}",
			i, strings.Repeat("a", 5000), strings.Repeat("m", 40_000))))
	}
	p.do(t, parseCommand(t, "{'insert': 'c2', 'documents': [{'_id': 'invalid', 'mail': 'root'}], 'bypassDocumentValidation': true}"))
}

// shop describes the documents and the unique indexes of what fillShop has stored.
func (p peer) shop(t *testing.T) (lines []string) {
	sums := p.do(t, parseCommand(t, "{'dbHash': 1}"))
	for i := range shopCollections {
		name := fmt.Sprint("c", i)
		cursor, err := p.Database("shop").Collection(name).Indexes().List(t.Context())
		mustWork(t, err)
		var indexes []bson.Raw
		mustWork(t, cursor.All(t.Context(), &indexes))
		for _, x := range indexes {
			if !x.Lookup("unique").IsZero() {
				lines = append(lines, fmt.Sprintln(name, sums.Lookup("collections", name), x.Lookup("key"), x.Lookup("collation"), x.Lookup("hidden")))
			}
		}
	}
	return lines
}

func TestTheManualsCommandsMoveADump(t *testing.T) {
	page, err := os.ReadFile("../../docs/keys/FROM-MONGODB.md")
	mustWork(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	plain, repair := blocks[0][1], blocks[1][1]
	mongodb, varve := mongoPeer(t, t.TempDir()), varvePeer(t, t.TempDir())
	mongodb.fillShop(t)
	want := mongodb.shop(t)
	move := func(t *testing.T, folder string, from, to peer, script string) string {
		output, err := shell(t, folder, from, to, script)
		if err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
		if got := to.shop(t); len(got) != shopCollections || !slices.Equal(got, want) {
			t.Fatalf("got\n%s\nwant\n%s\n%s", got, want, output)
		}
		return output
	}
	move(t, t.TempDir(), mongodb, varve, plain)
	mustWork(t, mongodb.Database("shop").Drop(t.Context()))
	move(t, t.TempDir(), varve, mongodb, plain)
	for named, command := range map[string]string{
		"text index":             "'createIndexes': 'odd', 'indexes': [{'key': {'a': 'text'}, 'name': 'x'}]",
		"geospatial index":       "'createIndexes': 'odd', 'indexes': [{'key': {'a': '2dsphere'}, 'name': 'x'}]",
		"hashed index":           "'createIndexes': 'odd', 'indexes': [{'key': {'a': 'hashed'}, 'name': 'x'}]",
		"wildcard index":         "'createIndexes': 'odd', 'indexes': [{'key': {'a.$**': 1}, 'name': 'x'}]",
		"capped collection":      "'create': 'odd', 'capped': true, 'size': 4096",
		"clustered collection":   "'create': 'odd', 'clusteredIndex': {'key': {'_id': 1}, 'unique': true}",
		"time-series collection": "'create': 'odd', 'timeseries': {'timeField': 'at'}",
		"locale .ja.":            "'createIndexes': 'odd', 'indexes': [{'key': {'a': 1}, 'name': 'x', 'collation': {'locale': 'ja'}}]",
		"locale .zh.":            "'create': 'odd', 'collation': {'locale': 'zh'}",
		"caseLevel":              "'create': 'odd', 'collation': {'locale': 'sv', 'caseLevel': true}",
		"maxVariable":            "'create': 'odd', 'collation': {'locale': 'en', 'alternate': 'shifted', 'maxVariable': 'space'}",
		"a view":                 "'create': 'odd', 'viewOn': 'c1', 'pipeline': []",
	} {
		t.Run(named, func(t *testing.T) {
			folder := t.TempDir()
			mustWork(t, varve.Database("shop").Drop(t.Context()))
			mustWork(t, mongodb.Database("shop").Collection("odd").Drop(t.Context()))
			mongodb.do(t, parseCommand(t, "{"+command+"}"))
			if output, err := shell(t, folder, mongodb, varve, plain); err == nil || !regexp.MustCompile("Failed.*"+named).MatchString(output) {
				t.Errorf("the first try does not fail by name: %v\n%s", err, output)
			}
			if output := move(t, folder, mongodb, varve, repair); !strings.Contains(output, "odd.metadata.json: left out") {
				t.Errorf("the commands do not say what they leave out:\n%s", output)
			}
		})
	}
}

func TestMongostatShowsItsTable(t *testing.T) {
	tool := mongoTool(t, "mongostat")
	output := run(t, tool, varvePeer(t, t.TempDir()).url, "--rowcount=1")
	if !regexp.MustCompile(`insert +query.* res .*net_in.*\n +\*0 +\*0 .*\dM .* [1-9]\d*b `).MatchString(output) {
		t.Errorf("no table:\n%s", output)
	}
}
