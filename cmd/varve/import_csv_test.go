package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/charmap"

	"github.com/varve-db/varve/transfer"
)

// importTable runs varve import csv; answer is what is said to its question, nil where
// nobody is there.
func importTable(t *testing.T, answer *bool, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	i := tableImporter{importer: importer{stdout: &out, now: time.Now().UTC()}}
	if answer != nil {
		i.ask = func(string) (bool, error) { return *answer, nil }
	}
	err := execute(t.Context(), i.command(), args, &out)
	return out.String(), err
}

func TestImportCSV(t *testing.T) {
	url := "--url=" + serveVarve(t)
	day := time.Now().UTC().AddDate(0, 0, -1).Format("02.01.2006")
	table, err := charmap.Windows1252.NewEncoder().String("Bericht\r\nDatum;Uhrzeit;Raum;Temperatur (°C)\r\n" + day + ";10:45;Küche;21,5\r\n" + day + ";10:46;Flur;1.019,0\r\n" + day + ";10:47;Flur;?\r\n" +
		strings.Repeat(day+";10:48;Flur;19,0\r\n", 18))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "readings.csv")
	if err := os.WriteFile(path, []byte(table), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := importTable(t, nil, path, url); !errors.Is(err, errUsage) || !strings.Contains(err.Error(), "line 2") || !strings.Contains(err.Error(), "--encoding=windows-1252") {
		t.Errorf("in a code page: %v", err)
	}
	no, yes := false, true
	for _, answer := range []*bool{nil, &no} {
		shown, err := importTable(t, answer, path, url, "--encoding=cp1252")
		if !errors.Is(err, errUsage) || !strings.Contains(shown, "21,5 is 21.5") || strings.Contains(shown, "samples") {
			t.Errorf("without a yes: %v\n%s", err, shown)
		}
	}
	shown, err := importTable(t, nil, path, url, "--encoding=cp1252", "--dry-run")
	if err != nil || strings.Contains(shown, "samples") {
		t.Errorf("dry run: %v\n%s", err, shown)
	}
	_, command, _ := strings.Cut(shown, "varve import csv ")
	said := shellWords(strings.TrimSpace(command))
	for name, call := range map[string]func() (string, error){
		"yes":           func() (string, error) { return importTable(t, &yes, path, url, "--encoding=cp1252") },
		"--yes":         func() (string, error) { return importTable(t, nil, path, url, "--encoding=cp1252", "--yes") },
		"said by flags": func() (string, error) { return importTable(t, nil, append(said, url)...) },
	} {
		out, err := call()
		if !errors.Is(err, errLost) || !strings.Contains(out, "samples     3\n  repeated    17,") || !strings.Contains(out, `line 5: malformed row: column 4: "?" is no number`) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
	if out := answerOf(t, strings.TrimPrefix(url, "--url="), "/api/v1/query?query=max_over_time(Temperatur_C[3d])"); !strings.Contains(out, `"Raum":"Küche"`) || !strings.Contains(out, `"1019"`) {
		t.Error(out)
	}
}

func TestImportCSVNamesWhatIsMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte("time;v\n01/02/2024 10:00;1,5\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "needs files"}, {[]string{path}, "--dates=dmy"}, {[]string{"-"}, "stdin needs --format"}, {[]string{path, "--dates=ydm"}, "use dmy, mdy or ymd"},
		{[]string{path, "--delimiter=::"}, "use one character"}, {[]string{path, "--decimal=x"}, "use . or ,"}, {[]string{path, "--encoding=x"}, "is not a known encoding"},
		{[]string{path, "--zone=x/y"}, "--zone"}, {[]string{path, "--format=1:metric"}, "--format"}, {[]string{path, path, "--state=x"}, "--state is for one file"},
	} {
		if _, err := importTable(t, nil, c.args...); !errors.Is(err, errUsage) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.args, err, c.want)
		}
	}
	if _, err := importTable(t, nil, path+"x"); err == nil || errors.Is(err, errUsage) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestCodePagesHaveManyNames(t *testing.T) {
	for _, name := range []string{"windows-1252", "Windows 1252", "cp1252", "CP-1252", "1252", "latin1", "ISO-8859-1", "iso_8859-15", "cp850", "ibm850", "utf-8", "UTF8", "koi8-r"} {
		if _, err := transfer.ParseCodePage(name); err != nil {
			t.Error(err)
		}
	}
}

func TestALabelThatLooksLikeAFormulaSurvivesCSV(t *testing.T) {
	url := "--url=" + serveVarve(t)
	run := func(args ...string) string {
		t.Helper()
		var out strings.Builder
		p := program{args: append(args, url), stdout: &out, stderr: &out}
		if code := p.run(t.Context()); code != exitOK {
			t.Fatalf("%q: exit code %d: %s", args, code, &out)
		}
		return out.String()
	}
	exported := run("query", `label_replace(vector(1), "a", "=1+1", "", "")`, "--format=csv")
	path := filepath.Join(t.TempDir(), "exported.csv")
	if err := os.WriteFile(path, []byte(exported), 0o600); err != nil || !strings.Contains(exported, ",'=1+1,") {
		t.Fatalf("%v: %s", err, exported)
	}
	const format = "--format=1:time:rfc3339,2:label:a,3:metric:"
	if told := run("import", "csv", path, format+"plain"); !strings.Contains(told, "1 label stored without the '") {
		t.Errorf("the import says %s", told)
	}
	run("import", "csv", path, format+"kept", "--exact")
	if got := run("query", "plain or kept", "--format=csv", "--exact"); !strings.Contains(got, ",plain,=1+1,") || !strings.Contains(got, ",kept,'=1+1,") {
		t.Errorf("stored is %s", got)
	}
}

func TestImportCSVStopsAtRowsThatMeet(t *testing.T) {
	address := serveVarve(t)
	at := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	write := func(name, table string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(table, "@", at)), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const header = "time,host,status,requests\n"
	both := write("a.csv", header+"@,web1,200,950\n@,web1,500,7\n")
	for _, c := range []struct {
		args []string
		err  error
		want string
	}{
		{[]string{both}, errUsage, "--label=status or --label=requests"},
		{[]string{both, "--dry-run"}, errUsage, "2 of the values would be lost"},
		{[]string{both, "--format=1:time:rfc3339,4:metric:requests"}, errUsage, "has the values 7 and 950"},
		{[]string{both, "--label=status", "--drop-label=status"}, errUsage, "has the values 7 and 950"},
		{[]string{write("b.csv", header+"@,web1,200,950\n"), write("c.csv", header+"@,web1,200,951\n")}, errUsage, "950 and 951"},
		{[]string{both, "--label=state"}, errUsage, `no column "state"`},
		{[]string{both, "--label=status"}, nil, "samples     2\n"},
		{[]string{both, "--keep-greatest"}, nil, "lost        2 (conflicting_values)"},
		{[]string{write("Free memory-data-2024-01-31 10_45_00.csv", `"Time","{job=""node""}"`+"\n@,1.5 KiB\n")}, nil, `Free_memory{job="node"}`},
		{[]string{write("flux.csv", ",result,table,_time,_value,_field\n,,0,@,1,f\n,,1,@,x,g\n"), "--format=influx"}, nil, "skipped     1 value "},
	} {
		out, err := importTable(t, nil, append(c.args, "--yes", "--url="+address)...)
		if !errors.Is(err, c.err) || !strings.Contains(out+fmt.Sprint(err), c.want) {
			t.Errorf("%q: %v, want %q\n%s", c.args, err, c.want, out)
		}
		if errors.Is(c.err, errUsage) && strings.Contains(answerOf(t, address, "/api/v1/series?match[]=requests"), "web1") {
			t.Fatalf("%q has stored samples", c.args)
		}
	}
}

func TestImportCSVDropsTheNumberOfARowWithoutWarning(t *testing.T) {
	url := "--url=" + serveVarve(t)
	rows := []string{"created_at,entry_id,room,field1"}
	for i := range 6 {
		at := time.Now().UTC().Add(time.Duration(i-60) * time.Minute)
		rows = append(rows, fmt.Sprintf("%s UTC,%d,room%d,21.5", at.Format(time.DateTime), i+1, i%2))
	}
	path := filepath.Join(t.TempDir(), "feeds.csv")
	if err := os.WriteFile(path, []byte(strings.Join(rows, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ flag, warning string }{
		{"--dry-run", "--drop-label=entry_id leaves it out"},
		{"--drop-label=entry_id", ""},
		{"--drop-label=entry_id,room", "their samples are mixed"},
	} {
		out, err := importTable(t, nil, path, url, "--yes", c.flag)
		if err != nil || !strings.Contains(out, c.warning) || strings.Contains(out, "warning") != (c.warning != "") {
			t.Errorf("%s: %v\n%s", c.flag, err, out)
		}
	}
}
