package otlp

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varve-db/varve/series"
)

// scopeWith returns a ScopeMetrics with a counter m. Its points have these attributes, and begin in their own millisecond.
func scopeWith(name string, temporality byte, attributes ...[]byte) []byte {
	var data []byte
	for _, a := range attributes {
		data = append(data, bytesField(1, fixedField(startTag, 5e9), fixedField(timeTag, 5e9+1), fixedField(asIntTag, 3), a)...)
	}
	counter := bytesField(dataSum, data, []byte{2<<3 | wireVarint, temporality, 3<<3 | wireVarint, 1})
	return bytesField(2, bytesField(1, bytesField(1, []byte(name))), bytesField(2, bytesField(1, []byte("m")), counter))
}

// collidingAttributes returns two attributes that have one hash in the series cache.
func collidingAttributes() (first, second []byte) {
	seen := map[uint32][]byte{}
	for i := 0; ; i++ {
		a := attributeField(fmt.Sprint(i))
		hash := hashPoint(1, a)
		if earlier := seen[hash]; earlier != nil {
			return earlier, a
		}
		seen[hash] = a
	}
}

// Each case sends one request until its series are in the cache, and then another that must not get the same result.
func TestKnownSeriesDecodeAsTheGeneralPathAfterAChange(t *testing.T) {
	a, b := collidingAttributes()
	const cumulative = temporalityCumulative
	usual := scopeWith("s", cumulative, a)
	scopes, starts := &Options{ScopeLabels: true}, &Options{SeparateStarts: true}
	plain := &Options{}
	type request struct {
		options *Options
		scopes  []byte
	}
	for name, requests := range map[string][2]request{
		"a reload":                    {{plain, usual}, {&Options{TypeAndUnitLabels: true}, usual}},
		"one metric in two scopes":    {{scopes, usual}, {scopes, slices.Concat(usual, scopeWith("other", cumulative, a))}},
		"two keys with one hash":      {{plain, usual}, {plain, scopeWith("s", cumulative, b, a)}},
		"a counter turns to deltas":   {{plain, usual}, {plain, scopeWith("s", temporalityDelta, a)}},
		"a start in the same instant": {{starts, usual}, {starts, usual}},
	} {
		var current *Options
		newDecoder := func() *Decoder {
			return NewDecoder(Options{Current: func() *Options { return current }, Deltas: NewDeltas(DeltaOptions{})})
		}
		fast, general, stored := newDecoder(), newDecoder(), newSeriesStore()
		general.generalOnly = true
		for i, r := range requests {
			current = r.options
			for round := range 3 {
				batch, body := stored.batch(0), bytesField(1, r.scopes)
				got, want := decodeAndDescribe(fast, batch, body, nil), decodeAndDescribe(general, new(series.Batch), body, nil)
				stored.add(0, batch)
				if got.text != want.text {
					t.Errorf("%s, request %d, round %d: got\n%s\nwant\n%s", name, i, round, got.text, want.text)
				}
				if i == 0 && round == 2 && got.numbered == 0 {
					t.Errorf("%s: the cache is not used: %s", name, got.text)
				}
			}
		}
	}
}
