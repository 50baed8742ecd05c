package discoveries

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestKindsAreListedAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/metrics/SCRAPING.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range slices.Concat(Linked(), All()) {
		if !slices.Contains(All(), kind) || !strings.Contains(string(page), "`"+strings.TrimSuffix(kind, Suffix)+"`") {
			t.Errorf("All or SCRAPING.md lacks %s", kind)
		}
	}
}
