//go:build e2e

package mongo

import (
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

func installModules(t *testing.T) {
	if _, err := os.Stat("programs/node_modules/.package-lock.json"); err != nil {
		run(t, "npm", "ci", "--ignore-scripts", "--omit=optional", "--no-audit", "--no-fund")
	}
}

// Each program logs in, checks its own replies, and prints "passed" last.
func TestDriversRunUnchanged(t *testing.T) {
	installModules(t)
	varve := processtest.Binary(t)
	web := processtest.File(t, run(t, varve, "password", "alice", "--password-file="+processtest.File(t, "wonder\n")))
	url := "mongodb://alice:wonder@" + startNode(t, "--web.config.file="+web) + "/?serverSelectionTimeoutMS=120000"
	for name, program := range map[string][]string{
		"node": {"node", "driver.mjs"}, "mongoose": {"node", "models.mjs"}, "pymongo": {"/usr/bin/python3", "driver.py"},
	} {
		t.Run(name, func(t *testing.T) {
			if output := run(t, append(program, url)...); !strings.HasSuffix(output, "passed\n") {
				t.Errorf("the program did not reach its end:\n%s", output)
			}
		})
	}
}
