//go:build e2e

package storm

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// damage is bits that flip in one kind of files.
type damage struct {
	kind    string
	bits    int
	running bool // else the node is killed before
}

// mendMax is how long a node may take to find and mend damage.
const mendMax = 60 * time.Second

func flipWhileRunning(s *storm, n *node) { s.spoil(n, damage{kind: tables, bits: 4, running: true}) }

func flipWhileStopped(s *storm, n *node) { s.spoil(n, damage{kind: tables, bits: 4}) }

// spoil flips bits, reads all data at the node, and waits until it has mended itself. Nobody helps:
// the node scrubs by its timer. varve check has the last word. It returns how many bits it flipped.
func (s *storm) spoil(n *node, d damage) (flipped int) {
	s.seal()
	if !d.running {
		s.kill(n)
	}
	flipped = s.flipBits(n, d.kind, d.bits)
	since := time.Now()
	if !d.running {
		s.start(n)
	}
	s.await(n.Name+" is ready", n.ready)
	s.verify(n)
	mended := s.try(mendMax, func() error { return n.mendedSince(since) })
	s.notef("  mended after %v", rounded(time.Since(since)))
	s.awaitWhole()
	s.stop(n)
	if checked := s.varve("check", "--storage.path="+n.Folder); mended != nil || checked != nil {
		s.failf("%s has not mended %d bits in %s: %v; %v", n, flipped, d.kind, mended, checked)
		s.empty(n)
	}
	s.start(n)
	return flipped
}

// mendedSince returns an error until the node has read all its files after a moment, and has
// repaired what it found.
func (n *node) mendedSince(since time.Time) error {
	r, err := n.send(context.Background(), http.MethodGet, "/api/v1/status/damage", "")
	if r.status == http.StatusNotFound {
		return wrongf("the program does not look for damage")
	}
	var answer struct {
		Data struct {
			Pending []any
			Scrub   struct{ Began, Finished time.Time }
		}
	}
	if err != nil || r.status != http.StatusOK || json.Unmarshal([]byte(r.body), &answer) != nil {
		return fmt.Errorf("%d %.200s, %v", r.status, r.body, err)
	}
	if scrub := answer.Data.Scrub; len(answer.Data.Pending) > 0 || scrub.Began.Before(since) || scrub.Finished.Before(scrub.Began) {
		return fmt.Errorf("%.1000v", answer.Data)
	}
	return n.ready()
}
