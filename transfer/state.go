package transfer

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/platform"
)

// state is what an import has done, kept in a file.
type state struct {
	path string

	Source string   `json:"source"`
	Target string   `json:"target"`
	Done   []string `json:"done"` // ids of parts
	// Oldest is the first hour of the samples that the server has confirmed, in Unix milliseconds. See fit.go.
	Oldest *int64 `json:"oldest,omitempty"`

	// A Takeover does not read a part again for its losses, so it keeps them.
	Lost []Loss `json:"lost,omitempty"`
	// Told has the blocks and parts that a Takeover cannot read, and whose gaps the node has stored.
	Told []string `json:"told,omitempty"`
	// Begun counts, by the id of a part, the attempts of a Takeover that the end of the process cut short.
	Begun map[string]int `json:"begun,omitempty"`
	// Newest is the latest time that a Takeover has copied; 0: unknown.
	Newest int64 `json:"newest,omitempty"`
	// Compared is the content of the folder whose tombstones a Takeover has last repeated: see contentOf.
	Compared string `json:"compared,omitempty"`
	// Versions tell a Takeover of changes that leave a part's id as it is: see reopenChanged.
	Versions map[string]string `json:"versions,omitempty"`
	// Censuses has what a Takeover has read, by the id of a part. That of a part which is gone is empty.
	Censuses map[string]census `json:"censuses,omitempty"`
	// Whole says that every part of the folder, as it was last compared, has been copied.
	Whole bool `json:"whole,omitempty"`
	// Before has what earlier copies have read of parts that have changed since, until the present copy is whole.
	Before tallies `json:"before,omitempty"`
	Cuts   cuts    `json:"cuts,omitempty"`
	// Unrepeated has the first of the samples that Prometheus may have deleted, and that the node keeps.
	Unrepeated []TakeoverRange `json:"unrepeated,omitempty"`
	// Unlisted counts the ranges for which Unrepeated had no room.
	Unlisted int `json:"unlisted,omitempty"`
	// Warnings are those of the comparisons.
	Warnings []Loss `json:"warnings,omitempty"`
}

// loadState reads a state, or begins one; without a path nothing is kept.
func loadState(path, source, target string) (*state, error) {
	s := &state{path: path, Source: source, Target: target}
	if path == "" {
		return s, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read state: %w", err)
	}
	kept := state{path: path}
	if err := json.Unmarshal(text, &kept); err != nil {
		return nil, fmt.Errorf("read state %s: %w", path, err)
	}
	if kept.Source != source || kept.Target != target {
		return nil, fmt.Errorf("state %s is of an import from %s to %s: choose another file, or remove it", path, kept.Source, kept.Target)
	}
	for i, l := range kept.Lost { // Release 0.5.0 names damage only in the reason.
		if name, found := strings.CutPrefix(l.Reason, "damaged "); found && l.Damaged == "" {
			kept.Lost[i].Damaged = name
		}
	}
	return &kept, nil
}

func (s *state) isDone(part string) bool { return slices.Contains(s.Done, part) }

// hasSentBefore reports whether this run or an earlier one has stored a sample before a millisecond.
func (s *state) hasSentBefore(t int64) bool { return s.Oldest != nil && *s.Oldest < t }

// startOver takes note that all parts have to be read again.
func (s *state) startOver() { s.Done, s.Oldest = nil, nil }

// finish takes note that a part is done.
func (s *state) finish(part string) error {
	s.Done = append(s.Done, part)
	return s.save()
}

// reopen takes note that a part has to be read again.
func (s *state) reopen(part string) {
	s.Done = slices.DeleteFunc(s.Done, func(id string) bool { return id == part })
}

// contentOf returns a text that changes whenever a part does.
func contentOf(parts []Part) string {
	var sum uint64
	for _, p := range parts {
		sum += xxh3.HashString(p.id())
	}
	return strconv.FormatUint(sum, 16)
}

func (s *state) save() error {
	if s.path == "" {
		return nil
	}
	text, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return fmt.Errorf("write state: %w", err)
	}
	if err := platform.ReplaceFile(s.path, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("write state: %w", err)
	}
	return nil
}
