package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestImportCSVOffersFormatsThatWork(t *testing.T) {
	url := "--url=" + serveVarve(t)
	day := time.Now().UTC().AddDate(0, 0, -1).Format(time.DateOnly)
	path := filepath.Join(t.TempDir(), "meter.csv")
	if err := os.WriteFile(path, []byte("Date,Time,Strøm\n"+day+",13.00.00,1\n"+day+",14.00.00,2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	shown, err := importTable(t, nil, path, url, "--yes")
	if !errors.Is(err, errUsage) || strings.Count(shown, "--format=") != 2 {
		t.Fatalf("%v\n%s", err, shown)
	}
	_, command, _ := strings.Cut(shown, "varve import csv ")
	command, _, _ = strings.Cut(command, "\n")
	if out, err := importTable(t, nil, append(shellWords(command), url)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const query = "/api/v1/query?query=count_over_time(%7B%22Str%C3%B8m%22%7D[3d])"
	if out := answerOf(t, strings.TrimPrefix(url, "--url="), query); !strings.Contains(out, `"2"]`) {
		t.Error(out)
	}
}

func TestImportCSVEscapesTerminalCodes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "codes.csv")
	if err := os.WriteFile(path, []byte("time,a\x1b[31m,v\n2024-01-31 10:45,\x1b[2J,1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if shown, err := importTable(t, nil, path, "--dry-run"); err != nil || strings.Contains(shown, "\x1b") {
		t.Errorf("%v\n%q", err, shown)
	}
}
