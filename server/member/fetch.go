package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/relay"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/door"
)

// gatheredBytesMax bounds a node's answer to Gather.
const gatheredBytesMax = 16 << 20

// Fetch has the leader of the keyspaces answer a request without a body. Unlike Lead it returns
// once the headers are there, and the leader notices the end of ctx. The response is nil if this
// node leads. Its body breaks off when the leader is lost.
func (m *Member) Fetch(ctx context.Context, request *fasthttp.RequestCtx, passed bool, c relay.Caller) (response *http.Response, err error) {
	g := m.group(join.GroupValues)
	err = lead.Do(ctx, g, leaderWait, func(v lead.View) (again bool, err error) {
		switch {
		case v.Here:
			return false, nil
		case v.Err != nil:
			return !errors.Is(v.Err, ErrIncomplete), v.Err
		case passed:
			request.Response.Header.Set(door.HeaderUndone, "1")
			return false, errMoved
		}
		got, err := g.to(v).fetch(ctx, request, c)
		switch {
		case errors.Is(err, ErrUnreached):
			return true, err
		case err != nil: // Also a read may have leased messages.
			return false, fmt.Errorf("%w: %w", ErrUnanswered, err)
		case got.Header.Get(door.HeaderUndone) != "":
			_ = got.Body.Close() // another node is asked
			return true, ErrNoLeader
		}
		response = got
		return false, nil
	})
	return response, err
}

func (w *way) fetch(ctx context.Context, from *fasthttp.RequestCtx, c relay.Caller) (*http.Response, error) {
	request, err := c.Request(ctx, from, relay.Destination{Address: w.client.Addr}, nil)
	if err != nil {
		return nil, err
	}
	return w.streams.RoundTrip(request)
}

// Gather sends a GET of this node's own to all other nodes. It returns their answers by name,
// with nil for those that gave none before ctx ended.
func (m *Member) Gather(ctx context.Context, uri string) map[string][]byte {
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return m.port.Dial(ctx, address, wire.ProtocolHTTP)
		},
	}}
	addresses := map[string]string{}
	for _, node := range m.Status().Nodes {
		if node.Name != m.name {
			addresses[node.Name] = node.Address
		}
	}
	for _, node := range otherNodes(m.shards.Newest(), m.shards.Shard()) {
		addresses[node.Name] = node.Address
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	answers := map[string][]byte{}
	for name, address := range addresses {
		asking.Go(func() {
			body := download(ctx, client, "http://"+address+uri)
			mu.Lock()
			defer mu.Unlock()
			answers[name] = body
		})
	}
	asking.Wait()
	return answers
}

// download returns nil after any failure.
func download(ctx context.Context, client *http.Client, url string) []byte {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil
	}
	relay.Itself().Introduce(request.Header.Add)
	response, err := client.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, gatheredBytesMax))
	if err != nil || response.StatusCode != http.StatusOK {
		return nil
	}
	return body
}
