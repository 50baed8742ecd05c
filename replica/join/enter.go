package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// askPause lies between two rounds of questions.
	askPause    = 500 * time.Millisecond
	locatePause = 5 * time.Second
	// What a node waits for is logged when it changes, and each sayPause.
	sayPause, sayPauseMin = time.Minute, 2 * time.Second
	// A store that arrives keeps roomAhead free for its next bytes, and roomToOpen for its start.
	roomAhead, roomToOpen = 256 << 20, 16 << 20
	// idBits keeps Raft ids such that every reader of JSON takes them for what they are.
	idBits = 53
)

// Enter makes this node a member: it returns once there is a store to go on with, or
// once the node is to found the cluster. It waits for others as long as it has to, and
// Progress says for whom. An error means that the nodes cannot make up a cluster, or that
// the folder cannot be used.
func (n *Node) Enter(ctx context.Context) error {
	if err := n.look(); err != nil {
		return err
	}
	if err := n.checkName(ctx); err != nil {
		return err
	}
	switch i := n.known(); i.Stage {
	case stageFounding:
		return n.placeDownload()
	case stageCopied:
		return n.replace()
	case stageEnded:
		if err := n.vacate(); err != nil {
			return err
		}
	case stageMember:
		if n.stored() && i.Reset {
			return n.refuseSplit(ctx)
		}
		if n.stored() {
			return nil
		}
		if err := n.renounce("its store has gone", ""); !errors.Is(err, ErrAnew) {
			return err
		}
	}
	defer n.progressed(Progress{})
	c := n.newCopying()
	for downloaded := ""; ; {
		d, answers := n.survey(ctx)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("enter the cluster: %w", context.Cause(ctx))
		case d.refuse != nil:
			return fmt.Errorf("enter the cluster: %w", d.refuse)
		case d.restore != "" && d.restore != downloaded: // The map may change meanwhile, so the node asks again.
			downloaded = d.restore
			if !n.download(ctx, d.restore) {
				downloaded = ""
				sleep.For(ctx, locatePause)
			}
		case d.found:
			if err := n.refuseEmptyFirst(ctx); err != nil {
				return fmt.Errorf("enter the cluster: %w", err)
			}
			if err := n.found(d.charter); err != nil {
				return err
			}
			return n.placeDownload()
		case d.wait != "":
			n.progressed(Progress{Waiting: d.wait})
		default:
			if err := n.o.MayCopy(ctx); err != nil {
				return err
			}
			downloaded = "" // A copy uses the same folder.
			err := c.run(ctx, d.join[0].hello.Cluster, n.withMembers(ctx, answers))
			if err == nil {
				return n.replace()
			}
			n.progressed(Progress{Waiting: err.Error()})
		}
		sleep.For(ctx, askPause)
	}
}

// progressed sets what the node waits for, and logs it now and then.
// While a store arrives, it keeps room for the next bytes.
func (n *Node) progressed(p Progress) {
	if p.Done < p.Total {
		n.o.Aside.MakeRoom(min(p.Total-p.Done, roomAhead)+roomToOpen, "a copy of the store")
	}
	now := n.o.Now()
	n.mu.Lock()
	n.progress = p
	since := now.Sub(n.said.at)
	say := p.Waiting != "" && (since >= sayPause || since >= sayPauseMin && p.Waiting != n.said.waiting)
	if say {
		n.said.waiting, n.said.at = p.Waiting, now
	}
	n.mu.Unlock()
	if say {
		n.o.Log.Info("waiting to enter the cluster", "for", p.Waiting)
	}
}

// found begins a cluster. From now on others are told of it, also after a restart.
func (n *Node) found(charter string) error {
	cluster := newCluster(n.o.Random)
	fresh := !n.stored()
	n.o.Log.Info("this node founds the cluster", "cluster", cluster, "with_data", !fresh)
	return n.become(identity{Stage: stageFounding, Cluster: cluster, Name: n.o.Name, ID: newID(n.o.Random), Fresh: fresh, Charter: charter})
}

// askAll asks the nodes of this node's shard at once who they are.
func (n *Node) askAll(ctx context.Context) []answer {
	if n.Shard() == placement.First {
		return n.withSuccessors(ctx, ofFirstShard(n.askEach(ctx, n.o.Nodes, 0)))
	}
	return n.askListed(ctx)
}

// askEach asks the nodes at once, as the member with this Raft id; 0: as none.
func (n *Node) askEach(ctx context.Context, addresses []string, id uint64) []answer {
	answers, _ := call.Replies(call.Each(ctx, addresses, func(ctx context.Context, address string) (answer, error) {
		a := answer{named: address}
		if a.err = n.single(ctx, address); a.err == nil {
			a.hello, a.err = n.askHello(ctx, address, id)
		}
		return a, nil
	}))
	return answers
}

// askHello asks a node who it is, and whether it knows the member with this Raft id.
func (n *Node) askHello(ctx context.Context, address string, id uint64) (h hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, helloMax)
	defer cancel()
	if err = n.ask(ctx, address, pathHello+"?raft_id="+strconv.FormatUint(id, 10), nil, &h); err == nil {
		err = h.check()
	}
	return h, err
}

// errSeveral means that a name stands for several nodes, of which one answers at a time:
// two of them could each found a cluster.
var errSeveral = errors.New("it has to be the name of one node")

// single makes sure that a name leads to one node. It may have an address of each family.
func (n *Node) single(ctx context.Context, address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, helloMax)
	defer cancel()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return err
	}
	if several := ofSeveralMachines(found, isLocal); several != nil {
		return fmt.Errorf("%s has the addresses %v: %w", host, several, errSeveral)
	}
	return nil
}

// ofSeveralMachines returns the addresses of one family if they may lead to several machines, or else nil.
// A machine's own name often has more addresses than others see: Debian adds 127.0.1.1, and systemd-resolved
// lists every interface.
func ofSeveralMachines(found []netip.Addr, local func(netip.Addr) bool) []netip.Addr {
	var four, six []netip.Addr
	for _, at := range found {
		switch at = at.Unmap(); {
		case at.IsLoopback():
		case at.Is4():
			four = append(four, at)
		default:
			six = append(six, at)
		}
	}
	foreign := func(at netip.Addr) bool { return !local(at) }
	for _, family := range [][]netip.Addr{four, six} {
		slices.SortFunc(family, netip.Addr.Compare)
		family = slices.Compact(family)
		if len(family) > 1 && slices.ContainsFunc(family, foreign) {
			return family
		}
	}
	return nil
}

// isLocal reports whether an interface of this machine has the address.
func isLocal(at netip.Addr) bool {
	own, _ := net.InterfaceAddrs() // Without the list, every address counts as another machine's.
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == at.WithZone("")
	})
}

// replace puts a complete copy in the place of the store, which is kept until the copy has
// caught up. It goes on where an earlier process has stopped.
func (n *Node) replace() error {
	copied := filepath.Join(n.o.Folder, joiningFolder)
	if _, err := os.Stat(copied); errors.Is(err, os.ErrNotExist) {
		return n.look()
	}
	replaced := filepath.Join(n.o.Folder, replacedFolder)
	// If an old store is kept already, the present one is a copy that never caught up.
	if _, err := os.Stat(replaced); errors.Is(err, os.ErrNotExist) && n.stored() {
		if err := os.Rename(n.StoreFolder(), replaced); err != nil {
			return fmt.Errorf("replace the store: %w", err)
		}
	} else if err := os.RemoveAll(n.StoreFolder()); err != nil {
		return fmt.Errorf("replace the store: %w", err)
	}
	if err := errors.Join(os.Rename(copied, n.StoreFolder()), platform.SyncFolder(n.o.Folder)); err != nil {
		return fmt.Errorf("replace the store: %w", err)
	}
	return n.look()
}

// stored reports whether the store has content.
func (n *Node) stored() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.store.data
}

func (n *Node) self(id uint64) log.Member {
	n.mu.Lock()
	defer n.mu.Unlock()
	return log.Member{ID: id, Name: n.o.Name, Address: n.address}
}

// located reports whether the node knows by which address others reach it.
func (n *Node) located() bool { return n.self(0).Address != "" }

// find takes the address that leads here from the answers, unless it is known.
func (n *Node) find(answers []answer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range answers {
		if n.address == "" && a.err == nil && a.hello.Life == n.life {
			n.address = a.named
		}
	}
	// A node of a further shard does not wait for named nodes that are down. Nor does any once they may have been replaced.
	if n.place.shard != placement.First || n.place.known.Shard(placement.First).Replaces() {
		answers = slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return a.err != nil })
	}
	if n.address == "" && !slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil }) {
		n.address = n.outward(answers) // a later node is not among those that are named
	}
}

// outward returns this machine's address on the way to another node, with the port of this one.
func (n *Node) outward(answers []answer) string {
	_, port, err := net.SplitHostPort(n.o.Port.Addr().String())
	if err != nil || len(answers) == 0 {
		return ""
	}
	conn, err := net.Dial("udp", answers[0].named) // which sends nothing
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// Address returns the address by which others reach the node, empty while it is not known.
func (n *Node) Address() string { return n.self(0).Address }
