package main

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

func (p *program) inImage() bool { return p.variable(config.ImageVariable) == "1" }

// checkLeftStore refuses to start empty beside the store in the image's volume. A variable or a file may name a directory
// that an earlier image has ignored. The flag is the way to start empty on purpose.
func checkLeftStore(volume, named string, args []string) error {
	hasStore := func(folder string) bool {
		entries, _ := os.ReadDir(filepath.Join(folder, config.StoreFolder)) // The start reports a directory that it cannot read.
		return len(entries) > 0
	}
	byFlag := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--storage.path") })
	if byFlag || hasStore(named) || !hasStore(volume) {
		return nil
	}
	return fmt.Errorf("storage.path is %s, which has no data, but %s has: remove that setting, or move the data. "+
		"To start empty, pass --storage.path=%s", named, volume, terminal.ShellWord(named))
}

// warnOfLoopback explains a container that passes its health check, but answers on no published port.
func warnOfLoopback(log *slog.Logger, listen string) {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
		log.Warn("no published port can reach the server, because it listens on the container's loopback address",
			"address", listen, "advice", "set http.listen to :"+port+", unless the clients share the container's network")
	}
}
