package join

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"os"

	"github.com/varve-db/varve/internal/quicksum"
)

// A file's checksum has to show accidents only: members trust each other, and TLS guards the way between them.
// SHA-256 would be half of a copy's CPU time, so two nodes use the quick sum if both know it. An older source
// cannot compare the quick sum of a held file. It knows its own tables by their origin, and sends other files again.

func newSum(quick bool) hash.Hash {
	if quick {
		return quicksum.New()
	}
	return sha256.New()
}

// sum returns the checksum that the file has, of either kind.
func (f listedFile) sum() string { return cmp.Or(f.Quick, f.SHA256) }

// sumOf returns the checksum of a file, in hexadecimal.
func sumOf(ctx context.Context, path string, sum hash.Hash) (string, error) {
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = in.Close() }() // It was only read.
	for {
		_, err := io.CopyN(sum, in, 1<<20)
		if err == io.EOF {
			return fmt.Sprintf("%x", sum.Sum(nil)), nil
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return "", err
		}
	}
}
