package join

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire"
)

const (
	protocolVersion = 1
	pathHello       = "/v1/hello"
	pathAdmit       = "/v1/admit"
	pathRemove      = "/v1/remove"
	pathCopy        = "/v1/copy"
	pathSuspect     = "/v1/suspect"
	pathMap         = "/v1/map"
	pathCharter     = "/v1/charter"

	nodesMax      = 100
	nameBytesMax  = 128
	addressMax    = 512
	messageMax    = 64 << 10 // bytes of a message, but for lists of files
	helloMax      = 3 * time.Second
	changeMax     = 10 * time.Second
	requestMax    = 2 * changeMax
	headerMax     = 8 << 10
	keepIdleConns = 30 * time.Second
)

// hello is how a node answers whoever asks who it is.
type hello struct {
	Version int    `json:"version"`
	Life    string `json:"life"` // of the process
	Name    string `json:"name"`
	// Cluster is the id of the cluster that its store is of, also of one that is too old.
	Cluster string `json:"cluster,omitempty"`
	// Member says that it has a store of the cluster, Open that the store can be copied
	// now, and Leads that it leads a group.
	Member bool `json:"member,omitempty"`
	Open   bool `json:"open,omitempty"`
	Leads  bool `json:"leads,omitempty"`
	// Removed says that it leads a group which has no member of the Raft id that asks.
	Removed bool `json:"removed,omitempty"`
	// Data says that it has a store that belongs to no cluster.
	Data bool `json:"data,omitempty"`
	// Damage says why its store should not be copied.
	Damage string `json:"damage,omitempty"`
	// Objection says why the member that asks must not give up its vote now.
	Objection string `json:"objection,omitempty"`
	// Members are the addresses of its cluster's members, by name.
	Members map[string]string `json:"members,omitempty"`
	// Committed is the last committed entry that it has, by group.
	Committed map[uint16]uint64 `json:"committed,omitempty"`
	// Shard is the one that it is in or enters; 0: the first one, or none if Spare is set.
	Shard placement.Number `json:"shard,omitempty"`
	Spare bool             `json:"spare,omitempty"`
	// Revision is that of the newest map that a member knows.
	Revision uint64 `json:"revision,omitempty"`
	// Floor is its Options.Level.
	Floor uint32 `json:"floor,omitempty"`
	// Listens says that it starts in the first shard, and that no further shard has brought it the map.
	Listens bool `json:"listens,omitempty"`
	// Fresh says that it has founded the cluster, and takes no writes until the other nodes are there.
	Fresh bool `json:"fresh,omitempty"`
	// Progress is how far it is on its way in.
	Progress Progress `json:"progress,omitzero"`
	// Clock is the time of its machine, in Unix microseconds.
	Clock int64 `json:"clock,omitempty"`
}

func (h *hello) check() error {
	if h.Version != protocolVersion {
		return fmt.Errorf("the node speaks version %d of the protocol between nodes, this one version %d", h.Version, protocolVersion)
	}
	if h.Name == "" || len(h.Name) > nameBytesMax || h.Life == "" || len(h.Cluster) > wire.ClusterBytesMax {
		return fmt.Errorf("%w: who a node is", wire.ErrCorrupt)
	}
	return nil
}

// admission asks for a place in the cluster.
type admission struct {
	Cluster string     `json:"cluster"`
	Member  log.Member `json:"member"` // its role is not asked
	// Group is the one whose leader is asked. 0: the node is to ask the leaders of all.
	Group uint16 `json:"group,omitempty"`
	// Level is the node's Options.Level.
	Level uint32 `json:"level,omitempty"`
	// Revision is that of the map by which the node is a successor, if it is one.
	Revision uint64 `json:"revision,omitempty"`
}

func (a *admission) check(cluster string) error {
	if a.Cluster != cluster {
		return fmt.Errorf("this node belongs to cluster %s, not %.*q", cluster, wire.ClusterBytesMax, a.Cluster)
	}
	if m := a.Member; m.ID == 0 || m.Name == "" || len(m.Name) > nameBytesMax || m.Address == "" || len(m.Address) > addressMax {
		return errors.New("the member's id, name or address is missing or too long")
	}
	return nil
}

// removal asks for a node to be no member any more.
type removal struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
	Group   uint16 `json:"group,omitempty"` // as in admission
	// KeepVoters lets all remaining voters vote, also an even number of them.
	KeepVoters bool `json:"keep_voters,omitempty"`
}

// failure is the body of an answer that is none.
type failure struct {
	Error string `json:"error"`
}

// refusedError is what another node says for a request that it does not carry out.
type refusedError struct {
	status int
	text   string
}

func (e *refusedError) Error() string { return e.text }

func newClient(port *wire.Port) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return port.Dial(ctx, address, Protocol)
		},
		DisableCompression: true, IdleConnTimeout: keepIdleConns, MaxResponseHeaderBytes: headerMax,
	}}
}

// call sends a request to another node. Whoever gets an answer closes it.
func (n *Node) call(ctx context.Context, address, path string, body any) (io.ReadCloser, error) {
	method, content := http.MethodGet, io.Reader(http.NoBody)
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		method, content = http.MethodPost, bytes.NewReader(text)
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, content)
	if err != nil {
		return nil, fmt.Errorf("request to node %s: %w", address, err)
	}
	answer, err := n.client.Do(request)
	if err != nil {
		return nil, err // names the address
	}
	if answer.StatusCode == http.StatusOK {
		return answer.Body, nil
	}
	defer answer.Body.Close()
	var f failure
	if err := json.NewDecoder(io.LimitReader(answer.Body, messageMax)).Decode(&f); err != nil || f.Error == "" {
		f.Error = answer.Status
	}
	return nil, fmt.Errorf("request to node %s: %w", address, &refusedError{answer.StatusCode, f.Error})
}

// ask sends a request and decodes the answer, if one is wanted.
func (n *Node) ask(ctx context.Context, address, path string, body, answer any) error {
	found, err := n.call(ctx, address, path, body)
	if err != nil {
		return err
	}
	defer found.Close()
	if answer == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(found, messageMax)).Decode(answer); err != nil {
		return fmt.Errorf("request to node %s: %w", address, err)
	}
	return nil
}
