//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	nodeclock "github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
)

// Linux has one wall clock for all namespaces, and the program has no setting that falsifies its time.
// So the test's own binary serves in the place of a node whose clock is wrong.

// skewVariable makes the test's binary a server, and says how far its clock is ahead.
const skewVariable = "STORM_CLOCK_SKEW"

// upsetClock starts a node with a wrong clock, lets that clock jump, and restarts the other nodes in turn.
func upsetClock(s *storm, n *node) {
	peers := s.shard(n.second, n)
	if len(peers) < 2 {
		s.notef("  no majority could outvote the clock of %s", n)
		return
	}
	expectNamed := func(direction string) {
		want := fmt.Sprintf("the clock of %s is 2h0m0s %s", n, direction)
		s.await("the status says that "+want, func() error {
			err := s.varve("cluster", "status", "--url="+peers[0].URL())
			if err == nil || !strings.Contains(err.Error(), want) {
				return errors.Join(errNotYet, err)
			}
			return n.ready()
		})
		s.awaitService(s.all()...)
		s.verify(n)
	}
	n.skew = -2 * time.Hour
	stopNode(s, n)
	expectNamed("behind")
	s.signal(n, syscall.SIGUSR1)
	expectNamed("ahead")
	for _, peer := range peers {
		stopNode(s, peer)
		s.await(peer.Name+" is ready", peer.ready)
		expectNamed("ahead")
	}
	n.skew = 0
	stopNode(s, n)
}

// serveWithSkew does what varve serve does. SIGUSR1 makes the clock as wrong in the other direction.
func serveWithSkew(skew time.Duration, args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	jump, stopJump := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	defer stopJump()
	var ahead atomic.Int64
	ahead.Store(int64(skew))
	context.AfterFunc(jump, func() { ahead.Store(-int64(skew)) })

	c, err := config.Load(config.Sources{Args: args, ReadFile: os.ReadFile})
	if err != nil {
		return err
	}
	o := server.Options{Now: func() time.Time { return nodeclock.Step(time.Now(), time.Duration(ahead.Load())) }}
	o.Log, o.Level = server.NewLogger(os.Stderr, c.Log)
	for {
		opened, err := server.Open(ctx, c, o)
		if err != nil {
			return err
		}
		if err := errors.Join(opened.Serve(ctx), opened.Close()); !errors.Is(err, server.ErrAgain) {
			return err
		}
	}
}
