package server

import (
	"context"
	"errors"
	"os"

	"github.com/varve-db/varve/door/mongo"
	"github.com/varve-db/varve/server/mongoport"
	"github.com/varve-db/varve/server/port"
)

// attachMongo adds the listener for MongoDB's clients to the parts of a node.
func (v *values) attachMongo(ctx context.Context, p *parts) error {
	n, c := v.node, v.config.Mongo
	if c.Listen == "" {
		return nil
	}
	host, _ := os.Hostname() // only reports show it
	options := mongoport.Options{
		Port: port.Options{
			Protocol: "MongoDB", Section: "mongo", Listen: c.Listen, ProtectedMode: c.ProtectedMode, Gate: n.access.gate, Log: n.log,
			ClientsMax: c.ClientsMax, Files: n.resources.Files, FilesPerClient: 16, // A follower needs two for a client.
		},
		Server: mongo.Options{
			CursorsMax: c.CursorsMax, CursorTimeout: c.CursorTimeout, Version: n.options.Build.Version,
			Memory: v.memory.Use("mongo"), Host: host, Now: n.options.Now, Random: n.options.Random, Logger: n.log, Registerer: n.registry,
		},
		Documents: v.documents.store, Rows: v.transactions,
	}
	if v.common != nil {
		options.Member = v.common.Member
	}
	service, err := mongoport.Open(ctx, options)
	if err != nil {
		return err
	}
	p.senders = append(p.senders, job{"mongo", service.Run}) // documents do not wait for the replay of samples
	closeParts := p.close
	p.close = func() error { return errors.Join(service.Close(), closeParts()) }
	return nil
}
