package keys

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"strings"
	"sync"

	"github.com/varve-db/varve/keys/api/etcd"
	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/mvcc"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/listener"
	"github.com/varve-db/varve/server/part"
)

const (
	// etcdPeersMax bounds the connections of other nodes, of which each keeps one.
	etcdPeersMax = 256
	// etcdBytesMin is the size of a store without keys. Clients divide by it.
	etcdBytesMin = 4 << 10
	// etcdCountedBytes bounds the rows that are read to tell the size.
	etcdCountedBytes = 4 << 20
)

// etcdDoor is the listener for etcd's clients.
type etcdDoor struct {
	port     *listener.Port
	gate     *auth.Gate
	accounts *auth.Accounts
	server   *etcd.Server
	peers    net.Listener // nil: the node is alone
	// A node of another shard than the first has a relay. A node of the first one takes relayed clients.
	relay   *listener.Relay
	relayed net.Listener
}

// etcdPart serves etcd's clients.
func (v *values) etcdPart(ctx context.Context, browser *kvapi.Handler) (_ part.Part, err error) {
	n := v.node
	c := v.node.Config.Etcd
	if !c.On() {
		return part.Part{Name: "etcd", Routes: etcdBrowser(browser, nil)}, nil
	}
	d := &etcdDoor{gate: n.Access.Gate, accounts: auth.NewAccounts(n.Access.Gate)}
	d.port, err = listener.Open(ctx, listener.Options{
		Protocol: "etcd", Section: "etcd", Listen: c.Listen, ProtectedMode: c.ProtectedMode, Gate: d.gate, Log: n.Log,
		ClientsMax: c.ClientsMax, Files: n.Resources.Files, FilesPerClient: 6, Network: n.Network,
	})
	if err != nil {
		return part.Part{}, err
	}
	keys := mvcc.Options{History: c.History, Group: v.group, Now: n.Now, Random: n.Random, Log: n.Log}
	o := etcd.Options{
		Users: d, URL: c.AdvertiseURL, Disk: v.etcdDisk, Memory: v.node.Memory.Use("etcd"),
		Now: n.Now, Log: n.Log, Registerer: n.Registry,
		RequestMemory: v.node.Memory.Use("etcd requests").Prefer(), RequestBytesMax: int(c.RequestBytesMax),
		TxnOpsMax: c.TxnOpsMax, ProgressInterval: c.ProgressInterval,
	}
	o.Name, _ = os.Hostname() // without one the default counts
	address := d.address(c.Listen)
	if v.cluster != nil {
		cluster := v.cluster.Member.Etcd()
		o.Cluster = cluster
		d.peers = v.cluster.Member.Door(etcd.Protocol)
		d.openRelay(v.cluster.Member)
		o.Reachable = cluster.Reachable
	}
	o.Guessed = o.URL == ""
	if o.Guessed {
		o.URL = "http://" + address
		if d.gate.TLS() != nil {
			o.URL = "https://" + address
		}
	}
	revisions := mvcc.New(v.transactions, keys)
	d.server = etcd.New(revisions, o)
	return part.Part{
		Name: "etcd", EarlyJobs: []part.Job{{Name: "etcd", Run: d.run}}, Close: d.port.Close,
		Routes: etcdBrowser(browser, revisions),
		Follow: func(c config.Config) error {
			revisions.SetHistory(c.Etcd.History)
			return nil
		},
	}, nil
}

// etcdDisk returns the size of the keys. The store's estimate lacks the rows that it has not
// flushed, so a small size is counted from the rows.
func (v *values) etcdDisk() (bytes int64, full bool) {
	lower, upper := []byte{keyspace.Revisions}, []byte{keyspace.Revisions + 1}
	used, _ := v.store.Own.Usage(lower, upper) // zero if it is not known
	counted := etcdBytesMin
	if used < etcdCountedBytes {
		_ = kv.Walk(v.store.Own, lower, upper, func([]byte, error) {}, func(key, value []byte) bool { // what is not read does not count
			counted += len(key) + len(value)
			return counted < etcdCountedBytes
		})
	}
	return max(int64(used), int64(counted)), v.store.Own.Room() >= kv.Reserved
}

// address keeps the host as it was configured, since certificates name that one.
func (d *etcdDoor) address(listen string) string {
	bound := d.port.Address()
	if host, _, _ := net.SplitHostPort(listen); host != "" {
		return net.JoinHostPort(host, bound[strings.LastIndexByte(bound, ':')+1:])
	}
	return bound
}

// run closes the connections only when the server has let their calls finish.
func (d *etcdDoor) run(ctx context.Context) error {
	open, closeAll := context.WithCancel(context.WithoutCancel(ctx))
	var accepting sync.WaitGroup
	accepting.Go(func() { listener.Accept(open, d.port.Listener(), d.port.ClientsMax(), d.serveClient) })
	if d.peers != nil {
		accepting.Go(func() { listener.Accept(open, d.peers, etcdPeersMax, d.server.ServePeer) })
	}
	if d.relayed != nil {
		accepting.Go(func() { listener.Accept(open, d.relayed, d.port.ClientsMax(), d.serveRelayed) })
	}
	d.server.Run(ctx)
	closeAll()
	accepting.Wait()
	return nil
}

// serveClient leaves the TLS handshake to the first read, which has a time limit.
func (d *etcdDoor) serveClient(ctx context.Context, conn net.Conn) {
	if web := d.gate.TLS(); web != nil {
		forClient := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			settings, err := web.GetConfigForClient(hello)
			if settings == nil {
				return nil, err
			}
			// gRPC offers only h2. Clients of the JSON gateway offer both, and have to get the first.
			settings = settings.Clone()
			settings.NextProtos = []string{"http/1.1", "h2"}
			return settings, err
		}
		conn = tls.Server(conn, &tls.Config{MinVersion: web.MinVersion, GetConfigForClient: forClient})
	}
	if d.relay != nil {
		d.relayClient(ctx, conn)
		return
	}
	d.server.ServeConn(ctx, conn)
}

// Refusal implements etcd.Users.
func (d *etcdDoor) Refusal(from net.Addr, host string) string {
	d.gate.Revision() // reads the web configuration again if it has changed
	if d.port.ProtectsHTTP(from, host) {
		return d.port.ProtectedMessage()
	}
	if d.relay != nil {
		return etcdNotRelayed
	}
	return ""
}

// NeedsLogin implements etcd.Users.
func (d *etcdDoor) NeedsLogin() bool { return d.gate.NeedsLogin() }

// Login implements etcd.Users.
func (d *etcdDoor) Login(name, password string, from net.Addr) (etcd.Account, error) {
	return etcdAccount(d.accounts.Login(name, password, listener.AddrPort(from).Addr()))
}

// Find implements etcd.Users.
func (d *etcdDoor) Find(id string) (etcd.Account, error) { return etcdAccount(d.accounts.Find(id)) }

// Certified implements etcd.Users.
func (d *etcdDoor) Certified(chains [][]*x509.Certificate) (etcd.Account, error) {
	who, err := d.gate.Certified(chains)
	return etcdAccount(auth.Account{Identity: who}, err)
}

func etcdAccount(account auth.Account, err error) (etcd.Account, error) {
	who, err := auth.ForKeys(account.Identity, err)
	if errors.Is(err, auth.ErrBusy) {
		err = etcd.ErrLoginBusy
	}
	if errors.Is(err, auth.ErrNoKeys) {
		err = etcd.Forbidden{Reason: err.Error()}
	}
	if err != nil {
		return etcd.Account{}, err
	}
	return etcd.Account{ID: account.ID, Fingerprint: account.Fingerprint, Rights: auth.Rights(who)}, nil
}
