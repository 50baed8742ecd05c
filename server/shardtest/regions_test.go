package shardtest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/region"
)

// site is a region with which a test begins. Without layout.shards it is a single node, n1.
type site struct {
	name string
	layout
	// peers are the regions that its flags name. Nil is all; with an empty list the file may name them.
	peers []string
}

// atlas says with what a test of regions begins.
type atlas struct {
	sites []site
	// apart is how long a message takes between regions, one way; default: 35 ms.
	apart time.Duration
	// reference starts one single node without a region, which is node 0 of each fleet.
	reference bool
	// tap keeps the decrypted bytes that cross between regions. It does not work with a secret or certificates.
	tap bool
}

// globe is several regions on one network. Each is a fleet.
type globe struct {
	t       *testing.T
	atlas   atlas
	network *wiretest.Network
	fleets  []*fleet
	cuts    map[[2]*fleet]bool
	apart   map[*node]bool // isolated or killed

	taps    []*wire.Port
	tapping sync.WaitGroup
	mu      sync.Mutex
	tapped  map[[2]int][]byte // by subnets
}

// outpost is a fleet's place in a globe. The zero value is that of a fleet without one.
type outpost struct {
	globe  *globe
	name   string
	subnet int      // Its nodes have the addresses 127.0.subnet.number.
	flags  []string // of the region
}

// withRegions runs a test once all nodes are ready and reach the peers that name them.
func withRegions(t *testing.T, a atlas, test func(w *globe)) {
	inBubble(t, func(t *testing.T) {
		w := &globe{
			t: t, atlas: a, network: wiretest.New(1),
			cuts: map[[2]*fleet]bool{}, apart: map[*node]bool{}, tapped: map[[2]int][]byte{},
		}
		defer w.close()
		for i, s := range a.sites {
			s.reference = a.reference && i == 0
			f := w.add(s)
			f.begin()
			f.layout.reference = a.reference
			f.nodes[reference] = w.fleets[0].nodes[reference]
		}
		w.awaitLinks()
		test(w)
	})
}

func (w *globe) add(s site) *fleet {
	f := newFleet(w.t, s.layout, w.network)
	f.outpost = outpost{globe: w, name: s.name, subnet: len(w.fleets) + 1, flags: []string{"--region.name=" + s.name}}
	if peers := w.peers(w.peersOf(s)...); peers != "" {
		f.outpost.flags = append(f.outpost.flags, "--region.peers="+peers)
	}
	w.fleets = append(w.fleets, f)
	return f
}

func (w *globe) peersOf(s site) (names []string) {
	for _, other := range w.atlas.sites {
		if other.name != s.name && (s.peers == nil || slices.Contains(s.peers, other.name)) {
			names = append(names, other.name)
		}
	}
	return names
}

// peers returns the value of region.peers that names all nodes with which some regions begin.
func (w *globe) peers(names ...string) string {
	port := 7482
	if w.atlas.tap {
		port++
	}
	var entries []string
	for i, s := range w.atlas.sites {
		nodes := 0
		for _, size := range s.shards {
			nodes += size
		}
		for n := 1; n <= max(nodes, 1) && slices.Contains(names, s.name); n++ {
			entries = append(entries, fmt.Sprintf("%s=127.0.%d.%d:%d", s.name, i+1, n, port))
		}
	}
	return strings.Join(entries, ",")
}

// region returns the fleet of a site.
func (w *globe) region(name string) *fleet {
	return w.fleets[slices.IndexFunc(w.fleets, func(f *fleet) bool { return f.outpost.name == name })]
}

// awaitLinks waits until each running node reaches the regions with which its own has a link that is not cut.
func (w *globe) awaitLinks() {
	w.t.Helper()
	for i, a := range w.atlas.sites {
		for j, b := range w.atlas.sites {
			f := w.fleets[i]
			if !slices.Contains(w.peersOf(a), b.name) || !slices.Contains(w.peersOf(b), a.name) || w.cuts[[2]*fleet{f, w.fleets[j]}] {
				continue
			}
			for n := 1; n < len(f.nodes); n++ {
				if f.nodes[n].end != nil && (len(a.shards) == 0 || f.member(n) != nil) {
					f.await(fmt.Sprintf("n%d of %s to reach %s", n, a.name, b.name), func() bool { return f.peer(n, b.name).State == region.StateUp })
				}
			}
		}
	}
}

// cut stops the traffic between two regions, or lets it through again.
func (w *globe) cut(a, b *fleet, cut bool) {
	w.cuts[[2]*fleet{a, b}] = cut
	w.cuts[[2]*fleet{b, a}] = cut
	w.connect()
}

// connect sets the delays and cuts between the nodes of different regions.
func (w *globe) connect() {
	for _, a := range w.fleets {
		for _, b := range w.fleets {
			if a == b {
				continue
			}
			for _, from := range a.nodes[1:] {
				for _, to := range b.nodes[1:] {
					w.network.Delay(from.address, to.address, cmp.Or(w.atlas.apart, 35*time.Millisecond))
					w.network.Cut(from.address, to.address, w.cuts[[2]*fleet{a, b}] || w.apart[from] || w.apart[to])
				}
			}
		}
	}
}

// clone starts a single node with a region's settings on a folder. It calls that region's peers, and no
// region has its address.
func (w *globe) clone(of *fleet, folder string) *fleet {
	w.t.Helper()
	f := w.add(site{name: of.outpost.name, layout: layout{flags: of.layout.flags, file: of.layout.file}})
	f.outpost.flags = of.outpost.flags
	f.nodes = append(f.nodes, &node{name: "n1", address: f.outpost.address(1), folder: folder})
	w.connect()
	f.start(1)
	f.awaitReady(1)
	return f
}

func (w *globe) close() {
	for _, f := range w.fleets {
		f.stopAll()
	}
	for _, port := range w.taps {
		port.Close()
	}
	time.Sleep(time.Hour) // fasthttp's workers end
	clear(w.cuts)
	clear(w.apart)
	w.connect() // The taps see their connections end.
	w.tapping.Wait()
}

// crossed returns the requests and replies that one region has sent to another so far, with atlas.tap.
// Bodies are as compressed as their routes make them. A request has the text "route":"NAME".
func (w *globe) crossed(from, to *fleet) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.tapped[[2]int{from.outpost.subnet, to.outpost.subnet}])
}

// tap takes a node's connections from other regions at the next port, and passes them on.
func (w *globe) tap(f *fleet, address string) {
	const protocol = "varve-region/1"
	port, err := wire.Listen(context.Background(), wire.Options{
		Address: address + ":7483", NoPackets: true, Network: w.network.Host("tap", address),
	})
	f.must(err)
	w.taps = append(w.taps, port)
	lane := port.Accept(protocol)
	pass := func(from, to net.Conn, way [2]int) {
		_, _ = io.Copy(to, io.TeeReader(from, tapped{w, way}))
		from.(interface{ NetConn() net.Conn }).NetConn().Close()
		to.(interface{ NetConn() net.Conn }).NetConn().Close()
	}
	w.tapping.Go(func() {
		_ = wire.Serve(context.Background(), lane, 1000, func(outer net.Conn, _ func()) {
			inner, err := port.Dial(context.Background(), address+":7482", protocol)
			if err != nil {
				return
			}
			caller := int(outer.RemoteAddr().(*net.TCPAddr).IP.To4()[2])
			w.tapping.Go(func() { pass(inner, outer, [2]int{f.outpost.subnet, caller}) })
			pass(outer, inner, [2]int{caller, f.outpost.subnet})
		})
	})
}

type tapped struct {
	w   *globe
	way [2]int
}

func (t tapped) Write(b []byte) (int, error) {
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	t.w.tapped[t.way] = append(t.w.tapped[t.way], b...)
	return len(b), nil
}

func (o outpost) address(number int) string { return fmt.Sprintf("127.0.%d.%d", o.subnet, number) }

// settings returns the flags of a node's region.
func (o outpost) settings(n *node) []string {
	if o.globe == nil || n.name == "reference" {
		return nil
	}
	return append([]string{"--region.listen=" + n.address + ":7482"}, o.flags...)
}

// added connects a new node to the other regions.
func (o outpost) added(f *fleet, n *node) {
	if o.globe == nil {
		return
	}
	o.globe.connect()
	if o.globe.atlas.tap {
		o.globe.tap(f, n.address)
	}
}

// isolate cuts a node off from the other regions, or connects it again.
func (o outpost) isolate(n *node, cut bool) {
	if o.globe != nil {
		o.globe.apart[n] = cut
		o.globe.connect()
	}
}

// copyFolder returns a copy of a node's folder, as a snapshot of its disk would have it.
func (f *fleet) copyFolder(i int) string {
	synctest.Wait()
	folder := f.t.TempDir()
	f.must(os.CopyFS(folder, os.DirFS(f.nodes[i].folder)))
	return folder
}

// regions returns a node's status of regions, which is empty if the node gives none.
func (f *fleet) regions(i int) region.Status {
	var answer struct{ Data region.Status }
	_ = json.Unmarshal([]byte(f.get(i, "/api/v1/status/regions").body), &answer)
	return answer.Data
}

// peer returns a node's row of a peer.
func (f *fleet) peer(i int, name string) region.PeerStatus {
	s := f.regions(i)
	return *s.Peer(name)
}
