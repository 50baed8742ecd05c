package server

import (
	"path/filepath"
	"slices"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
)

// openRecorder comes before the rules and the query API, whose reads it records.
func (b *base) openRecorder(group lead.Group) part {
	dir := filepath.Join(b.config.Storage.Path, config.StoreFolder)
	o := reads.Options{
		Off: !b.config.Query.Usage.Record, Rows: b.rows, Group: group, Further: !b.common.directory().InFirstShard(),
		Note: retain.ReadNote(dir), Keep: func(note []byte) error { return retain.WriteNote(dir, note) },
		Origin: int64(b.origin), Now: b.node.options.Now, Log: b.node.log, Regions: b.regions.sharing, Tenants: b.known.Names,
	}
	if b.common != nil {
		o.Name = b.common.Name()
		o.Leader = b.common.calls().Leader
		o.Nodes = b.common.Readers
	}
	r := reads.Open(o)
	if b.common != nil {
		r.Serve(b.common.Shards().Server)
	}
	b.reads.recorder = r
	return part{name: "reads", jobs: []job{{"reads", r.Run}}, findings: r.Findings, close: infallible(r.Close)}
}

// sharing returns the peers that this region's line for a tenant names.
func (r *regions) sharing(tenant string) []string {
	if r.samples == nil {
		return nil
	}
	return slices.DeleteFunc(r.link.Peers(), func(peer string) bool { return !r.samples.Allows(peer, tenant) })
}
