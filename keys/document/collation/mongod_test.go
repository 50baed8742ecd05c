package collation

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/zeebo/xxh3"
	"go.mongodb.org/mongo-driver/v2/bson"
	"golang.org/x/text/unicode/norm"
)

var mongod = flag.String("mongod", "", "address of a MongoDB server whose orders to record")

// ranking writes a collation in full, and its classes of equal words in order. It is "" for a refused one.
type ranking func(spec bson.Raw, words []string) string

//test:unraced
func TestOrdersAreMongoDBs(t *testing.T) {
	const path = "testdata/orders.txt"
	text, err := os.ReadFile(path)
	must(t, err)
	lines := strings.Split(string(text), "\n")
	var theirs ranking
	if *mongod != "" {
		theirs = mongodRanking(t)
	}
	for i, line := range lines {
		fields := strings.Split(line, "\t")
		if len(fields) != 3 {
			continue
		}
		words := wordsOf(strings.Fields(fields[1]))
		if theirs != nil {
			fields[2] = digestRanks(t, theirs, fields[0], words)
			lines[i] = strings.Join(fields, "\t")
		}
		if got := digestRanks(t, ownRanking, fields[0], words); got != fields[2] {
			t.Errorf("%s at strengths 1 to 5: got %s, want %s", fields[0], got, fields[2])
		}
	}
	for name := range locales {
		if !strings.Contains(string(text), `"`+name+`"`) {
			t.Errorf("%s lacks the locale %s", path, name)
		}
	}
	if theirs != nil {
		must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	}
}

func wordsOf(pieces []string) []string {
	random := rand.New(rand.NewPCG(1, 2))
	words := []string{"", " ", "a b", "ab", "aa", "Aa", "AA"}
	for _, piece := range pieces {
		for length := range 4 {
			word := piece
			for range length {
				word += pieces[random.IntN(len(pieces))]
			}
			words = append(words, word, norm.NFD.String(word), strings.ToUpper(word))
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}

func digestRanks(t *testing.T, rank ranking, spec string, words []string) string {
	var digests []string
	for strength := 1; strength <= 5; strength++ {
		ranks := rank(document(t, fmt.Sprintf(`{"strength":%d,%s`, strength, spec[1:])), words)
		digests = append(digests, fmt.Sprintf("%08x", uint32(xxh3.HashString(ranks))))
	}
	return strings.Join(digests, " ")
}

func ownRanking(spec bson.Raw, words []string) string {
	c, err := Parse(spec)
	if err != nil {
		return ""
	}
	classes := map[string][]string{}
	for _, word := range words {
		key := string(c.AppendKey(nil, word))
		classes[key] = append(classes[key], word)
	}
	ranks := []string{string(c.Spec())}
	for _, key := range slices.Sorted(maps.Keys(classes)) {
		ranks = append(ranks, strings.Join(classes[key], "="))
	}
	return strings.Join(ranks, "<")
}

func mongodRanking(t *testing.T) ranking {
	client := connect(t)
	run := func(format string, args ...any) (bson.Raw, error) {
		return client.Database("test").RunCommand(t.Context(), document(t, fmt.Sprintf(format, args...))).Raw()
	}
	return func(spec bson.Raw, words []string) string {
		plan, err := run(`{"explain":{"find":"none","collation":%s}}`, spec)
		if err != nil {
			return ""
		}
		reply, err := run(`{"aggregate":1,"collation":%s,"cursor":{"batchSize":100000},"pipeline":[{"$documents":[{"w":{"$literal":["%s"]}}]},
			{"$unwind":"$w"},{"$group":{"_id":{"$_internalKeyStringValue":{"input":"$w","collation":%[1]s}},"words":{"$push":"$w"}}},
			{"$sort":{"words":1}}]}`, spec, strings.Join(words, `","`))
		must(t, err)
		var classes []struct{ Words []string }
		must(t, reply.Lookup("cursor", "firstBatch").Unmarshal(&classes))
		ranks := []string{string(plan.Lookup("queryPlanner", "collation").Value)}
		for _, class := range classes {
			ranks = append(ranks, strings.Join(class.Words, "="))
		}
		return strings.Join(ranks, "<")
	}
}
