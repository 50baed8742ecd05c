package forward

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	remoteapi "github.com/prometheus/client_golang/exp/api/remote"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// regionScheme begins the name of a destination that is another region.
const regionScheme = "region://"

// The errors of Regions that a sender branches on. After any other it tries again.
var (
	// ErrNotShared means that a region does not get a tenant's samples.
	ErrNotShared = errors.New("the tenant is not shared")
	// ErrTooLarge means that a request has to be halved.
	ErrTooLarge = errors.New("the request is too large")
)

// Regions is the way to other regions.
type Regions interface {
	// Shares returns nil if a peer gets the samples of a tenant.
	Shares(peer, tenant string) error
	// Hides reports whether a series of a shared tenant stays away from a peer, because it names another tenant.
	Hides(peer string, label func(name string) string) bool
	// Deletions returns those that the log has behind the records of an epoch, and a digest for Write.
	Deletions(ctx context.Context, peer, tenant string, epoch uint64) (digest string, later []Deletion, err error)
	// Write sends a batch.
	Write(ctx context.Context, peer string, b Batch) (Refusal, error)
}

// Batch is a request to a region.
type Batch struct {
	Tenant, Digest string
	Body           []byte // remote write 2.0, compressed
	// After is a moment before which none of its samples was acknowledged. It is zero if the sender knows none.
	After time.Time
}

// Deletion names samples that are not sent any more. Min and Max are inclusive.
type Deletion struct {
	Selectors [][]*labels.Matcher
	Min, Max  int64
	// Spares is the log time from which on records keep their samples; 0: none do.
	Spares int64
}

// Takes reports whether a selected series loses its sample of a time, whose record has a log time.
func (d *Deletion) Takes(at, logged int64) bool {
	return d.Min <= at && at <= d.Max && (d.Spares == 0 || logged < d.Spares)
}

// Refusal is the part of a request that a region has refused for good.
type Refusal struct {
	Samples    uint64 `json:"samples,omitempty"`
	Histograms uint64 `json:"histograms,omitempty"`
	Exemplars  uint64 `json:"exemplars,omitempty"`
	// Reason is empty if the region has taken everything.
	Reason string `json:"reason,omitempty"`
}

// Progress says that a region has got all that was logged from Since to Through, in Unix milliseconds.
type Progress struct {
	Since   int64 `json:"since"`
	Through int64 `json:"through"`
	// Began is when the queue was made. Only a gap puts Since behind it.
	Began int64 `json:"began"`
}

// Region returns the destination of a peer. It gets samples of any age, as they are stored.
func Region(peer string) Destination {
	return Destination{Name: regionScheme + peer, config: &config.RemoteWriteConfig{
		URL: &commonconfig.URL{URL: &url.URL{Scheme: "region", Host: peer}}, RemoteTimeout: model.Duration(30 * time.Second),
		ProtobufMessage: remoteapi.WriteV2MessageType, SendExemplars: true,
		QueueConfig: config.QueueConfig{
			Capacity: 10_000, MaxShards: 4, MaxSamplesPerSend: 10_000, BatchSendDeadline: model.Duration(250 * time.Millisecond),
			MinBackoff: model.Duration(50 * time.Millisecond), MaxBackoff: model.Duration(time.Second),
		},
	}}
}

// peer returns the region that the destination is, or "".
func (d Destination) peer() string {
	if u := d.url(); u.Scheme == "region" {
		return u.Host
	}
	return ""
}

func isRegion(name string) bool { return strings.HasPrefix(name, regionScheme) }

// Progress returns how far this shard's queue for a peer has got. Only the leader knows.
func (f *Forwarder) Progress(peer string) (p Progress, ok bool) {
	_, destinations, _ := f.current()
	d := destinations[regionScheme+peer]
	if d == nil {
		return p, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p = Progress{Since: d.row.Since, Through: d.through, Began: d.row.Since}
	for _, g := range d.row.Gaps {
		if p.Since = max(p.Since, g.To); g.Cause == causeDamage { // Its end may not be read yet.
			p.Since = max(p.Since, g.Found)
		}
	}
	return p, d.active && d.through != 0
}

// reach notes that all records up to a time are sent. The destination has the row with their gaps already.
func (d *destination) reach(through int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.through = max(d.through, through)
}

// skips reports whether the decoded record is not for the destination, which was first configured at since.
func (r *round) skips(since int64) bool {
	h := &r.record.Header
	if r.destination.peer() == "" {
		return h.Source.Base() == series.FromPeer
	}
	// After the first record that counts, a clock that has stepped back loses nothing.
	early := loggedAt(*h) < since && r.time <= since
	if early || h.Source.Base() != series.FromClient {
		return true
	}
	tenant := r.options.TenantName(h.Tenant)
	unshared := errors.Is(r.options.Regions.Shares(r.destination.peer(), tenant), ErrNotShared)
	if unshared {
		r.counts.withheld.note(tenant, max(r.time, loggedAt(*h)))
	}
	return unshared
}

// screen returns the items of one tenant that a region may get at present, in their place.
func (s *sender) screen(ctx context.Context, items []item) (kept []item, digest string, changed bool, err error) {
	if s.peer() == "" || len(items) == 0 {
		return items, "", false, nil
	}
	tenant := s.options.TenantName(items[0].series.tenant)
	if err := s.options.Regions.Shares(s.peer(), tenant); errors.Is(err, ErrNotShared) {
		s.state.counts.withheld.note(tenant, s.now())
		return nil, "", true, nil
	} else if err != nil {
		return items, "", false, err
	}
	digest, later, err := s.options.Regions.Deletions(ctx, s.peer(), tenant, s.round.read.Epoch)
	if err != nil {
		return items, "", false, err
	}
	for _, d := range later {
		items = s.round.without(items, d)
	}
	kept = s.withoutHidden(items)
	return kept, digest, len(later) > 0 || len(kept) < len(items), nil
}

// without takes the samples and exemplars of a deletion out of some items.
func (r *round) without(items []item, d Deletion) []item {
	kept := items[:0]
	for _, it := range items {
		if slices.ContainsFunc(d.Selectors, func(selector []*labels.Matcher) bool { return r.table.matches(it.series, selector) }) {
			logged := r.loggedAt(it.record)
			for link := &it.exemplar; *link != 0; {
				if x := &r.exemplars[*link-1]; d.Takes(x.time, logged) {
					*link = x.next
				} else {
					link = &x.next
				}
			}
			if d.Takes(it.time, logged) {
				it.kind = kindExemplar
			}
		}
		if it.kind != kindExemplar || it.exemplar != 0 {
			kept = append(kept, it)
		}
	}
	return kept
}

// matches is for a table of remote write 2.0.
func (t *table) matches(s *known, selector []*labels.Matcher) bool {
	for _, m := range selector {
		if !m.Matches(t.value(s, m.Name)) {
			return false
		}
	}
	return true
}

// post sends a request once.
func (s *sender) post(ctx context.Context, items []item, body []byte, digest string, attempt int) outcome {
	tenant := items[0].series.tenant
	if s.peer() == "" {
		return s.round.check(items, s.client.post(ctx, tenant, body, attempt))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(s.config.RemoteTimeout))
	defer cancel()
	r, err := s.options.Regions.Write(ctx, s.peer(), Batch{s.options.TenantName(tenant), digest, body, s.goal.passed})
	switch {
	case errors.Is(err, ErrTooLarge):
		return outcome{verdict: tooLarge, err: err}
	case err != nil:
		return outcome{verdict: unsure, err: err}
	case r.Reason == "":
		return outcome{}
	}
	o := outcome{verdict: refused, err: errors.New(r.Reason), written: s.round.count(items), confirmed: true}
	for k, n := range [kinds]uint64{r.Samples, r.Histograms, r.Exemplars} {
		o.written[k] -= min(o.written[k], n)
	}
	return o
}
