package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Shards describes the backup of a cluster with several shards. The files of shard N lie under shard-N/.
type Shards struct {
	Parts []Part `json:"parts"`
	// Map is the map of shards that all parts have, and Deletions the number of their last deletion.
	Map       json.RawMessage `json:"map"`
	Deletions uint64          `json:"deletions"`
}

// Part is one shard's share of a backup.
type Part struct {
	Shard uint16 `json:"shard"`
	Node  string `json:"node"` // that took it
	// Upload has that node call the function Upload. Only SaveParts needs it.
	Upload func(context.Context) (Uploaded, error) `json:"-"`
}

func partPrefix(shard uint16) string { return fmt.Sprintf("shard-%d/", shard) }

// SaveParts has all parts uploaded at once, and then writes the manifest. If one fails there is no new backup.
func SaveParts(ctx context.Context, shards *Shards, to Repository, o Options) (Report, error) {
	uploads := make([]Uploaded, len(shards.Parts))
	failures := make([]error, len(shards.Parts))
	var all sync.WaitGroup
	for i, p := range shards.Parts {
		all.Go(func() { uploads[i], failures[i] = p.Upload(ctx) })
	}
	all.Wait()
	held, err := listHoldings(ctx, to, nil)
	if err != nil {
		return Report{}, err
	}
	whole := Uploaded{About: aboutParts(shards.Parts, uploads)}
	for i, p := range shards.Parts {
		if failures[i] == nil {
			failures[i] = uploads[i].checkPart(held)
		}
		if failures[i] != nil {
			failures[i] = fmt.Errorf("the backup lacks shard %d: %s: %w", p.Shard, p.Node, failures[i])
		}
		for _, f := range uploads[i].Files {
			f.Path = partPrefix(p.Shard) + f.Path
			whole.Files = append(whole.Files, f)
		}
		whole.CopiedFiles += uploads[i].CopiedFiles
		whole.MendedFiles += uploads[i].MendedFiles
		whole.CopiedBytes += uploads[i].CopiedBytes
	}
	if err := errors.Join(failures...); err != nil {
		return Report{}, err
	}
	slices.SortFunc(whole.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	m := newManifest(o)
	m.Format = shardsFormat
	m.Shards = shards
	return whole.commit(ctx, m, to)
}

// checkPart returns nil if what another node has uploaded is among the objects that this one sees.
func (u Uploaded) checkPart(held *holdings) error {
	if len(u.Files) == 0 {
		return errors.New("it has uploaded no file")
	}
	if err := checkFiles(u.Files); err != nil {
		return err
	}
	if err := u.check(held); err != nil {
		return fmt.Errorf("%w (backup.to has to be the same bucket or shared folder on all nodes)", err)
	}
	return nil
}

// Part returns the manifest of what lies in a folder of one shard, with paths relative to that folder.
// A backup without shards is all of shard 1.
func (m *Manifest) Part(shard uint16, folder string) (*Manifest, error) {
	prefix := folder
	if m.Shards != nil || shard != 1 {
		prefix = partPrefix(shard) + folder
	}
	part := *m
	part.Files = nil
	for _, f := range m.Files {
		if path, found := strings.CutPrefix(f.Path, prefix); found {
			f.Path = path
			part.Files = append(part.Files, f)
		}
	}
	if len(part.Files) == 0 {
		return nil, fmt.Errorf("backup %s has no shard %d: %w", m.Name, shard, ErrNotFound)
	}
	return &part, nil
}

// ShardCount returns how many shards a backup has, or 0 if it is of one store.
func (m *Manifest) ShardCount() int {
	if m.Shards == nil {
		return 0
	}
	return len(m.Shards.Parts)
}
