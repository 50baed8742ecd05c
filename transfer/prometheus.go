package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/wlog"
)

// prometheusTSDB is a Prometheus's data folder.
type prometheusTSDB struct {
	folder  string
	filter  Filter
	sandbox string
	blocks  []*tsdb.Block
	damaged []Loss // blocks that cannot be opened
	head    int64  // from when on the head may have what no block has
}

// OpenPrometheus opens a Prometheus's data folder, or a snapshot of it, without
// writing there; temporary is a folder for what the head's chunks need. A part is
// a day of a block; the head, with its exemplars and metadata, are two more. What
// a Prometheus writes meanwhile may be missed: a snapshot is better than the
// folder of one that runs.
func OpenPrometheus(folder, temporary string, f Filter) (Source, error) {
	sandbox, err := os.MkdirTemp(temporary, "varve-import-")
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", folder, err)
	}
	p := &prometheusTSDB{folder: folder, filter: f, sandbox: sandbox, head: math.MinInt64}
	if err = p.openBlocks(); err != nil {
		_ = p.Close()
		return nil, fmt.Errorf("open the blocks of %s: %w", folder, err)
	}
	if _, err := os.Stat(filepath.Join(folder, "wal")); err != nil && len(p.blocks)+len(p.damaged) == 0 {
		_ = p.Close()
		return nil, fmt.Errorf("%s is no data folder of a Prometheus: it has neither blocks nor a folder wal", folder)
	}
	for _, b := range p.blocks {
		// Blocks of late samples, and of some series, say nothing of where the log begins.
		if c := b.Meta().Compaction; !c.FromOutOfOrder() && !c.FromStaleSeries() && !c.FromSelectedSeries() {
			p.head = max(p.head, b.Meta().MaxTime)
		}
	}
	late, err := folderBytes(filepath.Join(folder, wlog.WblDirName))
	if err != nil {
		_ = p.Close()
		return nil, err
	}
	if late > 0 || len(p.damaged) > 0 {
		// Late samples may be of any time, and the log may have some of a damaged block.
		p.head = math.MinInt64
	}
	return p, nil
}

// openBlocks opens the blocks, the oldest first. Prometheus's own way leaves out those
// whose meta.json cannot be read, without a word, and opens none if another part of one
// is damaged.
func (p *prometheusTSDB) openBlocks() error {
	entries, err := os.ReadDir(p.folder)
	if err != nil {
		return err
	}
	failed := map[string]error{}
	for _, e := range entries {
		if _, err := ulid.ParseStrict(e.Name()); err != nil || !e.IsDir() {
			continue
		}
		b, err := tsdb.OpenBlock(slog.New(slog.DiscardHandler), filepath.Join(p.folder, e.Name()), nil, tsdb.DefaultPostingsDecoderFactory)
		if err != nil {
			failed[e.Name()] = err
			continue
		}
		p.blocks = append(p.blocks, b)
	}
	slices.SortStableFunc(p.blocks, func(x, y *tsdb.Block) int { return cmp.Compare(x.Meta().MinTime, y.Meta().MinTime) })
	for _, b := range p.blocks {
		for _, parent := range b.Meta().Compaction.Parents {
			delete(failed, parent.ULID.String()) // b has all that it held
		}
	}
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		p.damaged = append(p.damaged, Loss{Reason: "damaged " + name, N: 1, Example: "the block cannot be opened: " + failed[name].Error()})
	}
	return nil
}

// Name implements Source.
func (p *prometheusTSDB) Name() string { return p.filter.name(p.folder) }

// Close implements Source.
func (p *prometheusTSDB) Close() error {
	var errs []error
	for _, b := range p.blocks {
		errs = append(errs, b.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(p.sandbox))...)
}

// The indices of the parts that are no block.
const (
	partHead    = -1
	partLog     = -2
	partDamaged = -3
)

// Parts implements Source.
func (p *prometheusTSDB) Parts(context.Context) ([]Part, error) {
	var parts []Part
	mint, maxt := p.filter.bounds()
	if len(p.damaged) > 0 {
		parts = append(parts, Part{Name: "damaged blocks", Size: 1, index: partDamaged})
	}
	for i, b := range p.blocks {
		meta := b.Meta()
		days := daysOf(max(meta.MinTime, mint), min(meta.MaxTime-1, maxt))
		for _, d := range days {
			d.Name = meta.ULID.String() + "/" + d.Name
			d.Size = b.Size() * (d.to - d.from + 1) / max(meta.MaxTime-meta.MinTime, 1)
			d.index = i
			parts = append(parts, d)
		}
	}
	size, err := folderBytes(filepath.Join(p.folder, "wal"))
	if err != nil {
		return nil, err
	}
	if size > 0 && maxt >= p.head {
		parts = append(parts,
			Part{Name: "head", Size: size, index: partHead, from: max(p.head, mint), to: maxt},
			Part{Name: "head's exemplars and metadata", Size: size, index: partLog, from: mint, to: maxt})
	}
	return parts, nil
}

// folderBytes returns the size of a folder, 0 when there is none.
func folderBytes(folder string) (int64, error) {
	var total int64
	err := filepath.WalkDir(folder, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return total, err
}

// Read implements Source.
func (p *prometheusTSDB) Read(ctx context.Context, part Part, to Sink) error {
	switch part.index {
	case partLog:
		return p.readLog(ctx, part, to)
	case partHead:
		return p.readHead(ctx, part, to)
	case partDamaged:
		for _, l := range p.damaged {
			to.Lost(l)
		}
		return nil
	}
	q, err := tsdb.NewBlockQuerier(p.blocks[part.index], part.from, part.to)
	if err != nil {
		return err
	}
	defer q.Close()
	return p.readQuerier(ctx, q, part, to)
}

// readHead reads what is not in a block yet. It opens a folder that has the head
// alone: beside blocks, samples of the log are left out that are older than the end
// of the last one, whatever that one holds.
func (p *prometheusTSDB) readHead(ctx context.Context, part Part, to Sink) (err error) {
	alone, err := p.headAlone()
	if err != nil {
		return err
	}
	db, q, err := p.openHead(alone, part)
	if err != nil {
		mended, failure := mendLogs(alone, to)
		if failure != nil || !mended {
			return errors.Join(err, failure)
		}
		if db, q, err = p.openHead(alone, part); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	defer q.Close()
	return p.readQuerier(ctx, q, part, to)
}

// openHead opens the folder that headAlone made.
func (p *prometheusTSDB) openHead(alone string, part Part) (*tsdb.DBReadOnly, storage.Querier, error) {
	db, err := tsdb.OpenDBReadOnly(alone, p.sandbox, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, err
	}
	q, err := db.Querier(part.from, part.to)
	if err != nil {
		return nil, nil, errors.Join(err, db.Close())
	}
	return db, q, nil
}

// headAlone makes a folder that refers to the files of the head, one by one: the
// reader makes hard links of its chunks in the sandbox, which may be on another disk,
// and damaged segments of its logs are replaced.
func (p *prometheusTSDB) headAlone() (string, error) {
	folder, err := filepath.Abs(p.folder)
	if err != nil {
		return "", err
	}
	alone, err := os.MkdirTemp(p.sandbox, "head-")
	if err != nil {
		return "", err
	}
	for _, name := range []string{"wal", wlog.WblDirName, headChunks} {
		err := filepath.WalkDir(filepath.Join(folder, name), func(path string, e fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			within, err := filepath.Rel(folder, path)
			if err != nil {
				return err
			}
			if e.IsDir() {
				return os.Mkdir(filepath.Join(alone, within), 0o700)
			}
			return linkOrCopy(path, filepath.Join(alone, within))
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return alone, nil
}

// linkOrCopy makes a symbolic link. It copies the file where links are refused, as Windows
// does for most users.
func linkOrCopy(from, to string) error {
	if os.Symlink(from, to) == nil {
		return nil
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return errors.Join(err, in.Close())
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, in.Close(), out.Close())
}

// headChunks is the folder of the head's chunks, as Prometheus calls it.
const headChunks = "chunks_head"

// everything is the selector by which Prometheus's storage gives all series.
var everything = []*labels.Matcher{{Type: labels.MatchEqual}}

// readQuerier reads the samples of a part. What is damaged is counted, and what comes
// after it is read.
func (p *prometheusTSDB) readQuerier(ctx context.Context, q storage.Querier, part Part, to Sink) error {
	selectors := p.filter.Selectors
	if len(selectors) == 0 {
		selectors = [][]*labels.Matcher{everything}
	}
	name, _, _ := strings.Cut(part.Name, "/")
	damage := func(err error) { to.Lost(Loss{Reason: "damaged " + name, N: 1, Example: err.Error()}) }
	pack := &packer{to: to}
	var it chunkenc.Iterator
	for _, selector := range selectors {
		set := q.Select(ctx, false, nil, selector...)
		for set.Next() {
			if err := ctx.Err(); err != nil {
				return err
			}
			it = set.At().Iterator(it)
			err := pack.samples(set.At().Labels(), it, part.from, part.to)
			if err != nil && ctx.Err() != nil {
				return err
			}
			if err != nil {
				damage(fmt.Errorf("%s: %w", set.At().Labels(), err))
			}
		}
		if err := errors.Join(append(set.Warnings().AsErrors(), set.Err())...); err != nil {
			damage(err)
		}
	}
	return pack.flush()
}
