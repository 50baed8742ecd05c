package member

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/sleep"
)

// The logs keep their connections, but requests need new ones. So a member dials its leaders now
// and then. If that fails it is not ready, and the leader is told and hands over. The member goes
// on dialling that node until it answers, so that the lead does not return to it.

const (
	// probeEvery lies between two probes of a leader, and probeSoon after a failed one or when
	// a request needs a new connection.
	probeEvery, probeSoon = 10 * time.Second, time.Second
	// probeMax leaves a request time to reach the next leader.
	probeMax = 2 * time.Second
)

// reach knows the members to which no connection can be opened.
type reach struct {
	wake chan struct{}

	mu      sync.Mutex
	failed  map[string]error // by address
	problem string           // about a failed probe; diagnose publishes it
}

// failure returns why the leader at an address could not be dialled, or nil.
func (r *reach) failure(address string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.failed[address]; err != nil {
		return fmt.Errorf("%w at %s: %w", lead.ErrUnreached, address, err)
	}
	return nil
}

func (r *reach) lastProblem() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.problem
}

// probe dials the leaders, and the members that could not be dialled, until ctx ends.
func (m *Member) probe(ctx context.Context) error {
	r := &m.leading.reach
	samples, keyspaces := m.leading.groups[0], m.leading.groups[1]
	var failed map[string]error
	var failedSince map[string]time.Time
	for {
		first, second := samples.View(), keyspaces.View()
		heard := m.heardMembers()
		failed = m.dialAll(ctx, failed, first.Address, second.Address)
		if ctx.Err() != nil {
			return nil
		}
		r.mu.Lock()
		r.failed = failed
		r.mu.Unlock()
		failedSince = firstFailures(failed, failedSince, m.options.Now())
		m.tellUnreached(failed, heard, failedSince)
		if !sleep.For(ctx, probeSoon) {
			return nil
		}
		if len(failed) > 0 {
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		case <-first.Changed:
		case <-second.Changed:
		case <-time.After(probeEvery - probeSoon):
		}
	}
}

// dialAll dials the members that lead or failed before, and returns the failures. It passes over
// those that are silent anyway, unless they lead.
func (m *Member) dialAll(ctx context.Context, before map[string]error, leaders ...string) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	g := m.values.Group()
	failed := map[string]error{}
	var mu sync.Mutex
	var dialling sync.WaitGroup
	for _, other := range g.Status().Members {
		address := other.Address
		if !slices.Contains(leaders, address) && (before[address] == nil || g.Silence(address) >= probeEvery) {
			continue
		}
		dialling.Go(func() {
			conn, err := m.port.Dial(ctx, address, wire.ProtocolHTTP)
			if err == nil {
				_ = conn.Close() // Nothing was sent.
				return
			}
			mu.Lock()
			defer mu.Unlock()
			failed[address] = err
		})
	}
	dialling.Wait()
	return failed
}

// firstFailures returns since when each of the failed probes has failed.
func firstFailures(failed map[string]error, before map[string]time.Time, now time.Time) map[string]time.Time {
	since := map[string]time.Time{}
	for address := range failed {
		since[address] = cmp.Or(before[address], now)
	}
	return since
}

// heardMembers returns the addresses of the members whose frames arrive.
func (m *Member) heardMembers() map[string]bool {
	g := m.values.Group()
	heard := map[string]bool{}
	for _, other := range g.Status().Members {
		heard[other.Address] = g.Silence(other.Address) < lostAfter
	}
	return heard
}

// tellUnreached tells the logs and the status of failed probes. A probe counts only if its member
// was heard before and after it. Else a node that was cut off would blame the leader on its return.
// The status waits for a frame that came after the first failure, since a member that has just died fails a probe too.
func (m *Member) tellUnreached(failed map[string]error, heardBefore map[string]bool, failedSince map[string]time.Time) {
	g := m.values.Group()
	var ids []uint64
	problem := ""
	for _, other := range g.Status().Members {
		err := failed[other.Address]
		if err == nil || !heardBefore[other.Address] || g.Silence(other.Address) >= lostAfter {
			continue
		}
		ids = append(ids, other.ID)
		if g.Silence(other.Address) >= m.options.Now().Sub(failedSince[other.Address]) {
			continue
		}
		problem = fmt.Sprintf("It cannot open a connection to %s at %s, although the logs go on: %v", other.Name, other.Address, err)
	}
	m.host.SetUnreached(ids)
	r := &m.leading.reach
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problem = problem
}
