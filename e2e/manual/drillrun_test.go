//go:build e2e && linux

package manual

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// drillTimeout leaves room for a detour, which ends five minutes after its cause.
const drillTimeout = 12 * time.Minute

func TestDrills(t *testing.T) {
	if os.Getenv("VARVE_DRILLS") == "" {
		t.Skip("the drills start over a hundred nodes: set VARVE_DRILLS=1")
	}
	nodes, err := os.ReadFile("testdata/nodes.sh")
	if err != nil {
		t.Fatal(err)
	}
	docs, err := filepath.Abs(root + "/docs")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range drills(t) {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			s := openShell(t, drillTimeout)
			for _, program := range d.needs {
				if _, ok := s.run("command -v " + program); !ok {
					t.Skipf("the drill needs %s in PATH", program)
				}
			}
			s.run("docs='" + docs + "'\n" + string(nodes))
			for _, st := range d.steps {
				got, ok := s.run(st.text)
				for deadline := time.Now().Add(repeatTimeout); !ok && st.repeats && time.Now().Before(deadline); {
					time.Sleep(2 * time.Second)
					got, ok = s.run(st.text)
				}
				if !ok {
					logs, _ := s.run("tail -n 4 n?.log")
					t.Fatalf("%s:%d: %s\n%s\n%s", d.file, st.line, st.text, got, logs)
				}
			}
		})
	}
}
