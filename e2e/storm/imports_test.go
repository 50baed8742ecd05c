//go:build e2e

package storm

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/varve-db/varve/gap"
)

// killInImport kills a node while varve import reads a pipe. It then interrupts the import, and repeats it.
func killInImport(s *storm, n *node) {
	var lines strings.Builder
	first := time.Now().Add(-20 * time.Minute).UnixMilli() // A pipe of newer samples counts as a sender.
	for i := range int64(12_000) {                         // more than one request
		fmt.Fprintf(&lines, `{"metric":{"__name__":"imported"},"values":[1],"timestamps":[%d]}`+"\n", first+i)
	}
	args := []string{"import", "jsonl", "-", "--url=" + s.others(n)[0].URL(), "--tenant=imports"}
	cmd := command(s.t.Context(), program, args...)
	pipe, err := cmd.StdinPipe()
	s.must(err)
	s.must(cmd.Start())
	_, err = io.WriteString(pipe, lines.String())
	s.must(err)
	s.awaitImportGap(n, gap.Filling)
	killNode(s, n)
	s.settle()
	s.awaitImportGap(n, gap.Filling)
	s.must(cmd.Process.Signal(syscall.SIGINT))
	s.await("the import ends", func() error { // It sees the signal at its next line.
		_, err := io.WriteString(pipe, "\n")
		return expectError(err, "it still reads")
	})
	s.awaitImportGap(n, gap.Lost)
	s.must(expectError(cmd.Wait(), "the interrupted import succeeds"))

	cmd = command(s.t.Context(), program, args...)
	cmd.Stdin = strings.NewReader(lines.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		s.failf("the repeated import: %v: %s", err, out)
	}
}

func (s *storm) awaitImportGap(n *node, state gap.State) {
	s.await(fmt.Sprint(n, " lists an import as ", state), func() error {
		var list struct{ Data struct{ Gaps []gap.Gap } }
		err := n.decode(s.t.Context(), http.MethodGet, "/api/v1/gaps", "", &list)
		if err == nil && !slices.ContainsFunc(list.Data.Gaps, func(g gap.Gap) bool { return g.Cause == gap.Import && g.State == state }) {
			err = fmt.Errorf("it lists [%s]", gap.Format(list.Data.Gaps))
		}
		return err
	})
}
