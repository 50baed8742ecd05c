package server

import (
	"context"
	"net"
	"net/http"

	commonconfig "github.com/prometheus/common/config"

	"github.com/varve-db/varve/cluster/wire"
)

// clientOptions make the clients for targets and receivers dial on a test's network.
func (o Options) clientOptions() []commonconfig.HTTPClientOption {
	if o.Network == (wire.TCP{}) {
		return nil
	}
	return []commonconfig.HTTPClientOption{commonconfig.WithDialContextFunc(o.dial)}
}

// notifierClient returns a client on a test's network, or nil. Prometheus's notifier takes no dialer.
func (o Options) notifierClient() *http.Client {
	if o.Network == (wire.TCP{}) {
		return nil
	}
	return &http.Client{Transport: &http.Transport{DialContext: o.dial, DisableKeepAlives: true}}
}

func (o Options) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return o.Network.Dial(ctx, address)
}
