package blob

import (
	"context"

	"github.com/varve-db/varve/kv"
)

// The harness, for tests that import keys/blob/s3.
type OneKey = oneKey

var (
	NewKey  = newKey
	Content = content
)

func (k *oneKey) Put(v Value) error                               { return k.put(v) }
func (k *oneKey) MustPut(v Value)                                 { k.t.Helper(); k.mustPut(v) }
func (k *oneKey) Want(value []byte)                               { k.t.Helper(); k.want(value) }
func (k *oneKey) Get(offset, length int64) ([]byte, error)        { return k.get(offset, length) }
func (k *oneKey) OpenValue(offset, length int64) (*Reader, error) { return k.open(offset, length) }
func (k *oneKey) Rows(kind byte) int                              { return k.rows(kind) }

func (k *oneKey) Write(head []byte, claim func(kv.Reader, *kv.Batch) error) error {
	return k.write(head, claim)
}

// Head returns the key's head, or nil.
func (k *oneKey) Head() *Head {
	stored, err := k.store.Get(headKey)
	if err != nil {
		return nil
	}
	h, err := ParseHead(stored)
	if err != nil {
		k.t.Fatal(err)
	}
	return h
}

// PutHeadFirst is a planted bug: it writes the head, and then the object.
func (k *oneKey) PutHeadFirst(v Value) error {
	u, err := k.begin(v)
	if err != nil {
		return err
	}
	defer u.end(false)
	u.head.Object = v.External + u.head.id.String()
	if err := k.write(u.head.encode(), func(kv.Reader, *kv.Batch) error { return nil }); err != nil {
		return err
	}
	if err := u.writeObject(context.Background(), v.Body); err != nil {
		return err
	}
	var b kv.Batch
	b.Delete(markKey(u.head.id))
	b.Set(headKey, u.head.encode())
	return k.store.Apply(&b, kv.Sync)
}

// SetHold replaces Options.Hold.
func (k *oneKey) SetHold(held bool) { k.options.Hold = func() bool { return held } }

// SetBackups replaces Options.Backups.
func (k *oneKey) SetBackups(b Backups) { k.options.Backups = b }
