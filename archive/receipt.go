package archive

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/tsdb/block"
)

// receipt is an object that says that a catalog has listed a piece. An upload that a deletion has made void
// leaves whole objects with deleted samples, but no receipt. So only pieces with a receipt can be attached.
type receipt struct {
	Row catalog.Piece `json:"row"`
}

const (
	receiptFolder   = bucket.ReceiptFolder
	receiptBytesMax = 16 << 20
)

// receiptOf returns the name and the content of a piece's receipt. All replicas get the same.
func receiptOf(p catalog.Piece) (name string, content []byte, err error) {
	content, err = json.Marshal(receipt{p})
	n := piece.Name{Tenant: p.Tenant, Start: p.Start, Fingerprint: p.Fingerprint, Sum: sha256.Sum256(content)}
	return receiptFolder + strings.TrimPrefix(n.String(), piece.Folder(block.Raw)), content, err
}

func parseReceiptName(name string) (piece.Name, bool) {
	rest, isReceipt := strings.CutPrefix(name, receiptFolder+"/")
	n, ok := piece.ParseName(piece.Folder(block.Raw) + "/" + rest)
	return n, ok && isReceipt
}

// Confirm returns nil once the bucket has the receipts of some published rows.
func Confirm(ctx context.Context, b *bucket.Bucket, rows []catalog.Piece) error {
	for _, p := range rows {
		name, content, err := receiptOf(p)
		if err == nil {
			err = b.Ensure(ctx, name, content)
		}
		if err != nil {
			return fmt.Errorf("store a receipt: %w", err)
		}
	}
	return nil
}

func readReceipt(ctx context.Context, b *bucket.Bucket, name string, size int64) (r receipt, err error) {
	content, err := b.Get(ctx, name, 0, min(size, receiptBytesMax))
	if err != nil {
		return r, err
	}
	n, _ := parseReceiptName(name)
	if sha256.Sum256(content) != n.Sum || json.Unmarshal(content, &r) != nil ||
		r.Row.Tenant != n.Tenant || r.Row.Start != n.Start || r.Row.Fingerprint != n.Fingerprint || r.Row.Width <= 0 {
		return receipt{}, fmt.Errorf("%s: %w", name, bucket.ErrChanged)
	}
	return r, nil
}
