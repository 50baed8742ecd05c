package mongoport

import (
	"context"
	"net"
	"sync"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/api/mongo"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/server/member"
)

const (
	// followersMax is the number of nodes whose clients the leader takes, if all have their most.
	followersMax = 4
	// spareConnections are accepted above mongo.max-clients, so that they can be told why not.
	spareConnections = 128
)

// Options are what a Service gets from its node.
type Options struct {
	Port      listener.Options
	Server    mongo.Options // Open sets Users, Cluster and ClientsMax
	Gate      *auth.Gate
	Documents *document.Store
	Rows      *txn.Store
	Member    *member.Member // nil: the node is alone
}

// Service is a node's part in serving MongoDB's clients.
type Service struct {
	options Options
	port    *listener.Port
	server  *mongo.Server
}

// Open takes the port. Clients wait until Run.
func Open(ctx context.Context, o Options) (*Service, error) {
	port, err := listener.Open(ctx, o.Port)
	if err != nil {
		return nil, err
	}
	s := &Service{options: o, port: port}
	o.Server.ClientsMax = port.ClientsMax()
	o.Server.Users = users{o.Gate}
	if o.Member != nil {
		o.Server.Cluster = o.Member.Keyspaces()
		o.Server.Shards = shards{o.Member}
	}
	s.server = mongo.New(o.Documents, o.Rows, o.Server)
	return s, nil
}

// Run serves until ctx ends. It closes all connections and cursors before it returns.
func (s *Service) Run(ctx context.Context) error {
	most := s.port.ClientsMax() + spareConnections
	var running sync.WaitGroup
	running.Go(func() { s.server.Run(ctx) })
	if m := s.options.Member; m != nil {
		running.Go(func() {
			lead.While(ctx, m.Group(join.GroupValues), func(leading context.Context) {
				<-leading.Done()
				s.server.CloseCursors()
			})
		})
		running.Go(func() { listener.Accept(ctx, m.Door(mongo.Protocol), followersMax*most, s.server.ServeForwarded) })
	}
	monitorsMax := s.port.ClientsMax() // see mongo.Options.ClientsMax
	listener.Accept(ctx, s.port.Listener(), most+monitorsMax, s.serveClient)
	running.Wait()
	s.server.CloseCursors()
	return nil
}

// Close frees the port.
func (s *Service) Close() error { return s.port.Close() }

func (s *Service) serveClient(ctx context.Context, conn net.Conn) {
	secured, err := s.port.Secure(ctx, conn)
	switch {
	case err != nil:
	case s.port.Protects(conn.RemoteAddr()):
		mongo.Refuse(secured, value.Errorf(value.Unauthorized, "", "%s", s.port.ProtectedMessage()))
	default:
		s.server.ServeConn(ctx, secured, secured != conn)
	}
}
