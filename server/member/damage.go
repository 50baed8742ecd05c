package member

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/tsdb"
)

// mending is what repairs this node's samples.
type mending struct {
	db         *tsdb.DB
	partitions *repair.Partitions
}

// problemDamage is published while damage is pending.
const problemDamage = "damage"

// Damage returns the queue of what is damaged on this node.
func (m *Member) Damage() *repair.Queue { return m.options.Damage }

// openMending has the damage of db queued and repaired. It comes before the log is applied.
func (m *Member) openMending(db *tsdb.DB) error {
	m.mending = mending{db: db, partitions: repair.NewPartitions(m.Damage(), repair.PartitionOptions{
		DB: db, Store: m.store, Peers: m.sources, Unfit: m.unfit, Rate: int64(m.options.CopyRate),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return m.port.Dial(ctx, address, repair.Protocol)
		},
	})}
	return m.Damage().Watch(db, true)
}

// unfit keeps a node out of repairs that may hold the only copy of writes which the others lost.
func (m *Member) unfit() error {
	for _, g := range m.Logs() {
		if g.Diverged() != "" {
			return errors.New("its log differs from the leader's")
		}
	}
	return nil
}

// sources returns the other members that are up, and whether those are all.
func (m *Member) sources() (up []repair.Peer, all bool) {
	members := m.samples.Log().Status().Members
	others := m.heardInShard()
	for _, member := range members {
		for _, other := range others {
			if other.RaftID == member.ID && member.ID != m.node.ID() && other.State == cluster.Up {
				up = append(up, repair.Peer{Name: other.Name, Address: other.Address})
				break
			}
		}
	}
	return up, len(up) == len(members)-1
}

// repair has pending damage repaired and published, and gives partitions to other nodes, until ctx
// ends or the node needs another store.
func (m *Member) repair(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var all sync.WaitGroup
	var served error
	all.Go(func() { m.publishDamage(ctx) })
	all.Go(func() {
		defer end()
		served = m.mending.partitions.Serve(ctx, m.port.Accept(repair.Protocol))
	})
	err := m.Damage().Run(ctx, m.store)
	end()
	all.Wait()
	return errors.Join(err, served)
}

// publishDamage shows pending damage in the status of all nodes, and lets others lead meanwhile.
func (m *Member) publishDamage(ctx context.Context) {
	var withdraw func()
	for {
		changed := m.Damage().Changed()
		text := ""
		if err := m.Damage().Err(); err != nil {
			text = err.Error()
		}
		m.SetProblem(problemDamage, text)
		switch {
		case text != "" && withdraw == nil:
			withdraw = m.Abstain("it has damaged data")
		case text == "" && withdraw != nil:
			withdraw()
			withdraw = nil
		}
		if !sleep.On(ctx, changed) {
			return
		}
	}
}
