package twin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
)

// The addresses exist only on the networks in memory.
const (
	outsideHost         = "127.0.1.1"
	alertmanagerAddress = outsideHost + ":9093"
	receiverAddress     = outsideHost + ":5001"
	externalURL         = "http://metrics.example"
)

// outside is what one side can reach: targets, an Alertmanager's API and a receiver.
type outside struct {
	network *wiretest.Network
	log     *slog.Logger
	server  *http.Server
	// forward gets the alerts that were sent; nil: they are only noted.
	forward func([]model.Alert)
	// excuses reports whether a sent alert is left out of the comparison.
	excuses func(model.Alert) bool

	mu       sync.Mutex
	pages    map[string]page // by address
	delay    time.Duration   // of the receiver
	sent     []string
	notified []string
}

func (w *twins) openOutside(side string) *outside {
	o := &outside{network: wiretest.New(w.seed), log: w.logger("outside " + side), excuses: w.amended.repeatedResolutions()}
	o.server = &http.Server{Handler: o}
	addresses := []string{alertmanagerAddress, receiverAddress}
	for _, t := range w.files.targets() {
		addresses = append(addresses, t.address)
	}
	for _, address := range addresses {
		l, err := o.network.Host("outside", outsideHost).Listen(context.Background(), address)
		w.must(err)
		go func() { _ = o.server.Serve(l) }() // its error is that it was closed
	}
	return o
}

func (o *outside) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var err error
	switch r.Host {
	case alertmanagerAddress:
		err = o.takeAlerts(r.Body)
	case receiverAddress:
		err = o.takeNotification(r)
	default:
		o.mu.Lock()
		p := o.pages[r.Host]
		o.mu.Unlock()
		p.serve(w, r)
	}
	if err != nil {
		o.note(&o.sent, "unreadable request: "+err.Error())
	}
}

func (o *outside) note(list *[]string, line string) {
	o.log.Info("received", "request", line)
	o.mu.Lock()
	defer o.mu.Unlock()
	*list = append(*list, stamp(settled(time.Now()).Truncate(slotEvery))+" "+line)
}

func describeAlert(a model.Alert) string {
	return fmt.Sprintf("%s from %s to %s %s %s", a.Labels, stamp(a.StartsAt), stamp(settled(a.EndsAt)), a.Annotations, a.GeneratorURL)
}

func (o *outside) takeAlerts(body io.Reader) error {
	var alerts []model.Alert
	if err := json.NewDecoder(body).Decode(&alerts); err != nil {
		return err
	}
	for _, a := range alerts {
		if !o.excuses(a) {
			o.note(&o.sent, string(a.Status())+" "+describeAlert(a))
		}
	}
	if o.forward != nil {
		o.forward(alerts)
	}
	return nil
}

func (o *outside) takeNotification(r *http.Request) error {
	var message struct {
		Status, GroupKey, ExternalURL string
		Alerts                        []model.Alert
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		return err
	}
	var alerts []string
	for _, a := range message.Alerts {
		alerts = append(alerts, "\n\t\t"+describeAlert(a))
	}
	slices.Sort(alerts)
	o.note(&o.notified, fmt.Sprint(r.URL.Path, " ", message.GroupKey, " ", message.Status, " ", message.ExternalURL, strings.Join(alerts, "")))
	o.mu.Lock()
	delay := o.delay
	o.mu.Unlock()
	time.Sleep(delay)
	return nil
}

func (o *outside) setDelay(d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.delay = d
}

// take returns what was noted since the last call.
func (o *outside) take() (sent, notified []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	sent, notified = o.sent, o.notified
	o.sent, o.notified = nil, nil
	return sent, notified
}

func dialer(n wire.Network) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) }
}

func newClient(n wire.Network) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dialer(n), DisableKeepAlives: true, DisableCompression: true}}
}

// sockets are those of one process. They close when it ends, and it gets no new ones.
type sockets struct {
	host  *wiretest.Host
	alive context.Context
	end   context.CancelFunc
}

func newSockets(host *wiretest.Host) sockets {
	alive, end := context.WithCancel(context.Background())
	return sockets{host, alive, end}
}

func (s sockets) own(c io.Closer) { context.AfterFunc(s.alive, func() { c.Close() }) }

func (s sockets) Dial(ctx context.Context, address string) (net.Conn, error) {
	if s.alive.Err() != nil {
		return nil, net.ErrClosed
	}
	c, err := s.host.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	s.own(c)
	return &ownedConn{c, s}, nil
}

func (s sockets) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := s.host.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	s.own(l)
	return ownedListener{l, s}, nil
}

func (s sockets) ListenPacket(ctx context.Context, address string) (net.PacketConn, error) {
	p, err := s.host.ListenPacket(ctx, address)
	if err != nil {
		return nil, err
	}
	s.own(p)
	return ownedPackets{p, s}, nil
}

type ownedListener struct {
	net.Listener
	owner sockets
}

func (l ownedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.owner.own(c)
	return &ownedConn{c, l.owner}, nil
}

// ownedConn sends nothing once its process has ended, although its sockets close one by one.
type ownedConn struct {
	net.Conn
	owner sockets
}

func (c *ownedConn) Write(b []byte) (int, error) {
	if c.owner.alive.Err() != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

type ownedPackets struct {
	net.PacketConn
	owner sockets
}

func (p ownedPackets) WriteTo(b []byte, to net.Addr) (int, error) {
	if p.owner.alive.Err() != nil {
		return 0, net.ErrClosed
	}
	return p.PacketConn.WriteTo(b, to)
}
