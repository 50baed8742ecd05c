package member

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/mend"
	"github.com/varve-db/varve/cluster/relay"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/query/api"
)

// ReadSound serves a read of samples from sound data: here by handle, or at another replica if this
// one has damage or meets some. If no other replica can, the answer of this one stands, which says
// what it lacks. Passed says that another node has sent the request on: then an answer that would
// lack something is an error, and that node asks the next.
func (m *Member) ReadSound(ctx *fasthttp.RequestCtx, passed bool, who func() relay.Caller, handle func()) error {
	r := passage{group: m.group(join.GroupSamples), ctx: ctx}
	defer func() { r.release() }()
	if err := r.keep(); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	damage := m.Damage()
	known := !passed && r.again() && damage.Has(mend.Samples, mend.Store)
	switch {
	case known && m.askOthers(ctx, who(), r.body):
		return nil
	case damage.Has(mend.Store) && passed:
		return mend.ErrDamaged
	case damage.Has(mend.Store):
		ctx.SetUserValue(api.Note{}, fmt.Errorf("%w, and no other replica responds: this answer may lack samples", mend.ErrDamaged))
	}
	before := m.mending.db.IncompleteAnswers()
	ctx.SetUserValue(api.CutAtDamage{}, true)
	r.here(handle)
	failed := ctx.Response.StatusCode() >= fasthttp.StatusInternalServerError && damage.Has()
	switch {
	case !failed && m.mending.db.IncompleteAnswers() == before:
	case passed:
		ctx.Response.Reset()
		return mend.ErrDamaged
	case !known && r.again():
		m.askOthers(ctx, who(), r.body)
	}
	return nil
}

// askOthers replaces the response by that of the first other replica that has a whole one.
func (m *Member) askOthers(ctx *fasthttp.RequestCtx, c relay.Caller, body []byte) (answered bool) {
	if m.running.Load() == nil {
		return false
	}
	if body == nil {
		body = ctx.Request.Body()
	}
	peers, _ := m.sources()
	for _, peer := range peers {
		response, err := m.askOther(ctx, peer.Address, c, body)
		if err != nil {
			m.options.Log.Debug("another replica did not respond to a read", "node", peer.Name, "error", err)
			continue
		}
		copyResponse(response, &ctx.Response)
		return true
	}
	return false
}

const (
	// otherDialMax is how long a read waits for a connection before it asks the next replica.
	otherDialMax = 2 * time.Second
	// headerDamaged is how a replica of an earlier release says that its answer lacks data.
	headerDamaged = "X-Varve-Damaged"
)

// askOther streams the answer, as an export may be of any size.
func (m *Member) askOther(ctx *fasthttp.RequestCtx, address string, c relay.Caller, body []byte) (*http.Response, error) {
	// The answer outlasts the handler. Until it begins, the client may leave.
	life, cancel := context.WithCancel(context.Background())
	defer m.leading.clients.Conn(ctx.Conn(), cancel)()
	request, err := c.Request(life, ctx, relay.Destination{Address: address}, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	once := http.Transport{DisableKeepAlives: true, DisableCompression: true, DialContext: m.dialOther}
	response, err := once.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusInternalServerError || response.Header.Get(headerDamaged) != "" {
		return nil, errors.Join(fmt.Errorf("its response, %s, is incomplete", response.Status), response.Body.Close())
	}
	return response, nil
}

func (m *Member) dialOther(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, otherDialMax)
	defer cancel()
	conn, err := m.port.Dial(ctx, address, wire.ProtocolHTTP)
	if err != nil {
		return nil, err
	}
	return mend.Patient(conn, answerMax), nil
}

// copyResponse makes from the response to the client.
func copyResponse(from *http.Response, to *fasthttp.Response) {
	to.Reset()
	to.SetStatusCode(from.StatusCode)
	from.Header.Del(fasthttp.HeaderConnection)
	for name, values := range from.Header {
		for _, value := range values {
			to.Header.Add(name, value)
		}
	}
	for name := range from.Trailer {
		_ = to.Header.AddTrailer(name) // another node has accepted the name
	}
	to.SetBodyStream(relayed{from, &to.Header}, int(from.ContentLength))
}

// relayed is the body of another node's answer, which passes on its trailers.
type relayed struct {
	from *http.Response
	to   *fasthttp.ResponseHeader
}

func (r relayed) Read(p []byte) (int, error) {
	n, err := r.from.Body.Read(p)
	if !errors.Is(err, io.EOF) {
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("the other replica truncated its response") // no writer may take it for the end
		}
		return n, err
	}
	for name := range r.from.Trailer {
		r.to.Set(name, r.from.Trailer.Get(name))
	}
	return n, io.EOF
}

func (r relayed) Close() error { return r.from.Body.Close() }
