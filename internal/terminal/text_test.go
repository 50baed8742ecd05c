package terminal

import (
	"encoding/csv"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode"
)

func TestText(t *testing.T) {
	const harmless = "C:\\new \"é\" 日本 👩\u200d🚒 می\u200cخواهم" // The joiners belong to these words.
	for text, want := range map[string]string{
		"\x1b]0;TITLE\a\x1b[2K": `\x1b]0;TITLE\a\x1b[2K`, "a\nb\r\tc": `a\nb\r\tc`, "b\u202e123\u2066\u200f\u061c": `b\u202e123\u2066\u200f\u061c`,
		"\u009b31m\x7f\x9b\u2028": `\u009b31m\u007f\x9b\u2028`, harmless: harmless,
	} {
		if got := Text(text); got != want {
			t.Errorf("%q became %s, want %s", text, got, want)
		}
	}
	if got := Lines("one\x1b\ntwo\r\n"); got != "one\\x1b\ntwo\\r\n" {
		t.Errorf("lines became %q", got)
	}
}

// hostile has commands to a terminal wherever a server's answer has texts.
const hostile = `"\u001b[2K\u001b]0;x\u0007\nup{job=\"b\"}  1\u202e\u009b"`

// TestNothingCommandsTheTerminal shows answers of all kinds in all ways.
func TestNothingCommandsTheTerminal(t *testing.T) {
	o := GraphOptions{Width: 60, Height: 10, Start: start, End: start.Add(time.Hour), Step: time.Minute, Zone: time.UTC}
	const histogram = `[1760000015,{"count":` + hostile + `,"sum":"2"}]`
	for _, data := range []string{
		`{"resultType":"string","result":[1,` + hostile + `]}`,
		`{"resultType":"vector","result":[{"metric":{"__name__":` + hostile + `,"a":` + hostile + `,` + hostile + `:"1"},"value":[1760000000,"1"]}]}`,
		`{"resultType":"matrix","result":[{"metric":{"__name__":` + hostile + `,` + hostile + `:` + hostile + `},"values":[[1760000000,"1"]],"histograms":[` + histogram + `]}]}`,
	} {
		a, err := parseReply(200, []byte(`{"status":"success","data":`+data+`}`))
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		if err := errors.Join(WriteTable(&b, a, 1000, time.UTC), WriteTable(&b, a, 10, time.UTC), WriteGraph(&b, a, o)); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if line = strings.TrimSuffix(line, "\n"); strings.ContainsFunc(line, commands) || strings.HasPrefix(line, "up{") {
				t.Errorf("%s: a line is %q", data, line)
			}
		}
	}
	for _, body := range []string{`{"status":"error","errorType":` + hostile + `,"error":` + hostile + `}`, "\x1b[2K\u202e"} {
		if _, err := parseReply(400, []byte(body)); err == nil || strings.ContainsFunc(err.Error(), unicode.IsControl) || strings.Contains(err.Error(), "\u202e") {
			t.Errorf("an error is %q", err)
		}
	}
}

// TestCSVHasNoFormulas expects a mark before names and labels, and none before values.
func TestCSVHasNoFormulas(t *testing.T) {
	a := Answer{Kind: "vector", Series: []Series{{
		Labels: map[string]string{"=1+1": "+1+1", "a": "-2+3", "b": "@SUM(1+1)", "c": "\t=1", "d": "\r=1", "e": "x=1", "f": ""},
		Points: []Point{{Time: start, Value: -1.5}},
	}}}
	var b strings.Builder
	if err := WriteCSV(&b, a, false); err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(b.String())).ReadAll()
	want := "time|'=1+1|a|b|c|d|e|f|value\n2025-10-09T08:53:20.000Z|'+1+1|'-2+3|'@SUM(1+1)|'\t=1|'\r=1|x=1||-1.5"
	if err != nil || strings.Join(rows[0], "|")+"\n"+strings.Join(rows[1], "|") != want {
		t.Errorf("got %q, %v, want %q", rows, err, want)
	}
	b.Reset()
	if err := WriteCSV(&b, Answer{Kind: "string", Text: "=1"}, false); err != nil || b.String() != "value\n'=1\n" {
		t.Errorf("got %q, %v", b.String(), err)
	}
}
