package transfer

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A file does not tell its times in advance.
//
//  1. A scan finds the times of each part, and the metrics. The scan of a damaged file ends where the import will end.
//  2. A pipe cannot be scanned. Its gap grows before each request that has other times or metrics.
//  3. One path may have other samples each day. So a source is known by its name and its first request.
//  4. A pipe may never end. Once it has brought only current samples for gap.ShortImport, it is a sender, and has no gap.

// historyAge is the age from which a sample is history. The metrics of a cloud come some minutes late.
const historyAge = 15 * time.Minute

// survey is what an import has learned of a file so far.
type survey struct {
	// Source has the name and the flags, and content only the flags. Both get the hash of the first request.
	source, content string
	begun, pipe     bool
	// current is since when the requests have had no history. It is zero after a request with history.
	current time.Time
}

// asFile returns nil for another source.
func asFile(from Source) *lineFile {
	if r, is := from.(*Relabelled); is {
		from = r.Source
	}
	file, _ := from.(*lineFile)
	return file
}

// scanFile returns the announcer of a file. Progress may be nil.
func scanFile(ctx context.Context, from Source, parts []Part, s *state, progress io.Writer) *announcer {
	now := time.Now()
	found := &survey{
		source: from.Name(), content: strings.TrimPrefix(from.Name(), asFile(from).Name()),
		pipe: len(parts) == 1 && parts[0].once, current: now,
	}
	a := &announcer{
		file: found, seen: newSeen(), whole: reach{gap.Earliest, now.UnixMilli()}, left: slices.Repeat([]reach{nowhere}, len(parts)+1),
	}
	for i, p := range parts {
		if p.once || s.isDone(p.id()) && found.begun {
			continue
		}
		if progress != nil {
			fmt.Fprintf(progress, "\r\x1b[Kscanning part %d of %d for its times", i+1, len(parts))
		}
		// The import meets the same error, and reports it.
		_ = asFile(from).Read(ctx, p, batchSink(func(b *series.Batch) error {
			a.include(b, i)
			return nil
		}))
		if s.isDone(p.id()) {
			a.left[i] = nowhere
		}
	}
	for i := range slices.Backward(parts) {
		a.left[i] = a.left[i].hull(a.left[i+1])
	}
	return a
}

// isSender takes step 4. S is nil for a source that is no file.
func (s *survey) isSender() bool {
	return s != nil && s.pipe && !s.current.IsZero() && time.Since(s.current) >= gap.ShortImport
}

// observe takes a request with its times.
func (s *survey) observe(b *series.Batch, times reach) {
	if !s.begun {
		hash := xxh3.HashString(fmt.Sprint(b.Timestamps))
		for i := range b.Rows {
			hash = xxh3.HashSeed(b.Labels(i), hash)
		}
		s.source += fmt.Sprint(" ", hash)
		s.content += fmt.Sprint(" ", hash)
	}
	s.begun = true
	if now := time.Now(); times.min < now.Add(-historyAge).UnixMilli() {
		s.current = time.Time{}
	} else if s.current.IsZero() {
		s.current = now
	}
}
