package quicksum

import (
	"hash"

	"github.com/zeebo/xxh3"
)

// New returns an empty hash.
func New() hash.Hash { return wide{xxh3.New()} }

// wide replaces the library's sum of 64 bits.
type wide struct{ *xxh3.Hasher }

func (wide) Size() int { return 16 }

func (w wide) Sum(dst []byte) []byte {
	sum := w.Sum128().Bytes()
	return append(dst, sum[:]...)
}
