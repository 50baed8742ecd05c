package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/wlog"
)

// boundHead finds where the head begins, as Prometheus does when it starts. The log also has older
// samples, but only the blocks know which of those were deleted.
func (p *prometheusTSDB) boundHead() error {
	for _, b := range p.blocks {
		if inOrder(b.Meta()) {
			p.head = max(p.head, b.Meta().MaxTime)
		}
	}
	p.replay = max(p.replay, p.head)
	// readLog reports a damaged checkpoint.
	if truncated, ok, err := wlog.ReadMinValidTime(filepath.Join(p.folder, "wal")); err == nil && ok {
		p.replay = max(p.replay, truncated)
	}
	late, err := folderBytes(filepath.Join(p.folder, wlog.WblDirName))
	if late > 0 || len(p.damaged) > 0 {
		p.head = math.MinInt64 // Late samples may be of any time. Stored states have this bound in the part's id.
	}
	return err
}

// inOrder reports whether a block's end says where the head begins. Blocks of late samples, and of some series, do not.
func inOrder(meta tsdb.BlockMeta) bool {
	c := meta.Compaction
	return !c.FromOutOfOrder() && !c.FromStaleSeries() && !c.FromSelectedSeries()
}

// deletedUntil returns the end of a damaged block from which samples may have been deleted, and else the
// least time. The log stands in for a damaged block only if that block shows no sign of a deletion.
func deletedUntil(folder string) int64 {
	var meta tsdb.BlockMeta
	text, err := os.ReadFile(filepath.Join(folder, "meta.json"))
	if err != nil || json.Unmarshal(text, &meta) != nil || !inOrder(meta) {
		return math.MinInt64
	}
	if meta.Stats.NumTombstones == 0 && len(meta.Compaction.Parents) == 0 {
		return math.MinInt64
	}
	return meta.MaxTime
}

// readHead reads what is not in a block yet.
func (p *prometheusTSDB) readHead(ctx context.Context, part Part, to Sink) (err error) {
	alone, err := p.headAlone()
	if err != nil {
		return err
	}
	head, err := p.openHead(alone)
	if err != nil {
		mended, failure := mendLogs(alone, to)
		if failure != nil || !mended {
			return errors.Join(err, failure)
		}
		if head, err = p.openHead(alone); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, head.Close()) }()
	q, err := tsdb.NewBlockQuerier(wholeHead{head, part.from, part.to}, part.from, part.to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	v := view{series: head.NumSeries()}
	if p.sieve != nil {
		return p.sift(ctx, q, min(head.MinTime(), head.MinOOOTime()), p.newReader(part, to, v))
	}
	return p.readQuerier(ctx, q, part, to, v)
}

// openHead replays the logs in the folder that headAlone made. It takes the steps of tsdb.Open, which
// writes and repairs. tsdb.OpenDBReadOnly would begin the head at the last block of any kind.
func (p *prometheusTSDB) openHead(alone string) (*tsdb.Head, error) {
	quiet := slog.New(slog.DiscardHandler)
	o := tsdb.DefaultHeadOptions()
	o.EnableSTStorage.Store(true) // These three keep start timestamps.
	o.EnableHistogramSTEncoding.Store(true)
	o.FloatChunkEncoding.Store(uint32(chunkenc.EncXOR2))
	var err error
	if o.ChunkDirRoot, err = os.MkdirTemp(p.sandbox, "chunks-"); err != nil { // A replay adds and removes files.
		return nil, err
	}
	if err := chunks.HardLinkChunkFiles(filepath.Join(alone, headChunks), filepath.Join(o.ChunkDirRoot, headChunks)); err != nil {
		return nil, err
	}
	var logs [2]*wlog.WL
	for i, name := range []string{"wal", wlog.WblDirName} {
		if size, err := folderBytes(filepath.Join(alone, name)); name == wlog.WblDirName && size == 0 && err == nil {
			break // no late samples
		}
		if logs[i], err = wlog.Open(quiet, filepath.Join(alone, name)); err != nil {
			return nil, err
		}
	}
	head, err := tsdb.NewHead(nil, quiet, logs[0], logs[1], o, tsdb.NewHeadStats())
	if err != nil {
		return nil, err
	}
	if p.replay > math.MinInt64 {
		err = head.Truncate(p.replay)
	}
	if err == nil {
		err = head.Init(p.replay)
	}
	if err != nil {
		return nil, errors.Join(err, head.Close())
	}
	return head, nil
}

// wholeHead is a tsdb.BlockReader of a head's samples, late ones included.
type wholeHead struct {
	*tsdb.Head
	mint, maxt int64
}

func (h wholeHead) Index() (tsdb.IndexReader, error) {
	return tsdb.NewHeadAndOOOIndexReader(h.Head, max(h.MinTime(), h.mint), h.mint, h.maxt, 0), nil
}

func (h wholeHead) Chunks() (tsdb.ChunkReader, error) {
	return tsdb.NewHeadAndOOOChunkReader(h.Head, h.mint, h.maxt, nil, nil, 0), nil
}
