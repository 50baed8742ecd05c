package documenttest_test

import (
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/document/documenttest"
	"github.com/varve-db/varve/keys/document/match"
)

func documents(g *documenttest.Generator, n int) []bson.Raw {
	docs := make([]bson.Raw, n)
	for i := range docs {
		docs[i] = g.Document(i)
	}
	return docs
}

func TestFiltersEqualTheNaiveMatcher(t *testing.T) {
	g := documenttest.NewGenerator(seeds.Of(t))
	var docs []bson.Raw
	var decoded []bson.D
	matched, tried := 0, 0
	for round := range seeds.Count(t, "VARVE_ROUNDS", 3000, 100_000) {
		if round%100 == 0 {
			docs, decoded = documents(g, 40), nil
			for _, doc := range docs {
				decoded = append(decoded, documenttest.Decode(doc))
			}
		}
		raw := g.Filter()
		filter, err := match.Compile(raw)
		if err != nil {
			t.Fatalf("%s: %v", raw, err)
		}
		naive := documenttest.Decode(raw)
		for i, doc := range docs {
			want := documenttest.MatchesDecoded(naive, decoded[i])
			if filter.Matches(doc) != want {
				t.Fatalf("%s\non %s\nthe naive matcher says %v", raw, doc, want)
			}
			if tried++; want {
				matched++
			}
		}
	}
	if t.Logf("%d of %d pairs match", matched, tried); matched < tried/20 || matched > tried/2 {
		t.Error("the generator's filters say too little")
	}
}
