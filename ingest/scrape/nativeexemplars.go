package scrape

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/varve-db/varve/series"
)

// exemplarsTag begins each exemplar of a native histogram. The field's number is 16, so its tag has two bytes.
const exemplarsTag = "\x82\x01"

// exemplarList is the repeated field with a native histogram's exemplars. A histogram without
// exemplars of its own has those of its classic buckets.
type exemplarList struct {
	place     stretch
	count     int32 // of the fields
	inBuckets bool
}

// cutExemplarList takes such a field, and checks it.
func cutExemplarList(m *message, inBuckets bool) (_ exemplarList, ok bool) {
	list := exemplarList{place: m.rest(), inBuckets: inBuckets}
	for ; !m.done(); list.count++ {
		if _, ok := list.cutExemplar(m); !ok {
			return list, false
		}
	}
	return list, true
}

// cutExemplar takes one field of the list. The place is zero for a bucket without an exemplar.
func (l exemplarList) cutExemplar(m *message) (place stretch, ok bool) {
	if l.inBuckets {
		bucket, ok := cutProtoBucket(m)
		return bucket.exemplar, ok
	}
	if !bytes.HasPrefix(m.page[m.at:], []byte(exemplarsTag)) {
		return stretch{}, false
	}
	exemplar, found := m.delimited(m.at + len(exemplarsTag))
	_, ok = readProtoExemplar(exemplar.rest().of(m.page), nil)
	return exemplar.rest(), found && ok
}

// exemplarCursor picks the exemplars that Prometheus's parser gives. That parser does not rewind between adjacent
// native histograms of a family: it skips as many exemplars, or buckets, as it has read of an earlier histogram.
type exemplarCursor struct {
	run                int32
	exemplars, buckets int32
}

// advance returns the part of a histogram's list that counts. Call it where the parser would be asked for exemplars.
func (c *exemplarCursor) advance(n *protoNative, body []byte) exemplarList {
	if c.run != n.run {
		*c = exemplarCursor{run: n.run}
	}
	list, passed := n.exemplars, &c.exemplars
	if list.inBuckets {
		passed = &c.buckets
	}
	if list.count <= *passed {
		return exemplarList{}
	}
	m := list.place.message(body)
	for range *passed {
		list.cutExemplar(&m)
	}
	list.place = m.rest()
	list.count -= *passed
	*passed += list.count
	return list
}

// addNativeExemplars adds a list to the row begun last, which is of the entry at i, unless an earlier scrape has stored that list.
func (t *transaction) addNativeExemplars(i int, r *reading, list exemplarList) {
	if stored := t.cache.layout.exemplars; i < len(stored) {
		key := textKey(list.place.of(r.page))
		if stored[i] == key {
			return
		}
		stored[i] = key
	}
	first := len(t.batch.Exemplars)
	m := list.place.message(r.page)
	for range list.count {
		place, _ := list.cutExemplar(&m) // protoPage has accepted it.
		t.batch.BeginLabels()
		x, _ := readProtoExemplar(place.of(r.page), &t.batch)
		if !x.hasAt {
			continue // The parser drops it, as it could not be told from its repeats.
		}
		if reason, detail := t.batch.AddExemplar(x.at, x.v, t.scraper.options.LabelRules); reason != "" {
			t.refuseExemplar(t.spelling(i, r), reason, detail)
		}
	}
	t.batch.BeginLabels() // drops those of an exemplar that was left out
	slices.SortFunc(t.batch.Exemplars[first:], func(a, b series.Exemplar) int {
		return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Value, b.Value))
	})
}

// nativeExemplars advances the cursor over a reading that protoPage has read.
func (t *transaction) nativeExemplars(r *reading) exemplarList {
	if r.native == nil {
		return exemplarList{}
	}
	return t.proto.natives.cursor.advance(r.native, r.page)
}
