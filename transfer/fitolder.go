package transfer

import (
	"context"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"
)

const (
	// olderDropsWithin covers the flush of an import and the next pass of retention, in release 0.6.0.
	olderDropsWithin = 100 * time.Second
	// sampleBytesMax is generous for a flushed sample with its share of the index.
	sampleBytesMax = 64
)

// Release 0.6.0 tells of its size only in words.
var (
	olderLimit = regexp.MustCompile(`(\d+)([KMGTPE]iB|B)$`)
	olderDrop  = regexp.MustCompile(`retention\.size=(\S+) has dropped all samples before (\S+)\.`)
)

// olderServer finds the outlook of a server of release 0.6.0. That release announces no drop, so the import waits for it.
type olderServer struct {
	to        *Target
	limit     string
	looksLeft int // until the server has dropped what does not fit
}

func (s *olderServer) outlook(ctx context.Context) (sizeOutlook, error) {
	o := noOutlook()
	var info struct{ StorageRetention string }
	err := s.to.ask(ctx, "status/runtimeinfo", nil, &info)
	hidden := errors.As(err, new(closedError)) // Restricted credentials may still ask the second question.
	s.limit = olderLimit.FindString(info.StorageRetention)
	if s.limit == "" && !hidden {
		return o, err
	}
	s.looksLeft = max(s.looksLeft-1, 0)
	o.Limit, o.Compacting = s.limit, s.looksLeft

	// The server names its drop when it explains why a query of a time before that drop is empty.
	var why struct{ Findings []struct{ Text string } }
	err = s.to.ask(ctx, "query_why", url.Values{"query": {"varve_import_fit"}, "time": {"0"}}, &why)
	if errors.As(err, new(closedError)) {
		o.Unknown = "the server's release does not tell what it has dropped"
		return o, nil
	}
	for _, finding := range why.Findings {
		if m := olderDrop.FindStringSubmatch(finding.Text); m != nil {
			before, err := time.Parse(time.RFC3339, m[2])
			o.Limit, o.DroppedBefore = m[1], before.UnixMilli()
			return o, err
		}
	}
	return o, err
}

// expect begins the wait for a drop, unless the server clearly has space for so many samples. A tenant cannot see that.
func (s *olderServer) expect(ctx context.Context, samples int) {
	m := olderLimit.FindStringSubmatch(s.limit)
	if m == nil {
		return
	}
	limit, _ := strconv.ParseUint(m[1], 10, 64) // digits
	limit <<= 10 * slices.Index([]string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}, m[2])
	var disk struct{ PartitionBytes *uint64 }
	err := s.to.ask(ctx, "status/disk", nil, &disk)
	if err != nil || disk.PartitionBytes == nil || *disk.PartitionBytes+sampleBytesMax*uint64(samples) > limit {
		s.looksLeft = int(olderDropsWithin / fitEvery)
	}
}
