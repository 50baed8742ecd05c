//go:build e2e

package mongo

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const patience = 2 * time.Minute

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// run returns the output of a program in programs/ that has to succeed.
func run(t *testing.T, line ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	cmd := processtest.Command(ctx, line[0], line[1:]...)
	cmd.Dir = "programs"
	cmd.Env = append(cmd.Env, "PYTHONDONTWRITEBYTECODE=1")
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", line, err, output)
	}
	return string(output)
}

// startNode returns the address for drivers. It does not wait: they do.
func startNode(t *testing.T, flags ...string) string {
	n := processtest.NewNode(t, flags...)
	address := n.Listen("--mongo.listen")
	n.Start("--self-scrape.interval=0s")
	return address
}
