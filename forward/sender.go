package forward

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/wal"
)

const (
	// lookEvery is how often a sender that has caught up looks at the end of the log.
	lookEvery = 100 * time.Millisecond
	// failurePause follows a failure of the store or of another shard.
	failurePause = time.Second
	// acknowledgeAfter is how long the end of a round waits to be stored with the next round.
	acknowledgeAfter = time.Second
	// redescribeEvery is how often a sender of remote write 2.0 looks for metadata that came after its samples.
	redescribeEvery = 10 * time.Second
	// roundItemsMax bounds the memory of a round, whatever the settings say.
	roundItemsMax = 1 << 20
)

// sender sends to one destination while its node leads.
type sender struct {
	*Forwarder
	Destination
	state  *destination
	events *slog.Logger
	client *client
	goal   goal // only for a region

	// row is ahead of the stored one, whose cursor is at stored.
	row    row
	stored wal.Place
	// unstored is when row got something that has to be stored; 0: it has nothing.
	unstored int64
	round    round
	// mark says that all before the map of a revision lies up to a place.
	mark struct {
		revision uint64
		end      wal.Place
	}
}

func newSender(f *Forwarder, settings *Settings, d Destination, state *destination) *sender {
	s := &sender{Forwarder: f, Destination: d, state: state, events: f.options.Log.With("destination", d.Name)}
	s.round.open(settings, d, &f.options, &state.counts)
	return s
}

// run sends until ctx ends.
func (s *sender) run(ctx context.Context) {
	s.state.counts.withheld.begin(s.now())
	s.state.begin()
	defer s.state.end()
	defer s.round.table.reset()
	for {
		err := s.follow(ctx)
		if errors.Is(err, wal.ErrGone) {
			if err = s.skipGap(ctx); err == nil {
				continue
			}
		}
		if ctx.Err() != nil {
			break
		}
		s.fail(err)
		if !sleep.For(ctx, failurePause) {
			break
		}
	}
	if s.unstored != 0 && s.options.Cluster == nil { // A member has lost the lead, or its log ends.
		if err := s.store(); err != nil {
			s.events.Warn("the last round will be sent again", "error", err)
		}
	}
	s.client.close()
}

// follow goes on from the stored row until something fails.
func (s *sender) follow(ctx context.Context) (err error) {
	s.unstored = 0
	if err := s.load(ctx); err != nil {
		return err
	}
	if s.client == nil {
		if s.client, err = newClient(s.Destination, &s.options); err != nil {
			return fmt.Errorf("set up the client: %w", err)
		}
	}
	if err := s.round.rewind(s.log, &s.row); err != nil {
		return err
	}
	if err := s.countLostExemplars(); err != nil {
		return err
	}
	if stored := s.row.Round; stored != nil {
		if _, err := s.fill(stored.End, math.MaxInt); err != nil {
			return err
		}
		s.client.budget.grant()
		if err := s.send(ctx, *stored, true, true); err != nil {
			return err
		}
	}
	for ctx.Err() == nil {
		busy, err := s.step(ctx)
		if err != nil {
			return err
		}
		if !busy {
			pause := min(lookEvery, max(time.Duration(s.config.QueueConfig.BatchSendDeadline), time.Millisecond))
			sleep.OnFor(ctx, s.state.flushes.wake, pause)
		}
	}
	return ctx.Err()
}

// load reads the row, or stores a new one.
func (s *sender) load(ctx context.Context) error {
	r, err := readRow(s.rows, s.Name)
	fresh := row{Origin: s.options.Origin, Since: s.state.since, Gaps: r.Gaps, URL: s.urlHash()}
	switch {
	case err == nil && r.Origin == s.options.Origin:
		s.row = r
		s.stored = r.Cursor
		s.row.Left = 0
		s.row.Backlog = 0
		s.row.URL = fresh.URL
		// A start forgets epochs that have neither a record nor a flush, and uses their numbers again.
		open := s.log.End().Epoch
		if s.options.Cluster == nil && open < r.Cursor.Epoch {
			s.row.Cursor = wal.Place{Epoch: open}
		}
		s.state.advance(&s.row, 0, 0)
		if r.Left == 0 && r.URL == fresh.URL && s.row.Cursor == r.Cursor {
			return nil
		}
		return s.store()
	case err == nil:
		fresh.addGap(Gap{From: r.Time, To: fresh.Since, Found: s.now(), Cause: causeRestored})
	case errors.Is(err, kv.ErrCorrupt):
		fresh.addGap(Gap{To: fresh.Since + 1, Found: s.now(), Cause: causeRow})
	case !errors.Is(err, kv.ErrNotFound):
		return err
	case s.options.Cluster != nil:
		if fresh.Since, err = s.options.Cluster.Since(ctx, s.Name, fresh.Since); err != nil {
			return err
		}
	}
	fresh.Time = fresh.Since
	if fresh.Cursor.Epoch, err = s.log.Next(0); err != nil {
		return err
	}
	s.row = fresh
	if s.age(s.state.since) >= newFor { // The log was not held any longer.
		gap := Gap{From: max(fresh.Since, s.state.since), Found: s.now(), Cause: causeLate}
		if gap.To, err = s.firstLogged(fresh.Cursor); err != nil {
			return err
		}
		if gap.To > gap.From {
			s.row.addGap(gap)
			s.tellGap()
		}
	}
	return s.store()
}

// firstLogged returns when the first record behind a place was written, or the present time if there is none.
func (f *Forwarder) firstLogged(after wal.Place) (at int64, err error) {
	at = f.now()
	err = f.log.Read(after, f.log.End(), func(e wal.Entry) bool {
		h, fault := wal.DecodeHeader(e.Record)
		if fault == nil {
			at = loggedAt(h)
		}
		return fault != nil
	})
	return at, err
}

func (s *sender) store() error {
	if err := writeRow(s.rows, s.Name, &s.row); err != nil {
		return err
	}
	s.stored = s.row.Cursor
	s.unstored = 0
	s.state.advance(&s.row, s.round.oldest, len(s.round.items))
	return nil
}

// step reads what is new, and sends the round if it is due. It reports whether more may wait.
func (s *sender) step(ctx context.Context) (busy bool, err error) {
	if s.row.Map.Waits {
		return true, s.awaitShards(ctx)
	}
	s.markMap()
	if err := s.setGoal(ctx); err != nil {
		return false, err
	}
	queue := &s.config.QueueConfig
	looked := s.now()
	if busy, err = s.fill(s.log.End(), s.roundItems()); err != nil {
		return false, err
	}
	now := s.now()
	n := len(s.round.items)
	s.state.advance(&s.row, s.round.oldest, n)
	s.state.succeed()
	whole := !busy
	due := s.goal.urgent || apart(now, s.round.oldest) >= time.Duration(queue.BatchSendDeadline)
	if n > 0 && (busy || due || n >= queue.Capacity) {
		b := bounds{End: s.round.read, Lanes: queue.MaxShards, PerSend: queue.MaxSamplesPerSend, Apart: s.peer() == ""}
		s.row.Round = &b
		if err := s.store(); err != nil {
			return false, err
		}
		if err := s.send(ctx, b, busy, false); err != nil {
			return false, err
		}
		busy = true
	}
	if len(s.round.items) > 0 {
		s.state.reach(s.round.oldest - 1)
	} else if whole {
		s.state.reach(looked)
	}
	if err := s.passGoal(); err != nil {
		return false, err
	}
	s.describe(ctx)
	s.redate()
	// In a cluster a stored row is an entry itself. So a cursor that has only passed entries is stored once an epoch.
	if s.row.Cursor.Epoch != s.stored.Epoch || s.unstored != 0 && apart(now, s.unstored) >= acknowledgeAfter {
		err = s.store()
	}
	return busy, err
}

// redate takes the row's dates out of the future. A region compares Since with the log's clock alone, so its Since stays.
func (s *sender) redate() {
	since, gaps := s.row.Since, s.redated(s.row.Gaps)
	if s.peer() == "" {
		since = s.ages.Redated(time.UnixMilli(since), s.options.Now()).UnixMilli()
	}
	if since != s.row.Since || !slices.Equal(gaps, s.row.Gaps) {
		s.row.Since, s.row.Gaps, s.unstored = since, gaps, s.now()
	}
}

// fill reads entries into the round. It reports whether it has stopped before the end: at most items, at
// the end of the round's epoch, or behind a map.
func (s *sender) fill(end wal.Place, most int) (stopped bool, err error) {
	r := &s.round
	if end.Compare(r.read) <= 0 || end == r.seen {
		return false, nil
	}
	gaps := s.row.Gaps
	skipped := s.row.Skipped
	take := func(e wal.Entry) bool {
		if stopped = len(r.items) > 0 && e.Epoch != r.read.Epoch; stopped {
			return false
		}
		if stopped = !r.take(e, &s.row, most, s.now()); stopped {
			return false
		}
		if len(r.items) == 0 {
			s.passRound()
		}
		if e.Map != nil {
			s.passMap(e.Map)
		}
		stopped = s.row.Map.Waits
		return !stopped
	}
	err = s.log.Read(r.read, end, take)
	if err == nil {
		err = r.table.overflow.err
	}
	if err == nil && !stopped && end.Sequence == 0 { // The open epoch is empty, and those before it may go.
		take(wal.Entry{Place: end})
	}
	if err == nil && !stopped {
		r.seen = end
	}
	if s.row.Skipped != skipped {
		s.touch()
	}
	if n := len(s.row.Gaps); n > 0 && (n != len(gaps) || s.row.Gaps[n-1] != gaps[n-1]) {
		if len(gaps) == 0 || s.row.Gaps[n-1].From != gaps[len(gaps)-1].From {
			s.tellGap()
		}
		s.touch()
	}
	return stopped, err
}

// passRound moves the cursor behind all that is read.
func (s *sender) passRound() {
	s.row.Cursor = s.round.read
	s.row.Time = s.round.time
	s.row.Exemplars = s.round.waiting.carried
}

// touch has the row stored soon.
func (s *sender) touch() {
	if s.unstored == 0 {
		s.unstored = s.now()
	}
}

// send delivers the round, and moves the cursor behind it. Full says that more waits in the log.
func (s *sender) send(ctx context.Context, b bounds, full, repeated bool) error {
	s.state.advance(&s.row, s.round.oldest, len(s.round.items))
	s.state.reach(s.round.oldest - 1)
	lanes := s.round.lanes(b)
	s.beginRound(lanes, b, full)
	if err := s.deliverRound(ctx, lanes, b, repeated); err != nil {
		return err
	}
	s.endRound()
	s.row.Writes = s.round.writes.encode()
	s.state.noteSent(s.round.newest)
	s.round.reset()
	s.row.Round = nil
	s.passRound()
	s.touch()
	s.state.advance(&s.row, 0, 0)
	s.state.succeed()
	return nil
}

// passMap notes a map that the cursor has reached. If it changes owners, the former ones have to go first.
func (s *sender) passMap(body []byte) {
	m, err := placement.Decode(body)
	passed := &s.row.Map
	if err != nil || m.Revision <= passed.Revision { // It was void.
		return
	}
	owners := make([]byte, 0, 2*placement.Slots)
	for _, owner := range m.Owners() {
		owners = append(owners, byte(owner), byte(owner>>8))
	}
	if m.Layouts.Rehashed > 0 { // The series of a split tenant get other owners, though no slot does.
		owners = fmt.Append(owners, m.Layouts.Rehashed)
	}
	hash := xxh3.Hash(owners)
	waits := hash != passed.Owners && s.peer() == "" // A region takes samples in any order.
	*passed = mapPassed{Revision: m.Revision, Owners: hash, Waits: waits, Reached: max(passed.Reached, m.Revision)}
	s.touch()
}

// awaitShards tells the other shards how far this one is, and waits until they are as far.
func (s *sender) awaitShards(ctx context.Context) error {
	if err := s.store(); err != nil {
		return err
	}
	for c := s.options.Cluster; c != nil; {
		err := c.Reached(ctx, s.Name, s.row.Map.Revision)
		if err == nil {
			break
		}
		s.state.advance(&s.row, s.row.Time, 0)
		s.fail(fmt.Errorf("series have moved between shards, and their older samples go first: %w", err))
		if !sleep.For(ctx, failurePause/4) {
			return ctx.Err()
		}
		if !s.log.Has(s.stored.Epoch) {
			return wal.ErrGone
		}
	}
	s.row.Map.Waits = false
	s.touch()
	return nil
}

// markMap raises Reached for a map whose entry this sender will never read, once it has sent all that
// the log had when the map was applied.
func (s *sender) markMap() {
	c := s.options.Cluster
	passed := &s.row.Map
	if c == nil {
		return
	}
	if s.mark.revision <= passed.Reached {
		s.mark.revision = c.Revision()
		s.mark.end = s.log.End()
	}
	if s.mark.revision > passed.Reached && s.row.Cursor.Sequence >= s.mark.end.Sequence {
		passed.Reached = s.mark.revision
		s.touch()
	}
}

// skipGap moves the cursor to the oldest epoch that the log has, and stores the gap.
func (s *sender) skipGap(ctx context.Context) error {
	cause := s.causeOfGap(s.Name, s.row.Cursor.Epoch)
	if s.options.Cluster != nil && !sleep.For(ctx, gapAfter) { // see watch.go
		return ctx.Err()
	}
	next, err := s.log.Next(s.row.Cursor.Epoch)
	if err != nil {
		return err
	}
	if !s.log.Has(s.row.Cursor.Epoch) {
		start := wal.Place{Epoch: next}
		gap := Gap{From: s.row.Time, Found: s.now(), Cause: cause}
		if gap.To, err = s.firstLogged(start); err != nil {
			return err
		}
		s.row.addGap(gap)
		s.row.Cursor = start
		s.row.Time = gap.To
		s.row.Round = nil
		s.tellGap()
		// The stored gap ends the abstention of the others. A leader that still abstained would hand over.
		s.abstention.end()
	}
	s.round.reset()
	return s.store()
}

func (s *sender) tellGap() { tellGap(s.events, s.row.Gaps) }

// tellGap logs the last gap.
func tellGap(log *slog.Logger, gaps []Gap) {
	if n := len(gaps); n > 0 {
		g := gaps[n-1]
		log.Error("samples were not forwarded", "written_from", timeText(g.From), "written_to", timeText(g.To), "cause", g.Cause)
	}
}

// fail shows why the sender does not get on. Lanes call it too.
func (s *sender) fail(err error) {
	if s.state.fail(err, s.now()) {
		s.events.Warn("forwarding is held up, and samples stay queued", "error", err)
	}
}
