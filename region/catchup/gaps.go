package catchup

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
)

const (
	routeHave  = "have"
	routeSpans = "spans"
	// markEvery is how often the marks rise.
	markEvery = 10 * time.Second
	// skewMax is how far the clocks of a region's nodes may differ, in milliseconds.
	skewMax = 60_000
	// beginning is a log time before all others. 0 means none.
	beginning = 1
)

// The causes of jobs.
const (
	causeGap      = "its queue has lost or skipped samples"
	causeRestore  = "this region was restored"
	causeReplaced = "this region has a new data folder"
	causeSalvage  = "a third region has lost its queue"
	causeGivenUp  = "this region has given up a shard"
	causeAsked    = "varve region copy"
)

// mark says how far a shard has the samples of a peer.
type mark struct {
	Store string `json:"store"`
	// Have counts for the tenants that Tenants lacks, such as one that the peer has got during a cut.
	Have    int64            `json:"have"`
	Tenants map[string]int64 `json:"tenants,omitempty"`
	// Owed is since when open jobs copy, by tenant. A shard that returns to this mark lacks that too.
	Owed map[string]int64 `json:"owed,omitempty"`
	// Shards are the other ones that have a mark.
	Shards []placement.Number `json:"shards,omitempty"`
	// GivenUp is that of the last echo, and Sent its Have.
	GivenUp *int  `json:"givenUp,omitempty"`
	Sent    int64 `json:"sent,omitempty"`
}

func (m *mark) have(tenant string) int64 {
	if have, ok := m.Tenants[tenant]; ok {
		return have
	}
	return m.Have
}

// reader is what a region knows of a peer that gets its samples.
type reader struct {
	// Echo is the greatest have that the peer has told, and Told when it did so last.
	Echo int64     `json:"echo"`
	Told time.Time `json:"told"`
	// History has the times of each tenant's samples from before the first contact.
	History map[string]span `json:"history"`
	// Ended counts the shards that have ended. The journal of the last one was lost at Blind.
	Ended int   `json:"ended,omitempty"`
	Blind int64 `json:"blind,omitempty"`
	// Expected are the tenants of which the peer sends samples, sorted. Their cuts outlast a restart.
	Expected []string `json:"expected,omitempty"`
	// Relayed is the have of the region from which this one has copied the peer's samples. It counts until the peer delivers.
	Relayed int64 `json:"relayed,omitempty"`
	// Vouched are the tenants of which that region also had the peer's whole history.
	Vouched []string `json:"vouched,omitempty"`
	// Missed has, by tenant, when the last deletion was asked for that this region has missed and has listed.
	Missed map[string]int64 `json:"missed,omitempty"`
	// Traced says that the pedigrees know all times that the peer's queue has brought. A row of release 0.3.0 lacks the field.
	Traced bool `json:"traced,omitempty"`
}

// echo is the reply to a have.
type echo struct {
	Echo    int64    `json:"echo"`
	Tenants []string `json:"tenants"` // sorted
	// GivenUp counts the shards that have ended without their history.
	GivenUp *int `json:"givenUp,omitempty"`
	// Have is how far the region has the caller's samples.
	Have int64 `json:"have,omitempty"`
	// Doubts has the times in which deletions may not have spared later writes, by deletion.
	Doubts    map[uint64]span     `json:"doubts,omitempty"`
	Pedigrees map[string]pedigree `json:"pedigrees,omitempty"` // by tenant
	// Missed stands for the deletions that name the caller as a former holder.
	Missed []gap.Gap `json:"missed,omitempty"`
}

// watch looks for gaps, and raises the marks. A process that does not run at the region's address gets no
// echo, so a copy beside its source never counts what the source was sent.
func (t *term) watch(peer string) (rest time.Duration, err error) {
	if err := t.confirm(peer); err != nil {
		return 0, err
	}
	if _, err := t.meet(t.ctx, peer, t.o.Sharing.Tenants(peer), 0); err != nil { // What a job brings is no history.
		return 0, err
	}
	began := t.o.Now()
	_, others, _ := t.shards()
	replies, err := t.askShards(t.ctx, others, Question{Op: opMark, Peer: peer})
	if err != nil {
		return 0, err
	}
	least, restored := leastMark(others, replies)
	first := replies[0].Mark
	cause := t.causeOfLoss(peer, first)
	if first != nil && slices.ContainsFunc(t.givenUp(), func(n placement.Number) bool { return slices.Contains(first.Shards, n) }) {
		least = mark{Have: beginning}
		restored = true
		cause = causeGivenUp
	}
	told, err := t.exchange(peer, least.Have)
	if err != nil {
		return 0, err
	}
	if least.Have == 0 && told.Echo > 0 {
		least.Have = beginning
	}
	restored = restored || least.Have < told.Echo
	if len(told.Tenants) == 0 { // No mark will rise.
		t.compared(peer, began)
	}
	next := mark{Tenants: map[string]int64{}, Owed: map[string]int64{}, Shards: others, GivenUp: told.GivenUp, Sent: told.Have}
	maps.Copy(next.Tenants, least.Tenants)
	for _, tenant := range told.Tenants {
		p, ok := t.o.Delivered(peer, tenant)
		have := least.have(tenant)
		if ok && have == 0 { // The queue may have overflowed before the first contact.
			have = p.Began
		}
		switch {
		case restored:
			err = t.owe(peer, tenant, cause, earlier(have, least.Owed[tenant]), t.lossOf(peer, cause, first, told))
		case ok && have > 0 && (have < p.Since || have < least.Have): // The second has missed a round, and maybe a restore.
			err = t.owe(peer, tenant, causeGap, have, storeLoss{})
		}
		if err != nil {
			return 0, err
		}
		if ok {
			next.Tenants[tenant] = max(have, p.Through, p.Since, least.Have, told.Echo)
			next.Have = earlier(next.Tenants[tenant], next.Have)
		} else if have > 0 {
			next.Tenants[tenant] = have
		}
	}
	if next.Have != 0 {
		err = t.losePeerQueue(peer, first, told)
	}
	if restored && err == nil {
		err = t.loseOwnQueue(peer, told, t.lossOf(peer, cause, first, told))
	}
	t.passUnwritten(peer, next, told.Tenants)
	if next.Have == 0 || err != nil { // Without a have, the peer has yet to say how far it has delivered.
		return 0, err
	}
	t.compared(peer, began)
	return t.raise(peer, next, least.Have)
}

// exchange tells a have, and takes over what the echo says of history and deletions.
func (t *term) exchange(peer string, have int64) (echo, error) {
	told, err := callPeer[echo](t.ctx, t.o.Link, peer, routeHave, have)
	if err == nil && have < told.Echo { // A later leader may have raised the marks since this one has read them.
		err = t.stillLeads()
	}
	for tenant, facts := range told.Pedigrees {
		err = errors.Join(err, t.learn(tenant, facts...))
	}
	return told, errors.Join(err, t.shareDoubts(told.Doubts), t.noteMissed(peer, told.Missed))
}

// causeOfLoss tells a store that began after the last contact with a peer from one that is back at an earlier state.
func (t *term) causeOfLoss(peer string, first *mark) string {
	if told, _ := t.echoOf(peer); first == nil && t.born().At > told.Echo-skewMax {
		return causeReplaced
	}
	return causeRestore
}

// lossOf describes the loss of a store. First is the first shard's mark.
func (t *term) lossOf(peer, cause string, first *mark, told echo) storeLoss {
	loss := storeLoss{Contact: max(told.Echo, beginning), Found: t.o.Now().UnixMilli()}
	if cause == causeGivenUp { // After a cut, the shard's queue may have had imports of any time.
		t.mu.Lock()
		defer t.mu.Unlock()
		loss.Unsure = max(t.began.UnixMilli(), t.lookout.silent[peer]) > loss.Contact ||
			first.Sent != 0 && first.Sent < loss.Contact-lateMax
		loss.Contact = earlier(loss.Contact, first.Sent)
	}
	return loss
}

// raise stores a mark in all shards, and tells the peer.
func (t *term) raise(peer string, next mark, before int64) (rest time.Duration, err error) {
	for _, j := range t.openJobs(peer) {
		if j.refills() {
			next.Owed[j.Tenant] = j.Owed
		}
	}
	if _, err := t.askShards(t.ctx, next.Shards, Question{Op: opMark, Peer: peer, Mark: &next}); err != nil {
		return 0, err
	}
	if _, err = callPeer[echo](t.ctx, t.o.Link, peer, routeHave, next.Have); next.Have == before {
		return pause, err // Only a mark that has risen tells this store from an earlier copy of it.
	}
	return markEvery - pause/2, err
}

// leastMark returns what all shards have. The first reply is that of the first shard.
func leastMark(others []placement.Number, replies []Reply) (least mark, restored bool) {
	first := replies[0].Mark
	if first == nil {
		return least, false
	}
	least = mark{Have: math.MaxInt64, Tenants: map[string]int64{}, Owed: map[string]int64{}}
	var marks []*mark
	for i, r := range replies {
		restored = restored || r.Restored
		if r.Mark != nil {
			marks = append(marks, r.Mark)
		} else if slices.Contains(first.Shards, others[i-1]) {
			marks = append(marks, &mark{Have: beginning})
		}
	}
	for _, m := range marks {
		least.Have = min(least.Have, m.Have)
		maps.Copy(least.Tenants, m.Tenants)
		for tenant, owed := range m.Owed {
			least.Owed[tenant] = earlier(owed, least.Owed[tenant])
		}
	}
	for tenant := range least.Tenants {
		for _, m := range marks {
			least.Tenants[tenant] = min(least.Tenants[tenant], m.have(tenant))
		}
	}
	return least, restored
}

// earlier returns the lower of two log times, of which the second may be none.
func earlier(a, b int64) int64 {
	if b == 0 {
		return a
	}
	return min(a, b)
}

// owe stores a job for all that a peer has written since a time, or adds that to the open one.
func (t *term) owe(peer, tenant, cause string, after int64, loss storeLoss) error {
	t.o.Log.Warn("samples of another region are missing, and are copied",
		"peer", peer, "tenant", tenant, "written_since", timeText(after), "cause", cause)
	if err := t.loseDoubts(flow{peer, tenant}); err != nil {
		return err
	}
	return t.change(jobKey{Peer: peer, Tenant: tenant}, func(j *job) error {
		if !j.open() {
			*j = job{jobKey: j.jobKey, Began: t.o.Now(), Note: j.Note, LeftOut: j.LeftOut}
			j.Plan.Salvage = true
		}
		if j.Plan.Salvage || cause != causeSalvage {
			j.Cause = cause
			j.Plan.Salvage = cause == causeSalvage
		}
		if loss.Contact != 0 {
			j.Plan.Loss = storeLoss{earlier(loss.Contact, j.Plan.Loss.Contact), loss.Found, loss.Unsure || j.Plan.Loss.Unsure}
		}
		j.Parted = false
		j.After = earlier(after, j.After)
		j.Owed = earlier(after, j.Owed)
		j.Version = t.o.Random()
		return nil
	})
}

func (t *term) serveHave(ctx context.Context, peer string, have int64) (echo, error) {
	tenants := t.o.Sharing.Tenants(peer)
	r, err := t.meet(ctx, peer, tenants, have)
	told := echo{
		Echo: r.Echo, Tenants: tenants, GivenUp: new(len(t.givenUp())),
		Doubts: t.doubtsFor(peer), Pedigrees: map[string]pedigree{}, Missed: t.missedGaps(peer, tenants),
	}
	for _, tenant := range tenants {
		if facts := t.pedigreeOf(tenant).withoutSchedules(); len(facts) > 0 {
			told.Pedigrees[tenant] = facts
		}
	}
	m, unread := readRow[mark](t.o.Rows, rowKey(kindMark, peer))
	if m != nil {
		told.Have = m.Have
		for _, owed := range m.Owed {
			told.Have = earlier(told.Have, owed)
		}
	}
	return told, errors.Join(err, unread)
}

// meet returns the row of a peer, after it has noted a have, new tenants and ended shards.
func (t *term) meet(ctx context.Context, peer string, tenants []string, have int64) (r reader, err error) {
	defer hold(t.writing)()
	key := rowKey(kindReader, peer)
	stored, err := readRow[reader](t.o.Rows, key)
	if err != nil {
		return r, err
	}
	_, others, ended := t.shards()
	r = reader{History: map[string]span{}, Ended: ended, Traced: true}
	if stored != nil {
		r = *stored
	}
	fresh := slices.DeleteFunc(slices.Clone(tenants), func(tenant string) bool { _, met := r.History[tenant]; return met })
	if len(fresh) == 0 && (stored == nil || have <= r.Echo && ended == r.Ended) {
		return r, nil
	}
	old := func(tenant string) bool {
		return stored == nil || t.o.Samples.Registered(tenant).Before(r.Told.Add(-skewMax*time.Millisecond))
	}
	var replies []Reply
	if len(fresh) > 0 {
		q := Question{Op: opStored, Peer: peer, Tenants: fresh}
		if len(r.History) > 0 && slices.ContainsFunc(fresh, old) { // The queue has skipped it so far.
			q.After = t.o.Now().UnixMilli()
		}
		if replies, err = t.askShards(ctx, others, q); err != nil {
			return r, err
		}
	}
	for i, tenant := range fresh {
		r.History[tenant] = never
		if !old(tenant) {
			continue // It was shared from its start.
		}
		for _, reply := range replies {
			r.History[tenant] = hull(r.History[tenant], reply.Spans[i])
		}
		if r.Relayed != 0 { // What a copy from a third region has brought is no history.
			r.History[tenant] = hull(within([]span{r.History[tenant]}, t.pedigreeOf(tenant).before(t.o.Link.Name(), peer))...)
		}
	}
	if ended != r.Ended {
		r.Ended = ended
		r.Blind = t.o.Now().UnixMilli()
	}
	r.Echo = max(r.Echo, have)
	r.Told = t.o.Now()
	if err := writeRow(t.o.Rows, key, r); err != nil || len(fresh) == 0 {
		return r, err
	}
	return r, t.noteContacts()
}

// spansRequest asks for the sample times of all that a tenant has written since a log time.
type spansRequest struct {
	Tenant string `json:"tenant"`
	After  int64  `json:"after"`
}

type spansReply struct {
	Spans   []span   `json:"spans"`
	History span     `json:"history"`
	Facts   pedigree `json:"facts,omitempty"`
	// Shared says that it has ever shared the tenant with a third region. Thirds has its haves of the present ones.
	Shared bool             `json:"shared,omitempty"`
	Thirds map[string]int64 `json:"thirds,omitempty"`
	// Vouched are those of them whose whole history it has.
	Vouched []string `json:"vouched,omitempty"`
	// Recorded are the metrics of its rules, Fading tells of its retention, and Lost are its own gaps.
	Recorded []string  `json:"recorded,omitempty"`
	Fading   span      `json:"fading,omitzero"`
	Lost     []gap.Gap `json:"lost,omitempty"`
}

func (t *term) serveSpans(ctx context.Context, peer string, q spansRequest) (reply spansReply, err error) {
	if err := t.o.Sharing.Reads(peer, q.Tenant); err != nil {
		return reply, err
	}
	r, err := readRow[reader](t.o.Rows, rowKey(kindReader, peer))
	if err != nil {
		return reply, err
	}
	if r == nil {
		r = new(reader)
	}
	history, met := r.History[q.Tenant]
	if !met && slices.Contains(t.o.Sharing.Tenants(peer), q.Tenant) {
		return reply, errNotMet
	}
	reply.History = never
	if met {
		reply.History = history
	}
	reply.Recorded, err = t.recorded(ctx, q.Tenant)
	if err := errors.Join(err, t.describe(&reply, peer, q.Tenant)); err != nil {
		return reply, err
	}
	after := q.After - skewMax
	if _, _, ended := t.shards(); ended != r.Ended || after <= r.Blind {
		after = 0
	}
	replies, err := t.askAll(ctx, Question{Op: opWritten, Tenants: []string{q.Tenant}, After: after})
	for _, one := range replies {
		reply.Spans = union(append(reply.Spans, one.Spans...))
	}
	return reply, err
}
