package server

import (
	"context"
	"fmt"

	kvapi "github.com/varve-db/varve/door/keys"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/model/blob"
	"github.com/varve-db/varve/model/blob/s3"
	"github.com/varve-db/varve/model/record"
	"github.com/varve-db/varve/server/config"
)

// attachBlobs adds large values to the parts of a node.
func (v *values) attachBlobs(_ context.Context, p *parts) error {
	c, n := v.config.Blobs, v.node
	client, err := s3client.New(s3client.Options{Endpoint: c.Endpoint, Region: c.Region, Insecure: c.Insecure, PathStyle: c.PathStyle, Timeout: c.Timeout})
	if err != nil {
		return fmt.Errorf("kv.s3.endpoint: %w", err)
	}
	options := blob.Options{
		Objects: s3.New(client, s3client.PartBytes), KeepObjects: c.KeepObjects,
		Replicated: v.transactions.Replicated(), Head: record.Head, Now: n.options.Now, Log: n.log, Registerer: n.registry,
	}
	if v.common == nil {
		options.Disk = v.store
	}
	blobs := blob.New(v.opened.values, options)
	v.agreement.follow(func(c config.Config) error {
		blobs.SetKeepObjects(c.Blobs.KeepObjects)
		return nil
	})
	v.options.Retire = blobs.Retire
	v.options.Large = kvapi.NewLargeValues(blobs, v.memory, v.config.HTTP.ReadTimeout, v.config.HTTP.WriteTimeout)
	p.jobs = append(p.jobs, job{"large values", blobs.Run})
	closeParts := p.close
	p.close = func() error {
		blobs.Close()
		err := closeParts()
		blobs.Wait()
		client.Close()
		return err
	}
	return nil
}
