package cluster

import (
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestAClosedOwnPortIsNoWarning(t *testing.T) {
	var written strings.Builder
	gossip := gossipLog(slog.New(slog.NewTextHandler(&written, nil)))
	gossip.Printf("[ERR] memberlist: Failed to send UDP ping: %v", net.ErrClosed)
	gossip.Print("[ERR] memberlist: Failed to send UDP ping: network is unreachable")
	if got := written.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "unreachable") {
		t.Errorf("the log has:\n%s", got)
	}
}
