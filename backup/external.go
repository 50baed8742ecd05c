package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/s3client"
)

// These files lie beside the store in a snapshot, so that commands need not download and open the store.
const (
	externalFile = "external.json" // an External
	aboutFile    = "about.json"    // an About
	lateFile     = "late.json"     // gap.LateWrites, if there are any
)

const (
	probesParallel = 16
	// A server that does not respond must not hold up a restore.
	probeAttempts, probeTimeout = 3, 10 * time.Second
)

// Server says how the S3 server of large values is reached.
type Server struct {
	Endpoint, Region    string
	Insecure, PathStyle bool
}

// External lists the values in S3 of which a store has only the addresses.
type External struct {
	Server  *Server  `json:"server,omitempty"` // nil: unknown
	Objects []string `json:"objects,omitempty"`
}

// Describe writes what a snapshot's folder says of its store.
func Describe(dir string, a About, e External, late gap.LateWrites) error {
	write := func(name string, v any) error {
		text, err := json.Marshal(v)
		return errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o640))
	}
	if err := errors.Join(write(aboutFile, a), write(externalFile, e)); err != nil || len(late) == 0 {
		return err
	}
	return write(lateFile, late)
}

// readAll decodes the file with a name of each shard that has one.
func readAll[T any](ctx context.Context, in Repository, m *Manifest, name string) (all []T, _ error) {
	for _, f := range m.Files {
		if path.Base(f.Path) != name {
			continue
		}
		content, err := open(ctx, in, f)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Path, err)
		}
		var one T
		if err := errors.Join(json.NewDecoder(io.LimitReader(content, f.Size)).Decode(&one), content.Close()); err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Path, err)
		}
		all = append(all, one)
	}
	return all, nil
}

// ExternalCheck is what a look at a backup's values in S3 has found.
type ExternalCheck struct {
	Values int `json:"values"`
	Found  int `json:"found"`
	// Missing counts the objects that are gone or archived, and Example is one of them.
	Missing int    `json:"missing"`
	Example string `json:"example,omitempty"`
	// Unchecked says why some values were not looked for.
	Unchecked string `json:"unchecked,omitempty"`
}

// CheckExternal asks for the first byte of each value in S3 that a backup lists. A server with an endpoint replaces
// the backup's. Objects, unless nil, replaces the backup's list.
func CheckExternal(ctx context.Context, in Repository, m *Manifest, at Server, objects []string) (c ExternalCheck) {
	lists, err := readAll[External](ctx, in, m, externalFile)
	stores := 1
	if len(m.Files) > 0 && strings.HasPrefix(m.Files[0].Path, partPrefix(1)) {
		stores = m.ShardCount()
	}
	switch {
	case objects != nil:
		lists = append(lists, External{})[:1]
		lists[0].Objects = objects
	case err != nil:
		c.Unchecked = err.Error()
	case len(lists) < stores:
		c.Unchecked = "a backup of release 0.3.0 or older does not say whether it has any; varve restore finds them"
	}
	for _, e := range lists {
		if at.Endpoint != "" {
			e.Server = &at
		}
		c.Values += len(e.Objects)
		if err := c.probe(ctx, e); err != nil {
			c.Unchecked = err.Error()
		}
	}
	return c
}

// probe ends at the first failure that says nothing of an object.
func (c *ExternalCheck) probe(ctx context.Context, e External) error {
	if len(e.Objects) == 0 {
		return nil
	}
	if e.Server == nil {
		return errors.New("the backup does not name their server: set --kv.s3.endpoint, for Amazon to s3.amazonaws.com")
	}
	client, err := s3client.New(s3client.Options{
		Endpoint: e.Server.Endpoint, Region: e.Server.Region, Insecure: e.Server.Insecure, PathStyle: e.Server.PathStyle,
		Attempts: probeAttempts, Timeout: probeTimeout,
	})
	if err != nil {
		return err
	}
	defer client.Close()
	var mu sync.Mutex // guards c
	probes, running := errgroup.WithContext(ctx)
	probes.SetLimit(probesParallel)
	for i := 0; i < len(e.Objects) && running.Err() == nil; i++ {
		probes.Go(func() error {
			bucket, name, _ := strings.Cut(strings.TrimPrefix(e.Objects[i], bucketScheme), "/")
			err := (&Bucket{client: client, name: bucket}).Probe(running, name)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				c.Found++
			case errors.Is(err, ErrNotFound), errors.Is(err, ErrArchived), s3client.NoBucket(err):
				c.Missing++
				c.Example = max(c.Example, e.Objects[i])
			default:
				return err
			}
			return nil
		})
	}
	err = probes.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

// Err returns an error if values are missing.
func (c ExternalCheck) Err() error {
	if c.Missing == 0 {
		return nil
	}
	return fmt.Errorf("the backup lacks %d of its %s in S3: their objects are gone or archived, such as %q",
		c.Missing, readable.Plural(c.Values, "value"), c.Example)
}

// Warnings returns what is missing, and what was not checked.
func (c ExternalCheck) Warnings() (all []string) {
	if err := c.Err(); err != nil {
		all = append(all, err.Error())
	}
	if c.Unchecked != "" {
		all = append(all, "values in S3 were not checked: "+c.Unchecked)
	}
	return all
}

// BoundCheck bounds the CheckExternal of a restore.
func BoundCheck(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("the check ended after %s; varve backup --verify has no such limit", limit))
}
