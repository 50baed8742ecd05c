package document

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
)

// TestPlantedBugsAreNoticed compiles the tests anew with one text replaced. The files stay as they are.
func TestPlantedBugsAreNoticed(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG=1 to compile with planted bugs")
	}
	for name, bug := range map[string]struct{ file, right, wrong, test, complaint string }{
		"multikey bounds are intersected without $elemMatch": {
			"plan/scan.go", "return arrays == 0 ||", "return arrays < 1<<63 ||", "NaiveMatcher", "differs from the naive matcher",
		},
		"a commit overwrites what has changed since its snapshot": {
			"commit.go", "if before.Version != d.versions[id] {", "if before.Version < d.versions[id] {", "BankKeeps", "transfers give",
		},
		"a commit writes past the lanes of its collections": {
			"commit.go", "Join(waiting, tx, d.cache.lane)", "Join(waiting, tx, name)", "BankKeeps", "--- FAIL",
		},
		"writers skip an index until it is ready": {
			"definition.go", "return bytes.Compare(id, x.Build.Done) <= 0 ||", "return bytes.Equal(id, nil) &&", "PowerCuts", "differs from a rebuild",
		},
	} {
		t.Run(name, func(t *testing.T) {
			source, err := os.ReadFile(bug.file)
			must(t, err)
			wantEqual(t, "places of the text", strings.Count(string(source), bug.right), 1)
			folder := t.TempDir()
			changed, overlay := filepath.Join(folder, "changed.go"), filepath.Join(folder, "overlay.json")
			replace, err := json.Marshal(map[string]any{"Replace": map[string]string{bug.file: changed}})
			must(t, err)
			must(t, os.WriteFile(overlay, replace, 0o600))
			must(t, os.WriteFile(changed, []byte(strings.Replace(string(source), bug.right, bug.wrong, 1)), 0o600))
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", bug.test, ".").CombinedOutput()
			if !strings.Contains(string(out), bug.complaint) {
				t.Errorf("the bug went unnoticed:\n%s", out)
			}
		})
	}
}
