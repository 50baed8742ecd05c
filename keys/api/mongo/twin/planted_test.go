package twin

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/seeds"
)

// TestPlantedBugsAreNoticed replays the recording with one text of the source replaced. The files stay as they are.
func TestPlantedBugsAreNoticed(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG=1 to compile with planted bugs")
	}
	for name, bug := range map[string]struct{ file, right, wrong string }{
		"a range ignores the collation":        {"match/match.go", "n.compares(v, s.collation)", "n.compares(v, nil)"},
		"an event names only a part of a path": {"update/describe.go", "d.updated.Add(prefix+c.name,", "d.updated.Add(c.name,"},
	} {
		t.Run(name, func(t *testing.T) {
			original := must(filepath.Abs("../../../../keys/document/" + bug.file))
			planted := filepath.Join(t.TempDir(), "planted.go")
			source := strings.Replace(string(must(os.ReadFile(original))), bug.right, bug.wrong, 1)
			check(t, os.WriteFile(planted, []byte(source), 0o600))
			check(t, os.WriteFile(planted+".json", must(json.Marshal(map[string]map[string]string{"Replace": {original: planted}})), 0o600))
			out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", planted+".json", "-run", "Recorded").CombinedOutput()
			if !strings.Contains(string(out), "differs from MongoDB") {
				t.Errorf("the bug went unnoticed:\n%s", out)
			}
		})
	}
}
