package headroom

import (
	"context"
	"time"

	"github.com/varve-db/varve/health"
)

// pacesFor outlasts the time over which the status measures a sudden fall of the free space.
const pacesFor = 6 * time.Minute

// Findings reports failing uploads from a crowded disk at once. Other due days get a finding only after 24 hours.
func (n *Node) Findings(context.Context) []health.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.moveErr == nil {
		return nil
	}
	return []health.Finding{{
		Part: "archive", Kind: "archive-waiting", Severity: health.Warning, Figure: "Uploads fail", Link: "#/storage",
		Text:   "Due days fill the disk, because their upload fails: " + n.moveErr.Error(),
		Advice: "Remove that cause, and repeat any import that has stopped. See docs/operating/ARCHIVE-FAILURES.md#days-wait",
	}}
}

// Paces reports whether an import has lately followed the pace of uploads that work.
func (n *Node) Paces() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.o.Move != nil && n.moveErr == nil && time.Since(n.asked) < pacesFor
}
