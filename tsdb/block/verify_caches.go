package block

import (
	"errors"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// The digest of a sample needs the hash of its labels. Rows of samples come in the order of their
// series, so the verifier reads the labels beside them, a page at a time. It keeps a few pages,
// because each slice of a group of cells begins with the group's first series again.
const (
	hashPageSeries = 1024
	hashPages      = 8
)

// labelHashes has the hashes of the label sets that were needed last.
type labelHashes struct {
	pages  [hashPages]hashPage
	failed error // of a read, and not about damage
}

type hashPage struct {
	first  uint32
	hashes []xxh3.Uint128 // nil until the first use
}

// hashOf returns the hash of a series's labels. It is zero if they are damaged, as was said.
func (v *verifier) hashOf(ordinal uint32) xxh3.Uint128 {
	if ordinal >= v.labelled {
		return xxh3.Uint128{}
	}
	page := &v.hashes.pages[ordinal/hashPageSeries%hashPages]
	if first := ordinal - ordinal%hashPageSeries; page.hashes == nil || page.first != first {
		page.first = first
		v.readHashes(page)
	}
	return page.hashes[ordinal-page.first]
}

func (v *verifier) readHashes(page *hashPage) {
	n := min(hashPageSeries, v.labelled-page.first)
	page.hashes = grow(page.hashes, int(n))
	clear(page.hashes)
	from := v.keyOf(familyLabels, page.first)
	complete := false
	hash := func(ordinal uint32, ls series.Labels) error {
		if ordinal >= page.first && ordinal-page.first < n {
			page.hashes[ordinal-page.first] = xxh3.Hash128(ls)
		}
		complete = ordinal >= page.first+n-1
		return nil
	}
	_, damage, err := Rows{Reader: v.rows.Reader}.scan(v.ctx, from, v.keyOf(familyLabels+1), func(key, value []byte) ([]byte, error) {
		_ = v.eachSet(key[len(v.prefix)+1:], value, hash) // labelRow has reported what cannot be decoded
		if complete {
			return nil, errEnough
		}
		return nil, nil
	})
	if damage != nil && v.out.Damaged == 0 {
		v.damaged(from, damage)
	}
	if err != nil && !errors.Is(err, errEnough) {
		v.hashes.failed = err
	}
}

// decodedRows keeps timestamp columns or shapes by number. When it is full it drops some at random.
// Each metric goes through all targets in turn, so dropping the oldest would leave no hits.
type decodedRows[T any] struct {
	rows map[uint32]decodedRow[T]
	room int // bytes
}

type decodedRow[T any] struct {
	value T
	bytes int
}

// decodedRowBytes is what an entry takes in a map that has just grown.
const decodedRowBytes = 112

func newDecodedRows[T any](bytes int) decodedRows[T] {
	return decodedRows[T]{rows: map[uint32]decodedRow[T]{}, room: bytes}
}

// get returns the zero value for a row that is not kept.
func (d *decodedRows[T]) get(number uint32) T { return d.rows[number].value }

// keep adds a row that is not kept yet.
func (d *decodedRows[T]) keep(number uint32, value T, bytes int) {
	bytes += decodedRowBytes
	d.room -= bytes
	for other, row := range d.rows {
		if d.room >= 0 {
			break
		}
		d.room += row.bytes
		delete(d.rows, other)
	}
	d.rows[number] = decodedRow[T]{value, bytes}
}
