package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestImportCSVCountsEachDamagedRow(t *testing.T) {
	url := "--url=" + serveVarve(t)
	start := time.Now().Add(-time.Hour).Unix()
	for name, c := range map[string]struct {
		damaged map[int]string
		want    []string
	}{
		"short":  {map[int]string{0: "a", 1: "a"}, []string{"samples     98\n", "2 (malformed_line)", "line 2:"}},
		"open":   {map[int]string{50: `"b,1`}, []string{"samples     99\n", "1 (malformed_line)", "line 52:"}},
		"closed": {map[int]string{50: `"b,1`, 70: `c",1`}, []string{"samples     98\n", "2 (malformed_line)", "line 52:"}},
		"lines":  {map[int]string{50: `"b,1`, 99: "\"c\nd\",1"}, []string{"samples     99\n", "1 (malformed_line)"}},
	} {
		table := "time,note," + name
		for i := range 100 {
			row, damaged := c.damaged[i]
			if !damaged {
				row = "a,1"
			}
			table += fmt.Sprintf("\n%d,%s", start+int64(i), row)
		}
		path := filepath.Join(t.TempDir(), "a.csv")
		if err := os.WriteFile(path, []byte(table), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := importTable(t, nil, path, url, "--yes")
		for _, want := range c.want {
			if !errors.Is(err, errLost) || !strings.Contains(out, want) {
				t.Errorf("%s: %v, want %q\n%s", name, err, want, out)
			}
		}
	}
}
