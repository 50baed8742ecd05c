package api

import (
	"context"
	"errors"
	"math"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series"
)

// previewNames is how many series the preview of a deletion names.
const previewNames = 10

// deletionPreview is what a deletion would remove.
type deletionPreview struct {
	Series    int64           `json:"series"`
	Samples   int64           `json:"samples"`
	Bytes     float64         `json:"bytesEstimated"`     // of chunks and timestamps, as a deletion reports them
	DiskBytes float64         `json:"diskBytesEstimated"` // with labels and index
	MinTime   int64           `json:"minTime"`
	MaxTime   int64           `json:"maxTime"`
	First     []labels.Labels `json:"firstSeries"`
	// ArchivedBefore is the end of the newest archived day for which delete_series would refuse.
	ArchivedBefore *int64        `json:"archivedBefore,omitempty"`
	Archive        ArchiveExtent `json:"archive,omitzero"`
	Effort

	// counted has the hashes of up to countedSeriesMax series. It is nil if each series is included once.
	counted map[uint64]bool
	memory  *series.Lease // of counted
}

// Effort is the work of a deletion on the node that has the most.
type Effort struct {
	Rewritten int64     `json:"bytesToRewrite"`
	Seconds   int64     `json:"secondsEstimated"`
	Refusal   error     `json:"-"` // why the deletion would not begin
	Disk      DiskSpace `json:"disk,omitzero"`
}

// DiskSpace tells a client how much it can write beside a deletion. It is zero if the free space is not known.
type DiskSpace struct {
	Spare     int64 `json:"spareBytes"`     // above the reserve
	Partition int64 `json:"partitionBytes"` // of the largest affected partition, once it is compacted
	Snapshot  int64 `json:"snapshotBytes"`  // of all affected partitions, if a snapshot keeps their files
}

// DeletionReacher is storage of which a deletion may take more than its range.
type DeletionReacher interface {
	// DeletionReach returns the range that a deletion takes, and a warning if it is wider.
	DeletionReach(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher) (from, to int64, warning string, err error)
}

// previewDeletion takes the parameters of deleteSeries and changes nothing.
func (a *API) previewDeletion(ctx context.Context, c *call) (answer, error) {
	l, err := a.parseDeletion(c, previewRule)
	if err != nil {
		return answer{}, err
	}
	if count := c.params.get("count"); count != "" && count != "all" && count != "local" {
		return answer{}, invalidParam("count", errors.New("use all or local"))
	}
	ctx, _, leave, err := a.deps.Engine.Admit(ctx, l.timeout)
	if err != nil {
		return answer{}, err
	}
	defer leave()
	preview := deletionPreview{First: []labels.Labels{}}
	if archived := a.archiveDeletion(c, l); archived != nil {
		if end, found, err := archived.Newest(ctx); err != nil {
			return answer{}, Unavailable(err)
		} else if found {
			preview.ArchivedBefore, preview.Archive = &end, archived.Extent(end)
		}
	}
	warnings, err := preview.count(ctx, c, l)
	if err != nil {
		return answer{}, err
	}
	if preview.ArchivedBefore != nil {
		warnings.Add(archivedBefore(*preview.ArchivedBefore))
	}
	if preview.Archive.Uncounted != "" {
		warnings.Add(errors.New(preview.Archive.Uncounted))
	}
	if from, ok := c.from.Usage.(DeletionReacher); ok {
		mint, maxt, warning, err := from.DeletionReach(ctx, milliseconds(l.start), milliseconds(l.end), l.selectors)
		if err != nil {
			return answer{}, err
		}
		if warning != "" {
			warnings.Add(errors.New(warning))
		}
		if mint < milliseconds(l.start) {
			preview.MinTime = mint
		}
		if maxt > milliseconds(l.end) {
			preview.MaxTime = maxt
		}
	}
	if deleter := a.deleter(c); deleter != nil {
		if preview.Effort, err = deleter.Effort(ctx, l.selectors, milliseconds(l.start), milliseconds(l.end)); err != nil {
			return answer{}, err
		}
	}
	if preview.Refusal != nil {
		warnings.Add(preview.Refusal)
	}
	preview.DiskBytes = math.Ceil(preview.DiskBytes)
	preview.Bytes = math.Ceil(preview.Bytes)
	return marshalledAnswer(preview, warnings)
}

// count includes the selected series.
func (p *deletionPreview) count(ctx context.Context, c *call, l lookup) (warnings annotations.Annotations, _ error) {
	start, end := milliseconds(l.start), milliseconds(l.end)
	local := [][2]int64{{start, end}}
	switch {
	case p.ArchivedBefore == nil:
	case c.params.get("count") == "local":
		p.Archive.Uncounted = "the counts lack the archived samples, because count is local"
	default:
		p.counted, p.memory = map[uint64]bool{}, series.NewLease(ctx)
		defer p.memory.Release()
		warnings = p.countArchived(ctx, c.from.Queryable, l)
		local = [][2]int64{{start, p.Archive.From - 1}, {*p.ArchivedBefore, end}}
	}
	for _, times := range local {
		if c.from.Usage == nil || times[0] > times[1] {
			continue
		}
		more, err := c.from.Usage.Usage(ctx, times[0], times[1], l.selectors, p.include)
		if err != nil {
			return nil, err
		}
		warnings.Merge(more)
	}
	return warnings, nil
}

func (p *deletionPreview) include(ls labels.Labels, use series.Usage) error {
	if p.Series == 0 {
		p.MinTime, p.MaxTime = use.First, use.Last
	}
	p.Samples += use.Samples
	p.Bytes += use.SampleBytes
	p.DiskBytes += use.DiskBytes
	p.MinTime, p.MaxTime = min(p.MinTime, use.First), max(p.MaxTime, use.Last)
	if p.counted != nil {
		hash := ls.Hash()
		if p.counted[hash] {
			return nil
		}
		if len(p.counted) < countedSeriesMax {
			if err := p.memory.Borrow(countedSeriesBytes); err != nil {
				return err
			}
			p.counted[hash] = true
		}
	}
	p.Series++
	if len(p.First) < previewNames {
		p.First = append(p.First, ls.Copy())
	}
	return nil
}
