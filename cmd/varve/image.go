package main

import (
	"log/slog"
	"net"
)

// imageVariable is set by the container image. It does not begin with VARVE_, because it is no setting.
const imageVariable = "IN_VARVE_IMAGE"

// imageCommand is the image's CMD. Any argument of docker run replaces all of CMD, so the program
// puts it back before flags that come without a command. Of two equal flags, the later one wins.
var imageCommand = []string{"serve", "--storage.path=/data", "--http.listen=:7480"}

func (p *program) inImage() bool { return p.variable(imageVariable) != "" }

// warnOfLoopback explains a container that passes its health check, but answers on no published port.
func warnOfLoopback(log *slog.Logger, listen string) {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
		log.Warn("no published port can reach the server, because it listens on the container's loopback address",
			"address", listen, "advice", "pass --http.listen=:"+port+", unless the clients share the container's network")
	}
}
