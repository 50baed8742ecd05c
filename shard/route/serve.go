package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// The methods that a Router serves. All may come late or twice.
var (
	methodWrite  = call.JSONMethod[call.Raw, receipt]{Name: "write", At: call.Leader, Versioned: true}
	methodTenant = call.JSONMethod[call.Raw, decision]{Name: "tenant", At: call.Leader}
	methodKnown  = call.JSONMethod[call.Raw, known]{Name: "tenant.known", At: call.Leader}
	methodTrial  = call.JSONMethod[trial, placement.Crowd]{Name: "tenant.trial", At: call.Leader}
	methodLimits = call.JSONMethod[report, total]{Name: "limits", At: call.Leader}
)

const (
	// partBytesMax bounds a part without its compression.
	partBytesMax = 1 << 30
	// partGrowth is how many bytes of memory a byte of a part is taken for: itself and its batch.
	partGrowth = 3
)

// errBusy means that the leader takes no samples at present, and that no other node of its shard does.
var errBusy error = &call.Error{Code: "busy", Text: "it accepts no samples at present"}

// Serve lets other nodes send their parts here. It comes before the first Append.
func (r *Router) Serve(to call.Registry, ingest Ingest) {
	r.ingest = ingest
	methodWrite.Serve(to, func(ctx context.Context, part call.Raw) (receipt, error) {
		return r.serveWrite(ctx, call.Version(ctx), part)
	})
	methodTenant.Serve(to, r.serveTenant)
	methodKnown.Serve(to, r.serveKnown)
	methodTrial.Serve(to, r.serveTrial)
	methodLimits.Serve(to, r.serveLimits)
}

// form says how the series of a part are encoded.
type form byte

const (
	formVersion1 form = iota + 1 // of remote write, see forward.go
	formVersion2
	formRows // see rows.go
)

// head is what all parts of a write have in common.
type head struct {
	form   form
	tenant string
	source series.Source
	check  series.Check
}

// Where the check and the source lie in the byte of the form. The form and the check have two bits each.
const (
	checkShift  = 2
	sourceShift = 4
	twoBits     = 3
)

// lacksChecks reports whether a leader of release 0.9.0 has taken a check for a part of the form. It has stored nothing.
func lacksChecks(err error) bool {
	return err != nil && strings.Contains(err.Error(), errCorrupt.Error()+": it has the form ")
}

// appendPart appends the body of a call of methodWrite:
//
//	u8 source << 4 | check << 2 | form, u8 length of the tenant's name, the name, the series as one block of S2
func appendPart(dst []byte, h head, plain []byte) []byte {
	dst = append(dst, byte(h.source)<<sourceShift|byte(h.check)<<checkShift|byte(h.form), byte(len(h.tenant)))
	dst = append(dst, h.tenant...)
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(plain)))
	return dst[:len(dst)+len(s2.Encode(dst[len(dst):cap(dst)], plain))]
}

func (r *Router) serveWrite(ctx context.Context, version uint64, part []byte) (none receipt, _ error) {
	if len(part) < 2 || len(part) < 2+int(part[1]) {
		return none, fmt.Errorf("%w: it is cut short", errCorrupt)
	}
	end := 2 + int(part[1])
	h := head{
		form: form(part[0] & twoBits), tenant: string(part[2:end]),
		source: series.Source(part[0] >> sourceShift), check: series.Check(part[0] >> checkShift & twoBits),
	}
	if h.source.Base() > series.FromLocal {
		return none, fmt.Errorf("%w: it has the source %d", errCorrupt, h.source)
	}
	outcome, err := r.land(ctx, version, h, part[end:], true)
	return newReceipt(outcome), err
}

// landing is the memory for storing one part.
type landing struct {
	plain  []byte
	batch  series.Batch
	hasher placement.Hasher
	cutter Cutter
}

// land stores a part at this node, which leads its shard. Its errors are those of a call.
func (r *Router) land(ctx context.Context, version uint64, h head, body []byte, packed bool) (none series.Outcome, err error) {
	size := len(body)
	if packed {
		if size, err = s2.DecodedLen(body); err != nil || size > partBytesMax {
			return none, fmt.Errorf("%w: its length is wrong", errCorrupt)
		}
	}
	// The node that sent the part knows the tenant, so the first shard has admitted it.
	t, err := r.options.Tenants.Adopt(h.tenant)
	if err != nil {
		return none, forCaller(err)
	}
	release, err := r.ingest.AdmitPart(ctx, partGrowth*int64(size))
	if err != nil {
		return none, fmt.Errorf("%w: %w", errBusy, err)
	}
	defer release()
	l := r.landed.Get().(*landing)
	defer r.putLanding(l)
	if packed {
		if l.plain, err = s2.Decode(slices.Grow(l.plain[:0], size)[:size], body); err != nil {
			return none, fmt.Errorf("%w: %w", errCorrupt, err)
		}
		body = l.plain
	}
	l.batch.Source = h.source
	l.batch.Check = h.check
	l.batch.Recognize(r.options.Store.Recognize(t.ID))
	if err := l.decode(h.form, body); err != nil {
		return none, err
	}
	defer r.ingest.HoldParts(int64(max(l.batch.MemoryBytes()-(partGrowth-1)*size, 0)))() // Symbols stand for much more.
	if err := r.checkSlots(l, version, t.Name); err != nil {
		return none, err
	}
	outcome, err := r.store(ctx, version, t.ID, &l.batch)
	if err != nil {
		return none, forCaller(err)
	}
	return outcome, nil
}

func (r *Router) putLanding(l *landing) {
	l.batch.Reset()
	if cap(l.plain)+l.batch.MemoryBytes()+l.cutter.MemoryBytes() <= keptBytesMax {
		r.landed.Put(l)
	}
}

func (l *landing) decode(f form, body []byte) error {
	switch f {
	case formRows:
		return DecodeRows(&l.batch, body)
	case formVersion1, formVersion2:
		return l.cutter.DecodePart(int(f), &l.batch, body)
	}
	return fmt.Errorf("%w: it has the form %d", errCorrupt, f)
}

// checkSlots fails if a series that is new here belongs to another shard. Queries would not find it,
// and a move would erase it.
func (r *Router) checkSlots(l *landing, version uint64, tenant string) error {
	m := r.options.Directory.Logged()
	if m.Version != version {
		return call.ErrOtherMap
	}
	owners := m.Owners()
	l.hasher.Reset(tenant, m.Layout(tenant))
	for i := range l.batch.Rows {
		if l.batch.KnownSeries(i) != 0 {
			continue
		}
		ls := l.batch.Labels(i)
		if slot := l.hasher.Encoded(ls); owners[slot] != r.options.Directory.Shard() {
			return fmt.Errorf("the series %s has the slot %d, which shard %d owns", ls, slot, owners[slot])
		}
	}
	return nil
}

// forCaller gives an error of the database or of its log the code by which the caller goes on.
func forCaller(err error) error {
	is := func(causes ...error) bool {
		return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	}
	switch {
	case is(tsdb.ErrOtherMap):
		return call.ErrOtherMap
	case is(tsdb.ErrFollowing, log.ErrNotLeader):
		return call.ErrNotLeader
	case is(tsdb.ErrRecovering, tsdb.ErrClosed, log.ErrUnknown, log.ErrClosed, context.Canceled):
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	case is(tsdb.ErrBacklog, kv.ErrFull, context.DeadlineExceeded, ErrRetry):
		return fmt.Errorf("%w: %w", errBusy, err)
	}
	return err
}

// receipt is the response to a part.
type receipt struct {
	amounts
	Refused []refusal `json:"refused,omitempty"`
}

type amounts struct {
	Samples    int `json:"samples,omitempty"`
	Histograms int `json:"histograms,omitempty"`
	Exemplars  int `json:"exemplars,omitempty"`
}

type refusal struct {
	amounts
	Reason series.Reason `json:"reason"`
	Series string        `json:"series"`
	Detail string        `json:"detail"`
	In1970 bool          `json:"in1970,omitempty"`
}

func newReceipt(o series.Outcome) receipt {
	out := receipt{amounts: amounts{o.Samples, o.Histograms, o.Exemplars}}
	for _, r := range o.Refused.All() {
		out.Refused = append(out.Refused, refusal{amounts{r.Samples, r.Histograms, r.Exemplars}, r.Reason, r.Series, r.Detail, r.In1970})
	}
	return out
}

func (c receipt) outcome() series.Outcome {
	out := series.Outcome{Samples: c.Samples, Histograms: c.Histograms, Exemplars: c.Exemplars}
	for _, r := range c.Refused {
		out.Refused.Put(series.Refusal{
			Reason: r.Reason, Series: r.Series, Detail: r.Detail, In1970: r.In1970,
			Samples: r.Samples, Histograms: r.Histograms, Exemplars: r.Exemplars,
		})
	}
	return out
}
