package keys

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/blob/s3"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/part"
)

// blobsParts stores large values.
func (v *values) blobsParts() (store *blob.Store, large, uploads part.Part, _ error) {
	n := v.node
	c := v.node.Config.Blobs
	client, err := s3client.New(c.S3.Options(c.Timeout))
	if err != nil {
		return nil, large, uploads, fmt.Errorf("kv.s3.endpoint: %w", err)
	}
	keep := n.Config.KeepObjects(v.cluster != nil, n.Now())
	options := blob.Options{
		Objects: s3.New(client, s3client.PartBytes), KeepObjects: keep, Group: v.own, Hold: v.losses.Unaccepted,
		Replicated: v.transactions.Replicated(), Head: record.Head, Now: n.Now, Log: n.Log, Registerer: n.Registry,
	}
	if v.cluster == nil {
		options.Disk = v.store.Own
	}
	if backups := v.node.Config.Backup; backups.To != "" {
		options.Backups = keptBackups{backup.NewNeeded(), backups.Location(), n.Now}
	}
	store = blob.New(v.store.Values, options)
	uploads = part.Part{Name: "uploads", Close: part.Infallible(func() {
		store.Wait()
		client.Close()
	})}
	return store, part.Part{
		Name: "large values", Jobs: []part.Job{{Name: "large values", Run: store.Run}}, Close: part.Infallible(store.Close),
		Findings: store.Findings,
		Follow: func(c config.Config) error {
			store.SetKeepObjects(c.KeepObjects(v.cluster != nil, n.Now()))
			return nil
		},
	}, uploads, nil
}

// keptBackups are those in backup.to. The leader of each shard reads them for its own objects.
type keptBackups struct {
	*backup.Needed
	at  backup.Location
	now func() time.Time
}

// Update implements blob.Backups.
func (k keptBackups) Update(ctx context.Context) error {
	in, done, err := k.at.Open(false)
	if err != nil {
		return err
	}
	err = errors.Join(k.Needed.Update(ctx, in, k.now), done())
	if errors.Is(err, backup.ErrBusy) {
		return blob.ErrBackingUp
	}
	return err
}
