package block

import "github.com/varve-db/varve/series"

// EachMetric calls visit with the runs of ordinals [first, end) of each metric. Series without a
// name come last, under the empty one.
func (r *Reader) EachMetric(visit func(name string, first, end uint32)) error {
	it, err := r.store.Scan(r.key(familyPostings), r.key(familyPostings+1))
	if err != nil {
		return err
	}
	defer it.Close()
	m, nameless := matching{reader: r, it: it}, r.all()
	var name string
	err = m.values(series.MetricName, "", func(value []byte) bool {
		name = string(value)
		return name != ""
	}, func(row []byte) error {
		return eachRun(row, r.ordinals, func(first, end uint64) bool {
			nameless.RemoveRange(first, end)
			visit(name, uint32(first), uint32(end))
			return true
		})
	})
	if err != nil {
		return err
	}
	for first, end := range nameless.Ranges() {
		visit("", first, uint32(end))
	}
	return nil
}
