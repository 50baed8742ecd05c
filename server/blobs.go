package server

import (
	"context"
	"fmt"

	"github.com/varve-db/varve/door/keys"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/model/blob"
	"github.com/varve-db/varve/model/blob/s3"
	"github.com/varve-db/varve/model/record"
	"github.com/varve-db/varve/server/config"
)

// blobsPart stores large values.
func (v *values) blobsPart(context.Context) (part, error) {
	n := v.base.node
	c := v.base.config.Blobs
	client, err := s3client.New(c.S3.Options(c.Timeout))
	if err != nil {
		return part{}, fmt.Errorf("kv.s3.endpoint: %w", err)
	}
	options := blob.Options{
		Objects: s3.New(client, s3client.PartBytes), KeepObjects: c.KeepObjects, Group: v.own,
		Replicated: v.transactions.Replicated(), Head: record.Head, Now: n.options.Now, Log: n.log, Registerer: n.registry,
	}
	if v.base.common == nil {
		options.Disk = v.base.store
	}
	v.blobs = blob.New(v.base.values, options)
	v.large = keys.NewLargeValues(v.blobs, v.base.memory, v.base.config.HTTP.ReadTimeout, v.base.config.HTTP.WriteTimeout)
	v.uploads = part{name: "uploads", close: infallible(func() {
		v.blobs.Wait()
		client.Close()
	})}
	return part{
		name: "large values", jobs: []job{{"large values", v.blobs.Run}}, close: infallible(v.blobs.Close),
		follow: func(c config.Config) error {
			v.blobs.SetKeepObjects(c.Blobs.KeepObjects)
			return nil
		},
	}, nil
}
