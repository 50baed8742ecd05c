package join

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/varve-db/varve/internal/quicksum"
)

// A file's checksum has to show accidents only: members trust each other, and TLS guards the way between them.
// So it is a quick sum. SHA-256 would be half of a copy's CPU time.

// sumOf returns the checksum of a file, in hexadecimal.
func sumOf(ctx context.Context, path string) (string, error) {
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = in.Close() }() // It was only read.
	sum := quicksum.New()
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
