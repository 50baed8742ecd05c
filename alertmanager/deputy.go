package alertmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// How a further shard notifies while the first one is away:
//
//  1. Each node that stands by copies the first shard's rows into its memory.
//  2. The deputy runs a Service on that copy, or on nothing. No alert times out there, because its sender may be away too.
//     An alert that nobody renews lapses instead (lapsed.go), so a dead man's switch falls silent.
//  3. When it stops, it hands its rows back, and the newer ones win (state.go). Otherwise an alert that it has
//     announced might never be resolved.

const (
	// A node asks for news every askEvery, and rests copyRest times as long as a copy took. Refreshes come every copyEvery.
	askEvery, copyEvery = time.Second, 30 * time.Second
	copyRest            = 20
	// deputyLook lies between two looks at the role, and deputyCallMax bounds a call.
	deputyLook, deputyCallMax = 500 * time.Millisecond, 10 * time.Second
	// heldFor is added to the end of each firing alert at the deputy.
	heldFor = 365 * 24 * time.Hour
)

var methodPost = call.JSONMethod[posted, call.None]{Name: "alertmanager.post", At: call.Leader}

type posted struct {
	Tenant string        `json:"tenant"`
	Alerts []model.Alert `json:"alerts"`
}

// Shards connects a Deputy to its cluster.
type Shards struct {
	Node   string // this one's name
	Leader call.Send
	// Deputy returns the shard whose leader is the deputy.
	Deputy func() placement.Number
	// Role reports whether this node may become the deputy, and whether it is the deputy.
	Role func() (standsBy, acts bool)
	// Succeeds reports whether another node may have been the deputy since the copy. It may be nil.
	Succeeds func() bool
}

// Deputy is the embedded Alertmanager on a node of a further shard. It mostly rests.
type Deputy struct {
	service *Service
	shards  Shards
	rows    *deputyRows
	terms   *lead.Source
	// owes says that the rows have changes which the first shard lacks.
	owes atomic.Bool
	// news is the mark of the copy. Only Run uses it, and only Run changes copied.
	news int64

	mu      sync.Mutex // a leaf
	names   []string   // of the tenants, by their numbers here
	copied  time.Time
	leftOut int // of that copy
}

// deputyGroup leads while the node is the deputy.
type deputyGroup struct {
	lead.Group
	terms *lead.Source
}

func (g deputyGroup) View() lead.View { return g.terms.View() }

// NewDeputy returns a Deputy that serves the other shards. It sets the options Group and TenantName itself.
func NewDeputy(c *Config, shards Shards, to call.Registry, o Options) *Deputy {
	d := &Deputy{shards: shards, terms: lead.NewSource(nil), names: []string{series.DefaultTenant: tenant.Default}}
	d.rows = &deputyRows{Store: memkv.New(memkv.Options{}), ended: memkv.New(memkv.Options{})}
	o.Group = deputyGroup{lead.Alone, d.terms}
	o.TenantName = d.name
	o.deputy = true
	o.lacks = d.lacks
	d.service = New(d.rows, c, o)
	methodPost.Serve(to, func(_ context.Context, p posted) (call.None, error) {
		if !d.Acts() {
			return call.None{}, fmt.Errorf("%w: this node is not the deputy of shard 1", call.ErrUnavailable)
		}
		d.put(p.Tenant, p.Alerts)
		return call.None{}, nil
	})
	return d
}

// Acts reports whether this node notifies. A nil Deputy does not.
func (d *Deputy) Acts() bool { return d != nil && d.terms.View().Here }

// Owes reports whether this node notifies, or has yet to hand its rows back.
func (d *Deputy) Owes() bool { return d != nil && d.owes.Load() }

// Apply is that of a Service.
func (d *Deputy) Apply(c *Config) error { return d.service.Apply(c) }

// Receivers is that of a Service.
func (d *Deputy) Receivers() map[string][]delivery.Receiver { return d.service.Receivers() }

// Post sends a tenant's alerts to the node that is the deputy.
func (d *Deputy) Post(ctx context.Context, tenant string, alerts []model.Alert) error {
	ctx, cancel := context.WithTimeout(ctx, deputyCallMax)
	defer cancel()
	_, err := methodPost.Ask(ctx, d.shards.Leader, d.shards.Deputy(), posted{tenant, hold(alerts)})
	return err
}

// Take is Post for the deputy itself. It does not wait.
func (d *Deputy) Take(tenant string, alerts []model.Alert) { d.put(tenant, hold(alerts)) }

// hold adds heldFor to the firing alerts. The sender does that, since only its clock tells which have ended.
func hold(alerts []model.Alert) []model.Alert {
	for i := range alerts {
		if !alerts[i].Resolved() {
			alerts[i].EndsAt = alerts[i].EndsAt.Add(heldFor)
		}
	}
	return alerts
}

func (d *Deputy) put(tenant string, alerts []model.Alert) {
	id, _ := d.number(tenant) // It does not fail.
	d.service.Put(id, alerts)
}

func (d *Deputy) number(name string) (series.TenantID, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.names, name) {
		d.names = append(d.names, name)
	}
	return series.TenantID(slices.Index(d.names, name)), nil
}

func (d *Deputy) name(id series.TenantID) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.names[id]
}

// Run follows the node's role until ctx ends.
func (d *Deputy) Run(ctx context.Context) error {
	var service sync.WaitGroup
	defer service.Wait()
	service.Go(func() { _ = d.service.Run(ctx) }) // It returns nil.
	var next time.Time                            // of a copy
	for sleep.For(ctx, deputyLook) {
		standsBy, acts := d.shards.Role()
		d.act(ctx, acts)
		switch {
		case acts:
		case d.Owes():
			if err := d.handBack(ctx); err != nil {
				d.service.options.Log.Debug("notifications are not handed back to shard 1 yet", "err", err)
			}
		case standsBy && !time.Now().Before(next):
			began := time.Now()
			err := d.copyRows(ctx)
			next = began.Add(min(max(askEvery, copyRest*time.Since(began)), copyEvery))
			if err != nil {
				next = time.Now().Add(copyEvery / 10)
			}
		}
	}
	return nil
}

// act starts or stops the service.
func (d *Deputy) act(ctx context.Context, acts bool) {
	term := d.terms.View().Term
	switch {
	case acts == d.Acts():
	case acts:
		d.service.options.Log.Warn("this node notifies in place of shard 1")
		d.owes.Store(true)
		d.terms.Set(lead.View{Here: true, Term: term + 1})
	default:
		d.service.drainInbox(ctx)
		d.service.mu.Lock()
		defer d.service.mu.Unlock()
		d.service.endSessionLocked() // It writes its last rows only within its term.
		d.terms.Set(lead.View{Term: term})
	}
}

// whileResting bounds a call to the first shard, so that the call does not delay the deputy's start.
func (d *Deputy) whileResting(ctx context.Context, shard placement.Number, r call.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, deputyCallMax)
	defer cancel()
	ctx, stop := call.While(ctx, func() error {
		if _, acts := d.shards.Role(); acts {
			return errors.New("shard 1 is away")
		}
		return nil
	})
	defer stop()
	return d.shards.Leader(ctx, shard, r)
}

func (d *Deputy) copyRows(ctx context.Context) error {
	if time.Since(d.copied) >= copyEvery {
		d.news = 0
	}
	copied, err := methodCopy.Ask(ctx, d.whileResting, placement.First, d.news)
	if err != nil || copied.Same {
		return err
	}
	rows, err := copied.decode(d.number, func(a *storedAlert) { a.EndsAt = a.EndsAt.Add(heldFor) })
	if err != nil {
		return err
	}
	d.news = copied.News
	b := clearing()
	for _, r := range rows {
		b.Set(r.key, r.value)
	}
	d.mu.Lock()
	d.copied = time.Now()
	d.leftOut = copied.LeftOut
	d.mu.Unlock()
	return d.rows.Store.Apply(b, kv.NoSync)
}

func (d *Deputy) handBack(ctx context.Context) error {
	ended, endedErr := d.service.readState(d.rows.ended)
	all, err := d.service.readState(d.rows)
	if err = errors.Join(err, endedErr); err != nil {
		return err
	}
	all.Rows = append(ended.Rows, all.Rows...) // An alert that fires again comes after its end.
	if _, err := methodHandBack.Ask(ctx, d.whileResting, placement.First, all); err != nil {
		return err
	}
	d.service.options.Log.Info("notifications handed back to shard 1", "rows", len(all.Rows), "left_out", all.LeftOut)
	d.owes.Store(false)
	d.rows.endedBytes.Store(0)
	return d.rows.ended.Apply(clearing(), kv.NoSync)
}

// Findings says that this node is the deputy, and which silences it knows.
func (d *Deputy) Findings() []health.Finding {
	if !d.Acts() {
		return nil
	}
	text := d.lacks()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.copied.IsZero() {
		text = strings.TrimSpace("It has the silences of " + d.copied.UTC().Format(time.RFC3339) + ". " + text)
	}
	return []health.Finding{{
		Part: "notifications", Kind: "deputy", Severity: health.Warning, Figure: "By the deputy", Link: "#/cluster",
		Text:   d.shards.Node + " notifies in place of shard 1. " + text,
		Advice: "Bring shard 1 back to change silences. Until then, do not restart " + d.shards.Node + ".",
	}}
}

// lacks says in whole sentences what the deputy does not know, or returns nothing.
func (d *Deputy) lacks() string {
	succeeds := d.shards.Succeeds != nil && d.shards.Succeeds()
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []string
	if d.copied.IsZero() {
		all = append(all, "The deputy has no copy of the silences, so it also notifies of silenced alerts.")
	} else if d.leftOut > 0 {
		all = append(all, fmt.Sprintf("The deputy lacks %d silences, alerts or log entries beyond %d MiB.", d.leftOut, stateBytesMax>>20))
	}
	if succeeds || d.copied.IsZero() {
		all = append(all, "The deputy does not know what an earlier deputy has notified, so those alerts may get no resolution.")
	}
	return strings.Join(all, " ")
}

// deputyRows also remembers the alerts whose resolution was delivered, up to stateBytesMax. The first shard may
// still have them as firing.
type deputyRows struct {
	*memkv.Store
	ended      *memkv.Store
	endedBytes atomic.Int64
}

// Apply implements kv.Store.
func (r *deputyRows) Apply(b *kv.Batch, durability kv.Durability) error {
	var ended kv.Batch
	for _, op := range b.Ops() {
		if len(op.Value) > 0 || op.Key[prefixBytes-1] != kindAlert {
			continue
		}
		if value, err := r.Get(op.Key); err == nil && r.endedBytes.Add(int64(len(value))) <= stateBytesMax {
			ended.Set(op.Key, value)
		}
	}
	return errors.Join(r.ended.Apply(&ended, durability), r.Store.Apply(b, durability))
}

// clearing returns a batch that begins by deleting all rows.
func clearing() *kv.Batch {
	b := new(kv.Batch)
	b.DeleteRange([]byte{keyspace.Alertmanager}, []byte{keyspace.Alertmanager + 1})
	return b
}
