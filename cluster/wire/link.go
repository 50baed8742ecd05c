package wire

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	greetMax = 5 * time.Second
	// A side that has sent nothing for alivePause says that it is there. A connection on which
	// nothing came for silenceMax is given up, long before TCP would.
	alivePause = time.Second
	silenceMax = 5 * time.Second
	// pieceBytes is what has to be taken by the network within silenceMax, so that
	// a large frame may take long on a slow line.
	pieceBytes = 64 << 10
)

// link is one connection with a peer, used in both directions.
type link struct {
	peers *Peers
	peer  *peer // set once it has greeted
	conn  net.Conn
	in    *bufio.Reader
	out   *bufio.Writer
	wake  chan struct{} // there may be frames to send
	done  chan struct{}
	once  sync.Once
}

func newLink(p *Peers, conn net.Conn) *link {
	c := patient{conn}
	return &link{
		peers: p, conn: conn, in: bufio.NewReaderSize(c, pieceBytes), out: bufio.NewWriterSize(c, pieceBytes),
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

func (l *link) close() {
	l.once.Do(func() {
		close(l.done)
		// Saying goodbye could wait for a dead peer.
		if t, ok := l.conn.(interface{ NetConn() net.Conn }); ok {
			t.NetConn().Close()
		} else {
			l.conn.Close()
		}
	})
}

// greet is the dialling side's part of the hello.
func (l *link) greet(id uint64) error {
	defer time.AfterFunc(greetMax, l.close).Stop()
	o := &l.peers.o
	if err := l.say(hello{cluster: o.Cluster, from: o.ID, to: id}); err != nil {
		return explained(err)
	}
	h, err := l.hear()
	switch {
	case err != nil:
		return explained(err)
	case h.cluster != o.Cluster:
		return clusters(h.cluster, o.Cluster)
	case h.from != id:
		return fmt.Errorf("the node there has Raft id %d, and %d was looked for", h.from, id)
	case h.to == 0:
		return errors.New("this node was removed from the cluster, says the other one")
	}
	return nil
}

// answer is the other side's part. What does not fit is answered too, so that both
// sides can say what it is.
func (l *link) answer() (from uint64, err error) {
	defer time.AfterFunc(greetMax, l.close).Stop()
	o := &l.peers.o
	h, err := l.hear()
	if err != nil {
		return 0, explained(err)
	}
	reply := hello{cluster: o.Cluster, from: o.ID, to: h.from}
	switch {
	case h.cluster != o.Cluster:
		err = clusters(h.cluster, o.Cluster)
	case h.to != o.ID:
		err = fmt.Errorf("the other node looks for Raft id %d, and this one has %d", h.to, o.ID)
	case h.from == o.ID || h.from == 0:
		err = fmt.Errorf("the other node says that its Raft id is %d, and this one's is %d", h.from, o.ID)
	case l.peers.refuses(h.from):
		err = errRemoved
		reply.to = 0
	}
	return h.from, errors.Join(err, l.say(reply))
}

func clusters(theirs, ours string) error {
	return fmt.Errorf("the other node belongs to cluster %q, and this one to %q", theirs, ours)
}

func (l *link) say(h hello) error {
	return send(l.out, h.append(nil))
}

func (l *link) hear() (hello, error) {
	frame, err := readFrame(l.in)
	if err != nil {
		return hello{}, err
	}
	return decodeHello(frame)
}

// receive hands frames on until the connection ends.
func (l *link) receive() {
	for {
		frame, err := readFrame(l.in)
		if err != nil {
			l.peers.leave(l, err)
			return
		}
		if len(frame) > 0 {
			l.peers.metrics.received.Add(float64(len(frame)))
			l.peers.o.Receive(l.peer.id, frame)
		}
	}
}

// send writes what waits for the peer while this is its newest connection.
func (l *link) send() {
	defer l.close() // which receive notices
	alive := time.NewTicker(alivePause)
	defer alive.Stop()
	for {
		for {
			frame, ok := l.peers.next(l)
			if !ok {
				break
			}
			if writeFrame(l.out, frame) != nil {
				return
			}
			l.peers.metrics.sent.Add(float64(len(frame)))
			alive.Reset(alivePause)
		}
		if l.out.Flush() != nil {
			return
		}
		select {
		case <-l.wake:
		case <-alive.C:
			if writeFrame(l.out, nil) != nil {
				return
			}
		case <-l.done:
			return
		}
	}
}

// patient gives each piece its own time.
type patient struct{ net.Conn }

func (c patient) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(silenceMax)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c patient) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		if err := c.SetWriteDeadline(time.Now().Add(silenceMax)); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(b[written:min(len(b), written+pieceBytes)])
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
