package tsdb

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/metadata"
)

// TestFormatDocument expects docs/internals/FORMAT.md to show what is written.
func TestFormatDocument(t *testing.T) {
	text, err := os.ReadFile("../docs/internals/FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	var plain strings.Builder // the first columns of the examples
	for line := range strings.Lines(string(text)) {
		example, _, _ := strings.Cut(strings.TrimSpace(line), "    ")
		plain.WriteString(strings.ReplaceAll(example, " ", ""))
	}
	for name, golden := range map[string]string{
		"log key": "57" + "0000000000000001" + "0000000000000001", "mark": "45" + "0000000000000001",
		"metadata key": hex.EncodeToString(metadata.Key(9, "up")),
		"metadata":     hex.EncodeToString(metadata.Encode(series.Metadata{Metric: "up", Type: "gauge", Unit: "s", Help: "Is it?"})),
		"node":         hex.EncodeToString(nodeKey), "horizon": hex.EncodeToString(horizonKey), "width": hex.EncodeToString(widthKey),
	} {
		if !strings.Contains(plain.String(), golden) {
			t.Errorf("the example of the %s, %s, is not in docs/internals/FORMAT.md", name, golden)
		}
	}
}
