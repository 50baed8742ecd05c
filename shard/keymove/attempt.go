package keymove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// reportWait is how long the job waits for the source's next report.
	reportWait = 10 * reportEvery
	// ownWait is how long a shard may take to change its row.
	ownWait = 30 * time.Second
)

// errMoot means that the map asks for something else by now.
var errMoot = errors.New("the map has changed")

// change logs an edit between the checkpoints of backups.
func (j *job) change(ctx context.Context, edit func(next *placement.Map) error) (*placement.Map, error) {
	done, err := j.o.Directory.KeyTurn(ctx, false)
	if err != nil {
		return nil, err
	}
	defer done()
	return j.o.Directory.Change(ctx, edit)
}

// tendShard settles a shard with new logs, or else vacates a drained one.
func (j *job) tendShard(ctx context.Context, n placement.Number) error {
	m := j.o.Directory.Logged()
	id, unsettled := m.Shard(n).ID, m.Unsettled(n)
	method := methodVacate
	switch {
	case unsettled:
		method = methodSettle
	case m.Shard(n).State != placement.Draining || m.HasKeys(n):
		return nil
	}
	if err := j.ask(ctx, n, method, order{Clear: true}); err != nil {
		return err
	}
	_, err := j.change(ctx, func(next *placement.Map) error {
		s := next.Shard(n)
		if s.ID != id || s.State == placement.Ended || !unsettled && next.Command != m.Command { // A command may have cancelled the drain.
			return errMoot
		}
		s.Settled = id
		s.Vacated = !unsettled
		return nil
	})
	return unlessMoot(err)
}

func unlessMoot(err error) error {
	if errors.Is(err, errMoot) {
		return nil
	}
	return err
}

// wanted reports whether a map asks for a move, and both shards are those that an earlier map had.
func wanted(m, then *placement.Map, name placement.Name, k *placement.KeyMove) bool {
	p := m.PlaceOf(name)
	if p == nil || m.Paused || m.Shard(k.From).ID != then.Shard(k.From).ID || m.Shard(k.To).ID != then.Shard(k.To).ID {
		return false
	}
	return slices.ContainsFunc(m.MovesOf(p), func(o placement.KeyMove) bool {
		return o.From == k.From && o.To == k.To && k.Slots.Without(o.Slots).Empty()
	})
}

// choose returns the first move of a name whose shards can take part. A map for any other would be in vain.
// After each failure it begins one further on: a move that does not fit must not hold up the one that makes room.
func (j *job) choose(ctx context.Context, m *placement.Map, name placement.Name, failures int) (k placement.KeyMove, err error) {
	p := m.PlaceOf(name)
	if p == nil || p.Move != nil || len(p.Settling) > 0 {
		return k, errMoot
	}
	unfit := map[placement.Number]error{}
	fit := func(n placement.Number) bool {
		if _, asked := unfit[n]; !asked {
			if unfit[n] = j.o.Client.Bring(ctx, n); m.Unsettled(n) || m.Shard(n).Restore != "" {
				unfit[n] = fmt.Errorf("shard %d has yet to learn which keys it has", n)
			}
		}
		err = cmp.Or(err, unfit[n])
		return unfit[n] == nil
	}
	all := m.MovesOf(p)
	for i := range all {
		if k := all[(failures+i)%len(all)]; fit(k.From) && fit(k.To) {
			return k, nil
		}
	}
	return k, cmp.Or(err, errMoot)
}

// move takes all steps of one attempt. Recorded reports that a map has it.
func (j *job) move(ctx context.Context, name placement.Name, t *task) (recorded bool, err error) {
	before := j.o.Directory.Logged()
	j.mu.Lock()
	failures := t.failures
	j.mu.Unlock()
	k, err := j.choose(ctx, before, name, failures)
	if err != nil {
		return false, unlessMoot(err)
	}
	m, err := j.change(ctx, func(next *placement.Map) error {
		p := next.PlaceOf(name)
		if !wanted(next, before, name, &k) || p.Move != nil || len(p.Settling) > 0 {
			return errMoot
		}
		next.Begin(p, k)
		return nil
	})
	if err != nil {
		return false, unlessMoot(err)
	}
	a := &attempt{job: j, task: t, name: name, move: m.PlaceOf(name).Move, began: m, endTurn: func() {}}
	err = a.run(ctx)
	if err != nil {
		j.metrics.attempts.WithLabelValues("aborted").Inc()
		return true, errors.Join(unlessMoot(err), j.conclude(ctx, name, a.endTurn))
	}
	j.metrics.attempts.WithLabelValues("committed").Inc()
	return true, j.conclude(ctx, name, func() {
		a.endTurn()
		pause := time.Since(a.freezing)
		j.metrics.pause.Observe(pause.Seconds())
		j.o.Log.Info("keys moved", "kind", name.Kind, "name", name.Name, "from", k.From, "to", k.To, "slots", k.Slots.Len(),
			"bytes", a.bytes, "pause", pause)
	})
}

// attempt is steps 2 to 4 at the job.
type attempt struct {
	job      *job
	task     *task
	name     placement.Name
	move     *placement.KeyMove
	began    *placement.Map
	bytes    int64
	freezing time.Time // when the source was told to
	// endTurn lets backups go on. The turn is taken before the freeze, so that no request waits for a backup.
	endTurn func()
}

// run returns nil once the map has committed the attempt.
func (a *attempt) run(ctx context.Context) error {
	d := a.job.o.Directory
	copying, stop := a.whileWanted(ctx)
	err := a.copy(copying)
	if stop(); errors.Is(context.Cause(copying), errMoot) {
		return errMoot
	}
	if err != nil {
		return fmt.Errorf("from shard %d to shard %d: %w", a.move.From, a.move.To, err)
	}
	_, err = d.Change(ctx, func(next *placement.Map) error {
		if !a.stands(next) {
			return errMoot
		}
		next.PlaceOf(a.name).Decide(true)
		return nil
	})
	return err
}

func (a *attempt) stands(m *placement.Map) bool {
	return moveOf(m, a.name, a.move.Attempt) != nil && wanted(m, a.began, a.name, a.move)
}

// whileWanted returns a context that ends with errMoot when the map turns away from the attempt.
func (a *attempt) whileWanted(ctx context.Context) (_ context.Context, stop func()) {
	d := a.job.o.Directory
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
			changed := d.Changed()
			if !a.stands(d.Logged()) {
				cancel(errMoot)
			}
			sleep.On(ctx, changed)
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// copy leads the source through its two stages.
func (a *attempt) copy(ctx context.Context) error {
	source, err := a.job.open(ctx, a.move.From, methodGive, order{Name: a.name, Attempt: a.move.Attempt})
	if err != nil {
		return err
	}
	defer source.close()
	if err := a.await(source, nil); err != nil {
		return err
	}
	done, err := a.job.o.Directory.KeyTurn(ctx, false)
	if err != nil {
		return err
	}
	a.endTurn = done
	a.freezing = time.Now()
	return a.await(source, []byte{})
}

// await sends a frame, unless it is nil, and follows the reports up to the end of a stage.
func (a *attempt) await(source *link, frame []byte) error {
	for ; ; frame = nil {
		r, err := call.JSON[report](source.exchange(frame, reportWait))
		if err != nil {
			return err
		}
		a.job.mu.Lock()
		if a.task.bytes = r.Bytes; r.Bytes > a.task.bytesMax {
			a.task.bytesMax = r.Bytes
			a.task.advanced = time.Now()
			a.task.waiting = ""
		}
		a.job.mu.Unlock()
		if a.bytes = r.Bytes; r.Done {
			return nil
		}
	}
}

// conclude aborts an attempt that is not decided, and takes step 5. It calls served once requests are
// served again, or a shard has failed.
func (j *job) conclude(ctx context.Context, name placement.Name, served func()) error {
	d := j.o.Directory
	_, err := d.Change(ctx, func(next *placement.Map) error {
		p := next.PlaceOf(name)
		if p == nil || p.Move == nil {
			return errMoot
		}
		p.Decide(false)
		return nil
	})
	var seen placement.Placed
	if p := d.Logged().PlaceOf(name); p != nil {
		seen = *p
	}
	if err = unlessMoot(err); err == nil {
		limited, cancel := context.WithTimeout(ctx, ownWait)
		err = j.settleAll(limited, seen.Settling, order{Name: name})
		cancel()
	}
	if served(); err != nil || len(seen.Settling) == 0 {
		return err
	}
	if err := j.settleAll(ctx, seen.Settling, order{Name: name, Clear: true}); err != nil {
		return err
	}
	_, err = j.change(ctx, func(next *placement.Map) error {
		p := next.PlaceOf(name)
		if p == nil || !slices.Equal(p.Settling, seen.Settling) || !slices.Equal(p.Parts, seen.Parts) {
			return errMoot
		}
		p.Settling = nil
		return nil
	})
	return unlessMoot(err)
}

// settleAll asks shards side by side, so that one that is away keeps no other frozen.
func (j *job) settleAll(ctx context.Context, shards []placement.Number, o order) (first error) {
	settle := func(ctx context.Context, n placement.Number) (none call.None, _ error) {
		return none, j.ask(ctx, n, methodSettle, o)
	}
	for _, r := range call.Each(ctx, shards, settle) {
		first = cmp.Or(first, r.Err)
	}
	return first
}
