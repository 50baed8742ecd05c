package etcd

import (
	"context"
	"net"
	"net/url"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/varve-db/varve/cluster/lead"
)

// Protocol names the connections on which nodes forward calls. The other node gives them to ServePeer.
const Protocol = "varve-etcd"

// Cluster is the node's view of the others.
type Cluster interface {
	lead.Group
	// State is called several times for each call.
	State() State
	// Log describes the replicated log.
	Log() Log
}

// State says who leads.
type State struct {
	Cluster, Self, Leader uint64 // IDs; Leader is zero while there is none
	Term                  uint64
}

// Log is the members of the replicated log, and how far it is on this node.
type Log struct {
	Members            []Member
	Committed, Applied uint64
}

// Member is a node of the cluster.
type Member struct {
	ID            uint64
	Name, Address string
	Learner       bool
}

// alone is the cluster of a single node.
type alone struct {
	lead.Group
	name string
}

// State implements Cluster.
func (alone) State() State { return State{Cluster: 1, Self: 1, Leader: 1, Term: 1} }

// Log implements Cluster.
func (a alone) Log() Log { return Log{Members: []Member{{ID: 1, Name: a.name}}} }

// How long MemberList waits for the URL of another node: one that has never told it, and one
// whose last URL can stand in.
const (
	firstAskMax = time.Second
	askMax      = 200 * time.Millisecond
)

type clusterService struct {
	pb.UnimplementedClusterServer
	*Server
}

// MemberList implements pb.ClusterServer. Each node knows only its own URL, so it asks the others.
func (s clusterService) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	response, self := &pb.MemberListResponse{Header: s.localHeader()}, s.cluster.State().Self
	members := s.cluster.Log().Members
	s.peers.keep(members)
	var asking sync.WaitGroup
	defer asking.Wait()
	for _, m := range members {
		member := &pb.Member{ID: m.ID, Name: m.Name, IsLearner: m.Learner}
		if m.Address != "" {
			member.PeerURLs = []string{"https://" + m.Address}
		}
		switch {
		case m.ID == self:
			member.ClientURLs = []string{s.clientURL(ctx)}
		case forwarded(ctx):
			continue
		default:
			asking.Go(func() { member.ClientURLs = s.peers.clientURLs(ctx, m.Address) })
		}
		response.Members = append(response.Members, member)
	}
	return response, nil
}

// clientURL returns where clients reach this node.
func (s *Server) clientURL(ctx context.Context) string {
	own, err := url.Parse(s.options.URL)
	if err != nil || !s.options.Guessed {
		return s.options.URL
	}
	if s.options.Reachable != nil {
		own.Host = s.options.Reachable(own.Host)
		return own.String()
	}
	used := metadata.ValueFromIncomingContext(ctx, ":authority")
	if s.options.Cluster != nil || len(used) == 0 {
		return s.options.URL
	}
	if _, _, err := net.SplitHostPort(used[0]); err == nil {
		own.Host = used[0]
	}
	return own.String()
}

// clientURLs asks another node for its URLs. If it does not answer, its last ones count.
func (p *peers) clientURLs(ctx context.Context, address string) []string {
	conn, err := p.connection(address)
	if err != nil {
		return nil
	}
	patience := askMax
	if p.rememberURLs(address, nil) == nil {
		patience = firstAskMax
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	list, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{}, grpc.WaitForReady(true))
	if err != nil || len(list.GetMembers()) != 1 {
		return p.rememberURLs(address, nil)
	}
	return p.rememberURLs(address, list.GetMembers()[0].GetClientURLs())
}

// rememberURLs keeps urls unless they are nil, and returns what is kept.
func (p *peers) rememberURLs(address string, urls []string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.known[address]
	if known == nil {
		return urls
	}
	if urls != nil {
		known.urls = urls
	}
	return known.urls
}

// localHeader is for answers that do not read the keys.
func (s *Server) localHeader() *pb.ResponseHeader { return header(s.store.Stats().Revision) }
