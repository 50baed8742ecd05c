package recall

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/region"
)

const (
	// startWait is how long after its start a node expects an answer from peers that it has not reached.
	startWait = 4 * time.Second
	// A request waits for up to requestWait, and looks again after each lookEvery.
	requestWait, lookEvery = 2 * time.Second, 10 * time.Millisecond
)

// within reports whether Run has begun less than some time ago, or not yet.
func (s *Service) within(d time.Duration) bool {
	started := s.started.Load()
	return started == nil || time.Since(*started) < d
}

// current returns the progress. One that refuses nothing is read once a second.
func (s *Service) current() (*progress, error) {
	if last := s.last.Load(); last != nil && time.Since(last.at) < askEvery && !s.within(startWait) {
		if p := last.progress; !p.unsure() && len(p.Owed) == 0 {
			return p, nil
		}
	}
	p, _, err := s.read()
	return p, err
}

// Refusal returns an error if a keyspace has no policy, and may be one that this region has shared. The caller reads
// the policy afterwards. A nil Service refuses nothing.
func (s *Service) Refusal(name string) error {
	_, err := s.refusal(name, s.hasKeys)
	return err
}

// Await is Refusal, but waits a little while the outcome is likely to change. It also lets a Redis database with keys pass.
func (s *Service) Await(ctx context.Context, name string) error {
	s.AwaitCheck(ctx, name)
	local := func(name string) bool {
		if n, database := policy.Database(name); database {
			return s.o.Serves(n)
		}
		return s.hasKeys(name)
	}
	for waited := time.Duration(0); ; waited += lookEvery {
		if brief, err := s.refusal(name, local); !brief || waited >= requestWait || !sleep.For(ctx, lookEvery) {
			return err
		}
	}
}

// AwaitCheck holds a request just after the start, while a peer may be about to say that its keyspace has regions.
func (s *Service) AwaitCheck(ctx context.Context, name string) {
	for waited := time.Duration(0); s != nil && waited < startWait && s.checking() && s.o.InFirstShard(); waited += lookEvery {
		if _, declared, _ := s.o.Policies.Get(name); declared || s.hasKeys(name) || !sleep.For(ctx, lookEvery) {
			return
		}
	}
}

// hasKeys reports whether a keyspace has local keys on disk. Deleting the last one does not change that.
func (s *Service) hasKeys(name string) bool {
	_, found := s.local.Load(name)
	if !found {
		prefix := keyspace.AppendString([]byte{keyspace.Generic}, name)
		if found, _ = kv.Any(s.o.Own, prefix, keyspace.PrefixEnd(prefix)); found { // After an error it is not known to have any.
			s.local.Store(strings.Clone(name), true)
		}
	}
	return found
}

func (s *Service) refusal(name string, local func(string) bool) (brief bool, err error) {
	if s == nil || !s.o.InFirstShard() {
		return false, nil
	}
	if _, declared, _ := s.o.Policies.Get(name); declared {
		return false, nil
	}
	p, err := s.current()
	if err != nil {
		return false, err
	}
	if o, owes := p.Owed[name]; owes && (o.Policy != nil || !local(name)) {
		return o.Policy != nil && o.Error == "", crdt.Refuse(crdt.ErrUnavailable, "%s", o.text(name))
	}
	if !p.unsure() || !p.Blank && local(name) {
		return false, nil
	}
	awaited := p.awaited(s.o.Link.Peers())
	if len(awaited) == 0 {
		return false, nil
	}
	brief = s.within(startWait) || slices.ContainsFunc(awaited, s.o.Link.Reaches)
	return brief, crdt.Refuse(crdt.ErrUnavailable, "%s", p.waitText(awaited))
}

func (p *progress) waitText(awaited []string) string {
	folder := "a restored data folder"
	if p.Blank {
		folder = "a new data folder"
	}
	return "this region has " + folder + ", and waits for " + strings.Join(awaited, ", ") + " to say which keyspaces it has shared: " +
		"restore the link, declare the keyspaces that you need now, or remove a lost region from region.peers"
}

func (o owed) text(name string) string {
	switch {
	case o.Policy == nil:
		return o.Peer + " shares the keyspace " + name + " with this region, which has a new or restored data folder: " +
			"run varve kv declare " + terminal.ShellWord(name) + " with the same policy here, or without regions for a local keyspace"
	case o.Error != "":
		return "the declaration of " + name + " cannot be taken back from " + o.Peer + ": " + o.Error +
			"; declare it yourself, without regions if you need its local keys"
	}
	return "this region is taking the declaration of " + name + " back from " + o.Peer
}

// Report is a section of a region.Board.
func (s *Service) Report(_ context.Context, to *region.Status) {
	p, err := s.current()
	if err != nil || !s.o.InFirstShard() { // Requests report the error.
		return
	}
	var texts []string
	if awaited := p.awaited(s.o.Link.Peers()); p.unsure() && len(awaited) > 0 && !s.within(startWait) {
		texts = append(texts, p.waitText(awaited))
	}
	for _, name := range slices.Sorted(maps.Keys(p.Owed)) {
		if err := s.Refusal(name); err != nil {
			texts = append(texts, err.Error())
		}
	}
	for _, text := range texts {
		to.Warnings = append(to.Warnings, text)
		to.Details[region.DetailAwaited] = append(to.Details[region.DetailAwaited], text)
	}
}
